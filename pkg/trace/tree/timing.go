package tree

import "time"

const (
	millisecond = uint64(time.Millisecond)
	// maxOverrun is the longest that a busy process is assumed to take to end a finished span.
	maxOverrun = 100 * millisecond
	// maxWrapperSpans bounds the spans that are examined to recognize a wrapper.
	maxWrapperSpans = 256
)

// Truncated reports whether a span has a start in whole milliseconds and a more precise duration,
// as in the JavaScript SDK. Both of its timestamps are then early by up to 1 ms.
func Truncated(start, end uint64) bool {
	hasDuration := start != 0 && start < end
	return hasDuration && start%millisecond == 0 && end%millisecond != 0
}

// EarliestReply returns the earliest time at which a server span can have sent its response.
// Node.js ends the span in a later callback, often after the client has received the response.
func EarliestReply(start, end uint64) uint64 {
	if Truncated(start, end) {
		return end - min(end-start, maxOverrun)
	}
	return end
}

// RoundingError returns the nanoseconds by which the start of span i may be early: just under 1 ms
// if its clock appears to count milliseconds, otherwise 0. The distance to the parent's start
// reveals such a clock in timestamps that have been shifted.
func (t *Tree) RoundingError(i int32) uint64 {
	start := t.Spans[i].Start
	rounded := start%millisecond == 0
	if p := t.Parent[i]; p != None && t.Spans[p].Start <= start && t.Duration(p) >= millisecond {
		rounded = rounded || (start-t.Spans[p].Start)%millisecond == 0
	}
	if start == 0 || !rounded {
		return 0
	}
	return millisecond - 1
}

// Tolerance returns the nanoseconds by which the end of span i may differ from the time at which
// its caller continued: a tenth of its duration up to 100 ms, and at least the rounding error.
// Precise spans under 1 ms have no tolerance.
func (t *Tree) Tolerance(i int32) uint64 {
	if t.Duration(i) < millisecond {
		return t.RoundingError(i)
	}
	return max(t.RoundingError(i), min(t.Duration(i)/10, maxOverrun))
}

// Serves reports whether span i is a server span whose parent is a client span.
func (t *Tree) Serves(i int32) bool {
	p := t.Parent[i]
	return p != None && t.Spans[i].Kind == Server && t.Spans[p].Kind == Client
}

// Callee returns the first server span of client span i, or None. If there is one, the self time of
// i is network and queueing time.
func (t *Tree) Callee(i int32) int32 {
	if t.Spans[i].Kind != Client {
		return None
	}

	for _, c := range t.Children(i) {
		if t.Serves(c) {
			return c
		}
	}
	return None
}

// Abandoned reports whether span i is a server span whose client stopped waiting: the call failed
// before the server ended, and not because the server returned an error.
func (t *Tree) Abandoned(i int32) bool {
	if !t.Serves(i) {
		return false
	}

	server, client := &t.Spans[i], &t.Spans[t.Parent[i]]
	return client.Failed && !server.Error && server.End > client.End
}

// EndsWithin reports whether the work of span i ended no later than the given ancestor did. It
// allows for rounded timestamps and for instrumentation that ends spans late.
func (t *Tree) EndsWithin(i, ancestor int32) bool {
	s, a := &t.Spans[i], &t.Spans[ancestor]
	if s.End <= a.End {
		return true
	}

	limit := a.End + t.RoundingError(ancestor)
	isSender := a.Kind.Sends() || a.Service != s.Service

	switch overrun := s.End - a.End; {
	case overrun > maxOverrun, s.Start > limit, t.Abandoned(i):
		return false
	case s.Kind == Consumer && isSender:
		return false
	case s.End <= limit, overrun <= t.Tolerance(i):
		return true
	case t.Serves(i):
		return EarliestReply(s.Start, s.End) <= limit
	}

	return a.Kind.Receives() && t.Duration(i) >= millisecond && t.wrapsCallsUntil(i, limit)
}

// wrapsCallsUntil reports whether span i is an internal span that made calls, all of which ended by
// limit. A framework's span around a request handler can end well after the response.
func (t *Tree) wrapsCallsUntil(i int32, limit uint64) (found bool) {
	queue := append(make([]int32, 0, maxWrapperSpans), i)
	for n := 0; n < len(queue); n++ {
		switch s := &t.Spans[queue[n]]; {
		case t.Background(queue[n]):
		case s.Kind <= Internal:
			children := t.Children(queue[n])
			queue = append(queue, children[max(0, len(queue)+len(children)-maxWrapperSpans):]...)
		case s.End > limit:
			return false
		default:
			found = true
		}
	}
	return found
}

// Background reports whether span i opened a connection after the trace had ended. A client that
// reconnects can attach such a span to the request that opened the previous connection.
func (t *Tree) Background(i int32) bool { return t.Spans[i].Start > t.End }

// excludeBackground removes background spans from the bounds of the trace.
func (t *Tree) excludeBackground() {
	var end uint64
	for i := range t.Spans {
		if s := &t.Spans[i]; !s.Connect {
			end = max(end, s.End)
		}
	}
	if end == 0 || end == t.End {
		return
	}

	for _, i := range t.Order {
		if s := &t.Spans[i]; s.Start <= end {
			end = max(end, s.End)
		}
	}

	t.End = end
}
