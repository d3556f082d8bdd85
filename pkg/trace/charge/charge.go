// Package charge divides the duration of a request among the spans that it waited for, and finds the
// span that is responsible for its failure.
//
// Time is attributed by a backward walk, as in CRISP (Zhang et al., "CRISP: Critical Path Analysis of
// Large-Scale Microservice Architectures", USENIX ATC 2022, §3): each instant belongs to the wait that
// was in progress and ended last. Package critical does this for a whole trace, for display. This
// package does it for each entry, ignores the boundaries of internal spans, and does not allocate in
// steady state, because it runs on all traffic.
//
// Only durations are compared across services, so the result needs no clock correction.
package charge

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// maxAdopters bounds the spans that are examined to find the request of a call whose parent is missing.
const maxAdopters = 64

// Role is the part that a span has in a request.
type Role uint8

const (
	// Internal spans belong to the nearest ancestor with another role.
	Internal Role = iota
	// Request is the first span of a service.
	Request
	// Wait is an outgoing call or a wait for a connection.
	Wait
)

// Outcome is the result of a span.
type Outcome uint8

const (
	// OK includes errors that do not count, such as an attempt that a retry repaired.
	OK Outcome = iota
	// Rejected means that the request itself was at fault, as with HTTP 404.
	Rejected
	// Failed is any other error.
	Failed
	// Degraded is the outcome of an entry that reports success although one of its calls failed or was
	// denied. Many applications send an error page with the status 200, and others have a fallback.
	Degraded
)

// Span describes a span of a tree.
type Span struct {
	Role    Role
	Outcome Outcome
	// Entry marks a request, job or message that someone waits for. Its parent does not wait for it.
	Entry bool
	// Awaited marks a job that is no entry, because the request that enqueued it waited for its end. Its parent is the
	// call that enqueued it.
	Awaited bool
	// Canceled reports that the span ended because its caller stopped waiting.
	Canceled bool
	// Hidden marks a failed request whose response reports success, so that its callers pass it on.
	Hidden bool
	// Denied marks a rejected call whose credentials were refused.
	Denied bool
}

// Share is the part that one span has in its entry.
type Share struct {
	// Entry is the entry that the span belongs to, or tree.None. Internal spans belong to none.
	Entry int32
	// Nanos is the time for which the entry waited for this span and none below it. The shares of an
	// entry add up to its duration.
	Nanos uint64

	// Outcome and Origin are set for entries. Origin is the span that is responsible for an outcome
	// other than OK, and otherwise tree.None.
	Outcome Outcome
	Origin  int32
}

// Divider computes shares, reusing its buffers. The zero value is ready to use. It is not safe for
// concurrent use.
type Divider struct {
	tree   *tree.Tree
	spans  []Span
	shares []Share
	links  []link
	stack  []int32
	waits  []interval
}

// link places a span in the tree of waits, which omits internal spans.
type link struct {
	// waiter is the span that may have waited for this one, or tree.None.
	waiter int32
	// first and next form the list of the spans that have the same waiter.
	first, next int32
	// awaited is set if the entry waited for the span, at least concurrently with others.
	awaited bool
	// abandoned is set for a request whose call failed. Some servers end its span, without an error, when
	// the caller disconnects.
	abandoned bool
	// The entry waited for the span from start to end, on the clock of the span.
	start, end uint64
}

// interval is the time of a span on the clock of its waiter. Adding offset converts a time back.
type interval struct {
	span       int32
	start, end uint64
	offset     uint64
}

// Divide returns one share for each span of t, in O(n log n) time. spans is parallel to t.Spans, and
// topDown lists all of them with parents before their children. The result is valid until the next call.
func (d *Divider) Divide(t *tree.Tree, topDown []int32, spans []Span) []Share {
	d.tree = t
	d.spans = spans
	d.linkWaits(topDown)

	for _, i := range topDown {
		if spans[i].Entry {
			d.divideEntry(i)
		}
	}
	return d.shares
}

func (d *Divider) linkWaits(topDown []int32) {
	d.shares = d.shares[:0]
	d.links = d.links[:0]
	for range d.spans {
		d.shares = append(d.shares, Share{Entry: tree.None, Origin: tree.None})
		d.links = append(d.links, link{waiter: tree.None, first: tree.None, next: tree.None})
	}

	for _, i := range topDown {
		s, l := &d.spans[i], &d.links[i]
		switch parent := d.tree.Parent[i]; {
		case s.Entry:
		case parent == tree.None:
			l.waiter = d.adopter(i)
		case s.Awaited, d.isTransparent(parent):
			l.waiter = d.links[parent].waiter
		default:
			l.waiter = parent
		}

		if l.waiter != tree.None && !d.isTransparent(i) {
			l.next = d.links[l.waiter].first
			d.links[l.waiter].first = i
		}
	}
}

func (d *Divider) isTransparent(i int32) bool {
	return d.spans[i].Role == Internal && !d.spans[i].Entry
}

// adopter returns the request during which the same process started span i, whose parent is missing,
// or tree.None. The parent may never end, as when a library fails to close the span of a stream.
func (d *Divider) adopter(i int32) int32 {
	if d.spans[i].Role == Request || !d.tree.Timed(i) {
		return tree.None
	}

	orphan := &d.tree.Spans[i]
	found := tree.None
	for _, j := range d.tree.Order[:min(len(d.spans), maxAdopters)] {
		s := &d.tree.Spans[j]
		sameProcess := s.Service == orphan.Service && s.Instance == orphan.Instance
		if d.spans[j].Role == Request && sameProcess && s.Start <= orphan.Start && orphan.Start < s.End {
			found = j
		}
	}
	return found
}

func (d *Divider) divideEntry(entry int32) {
	l := &d.links[entry]
	l.awaited = true
	l.start = d.tree.Spans[entry].Start
	l.end = d.tree.Spans[entry].End

	hidden, ignored, denied := tree.None, tree.None, tree.None
	d.stack = append(d.stack[:0], entry)
	for len(d.stack) > 0 {
		i := d.pop()
		d.shares[i].Entry = entry
		d.divideSpan(i)

		if hidden == tree.None && d.spans[i].Hidden && d.links[i].awaited {
			hidden = i
		}
		if ignored == tree.None && d.spans[i].Outcome == Failed && d.isIgnored(i) {
			ignored = i
		}
		if denied == tree.None && d.spans[i].Denied && d.isIgnored(i) {
			denied = i
		}
	}

	share := &d.shares[entry]
	share.Outcome = d.spans[entry].Outcome
	switch {
	case share.Outcome != OK:
		share.Origin = d.origin(entry)
	case hidden != tree.None:
		share.Outcome = Failed
		share.Origin = d.origin(hidden)
	case ignored != tree.None:
		share.Outcome = Degraded
		share.Origin = d.origin(ignored)
	case denied != tree.None:
		share.Outcome = Degraded
		share.Origin = d.origin(denied)
	}
}

// isIgnored reports whether span i is an awaited call of a request that succeeded.
func (d *Divider) isIgnored(i int32) bool {
	l := &d.links[i]
	if !l.awaited || l.waiter == tree.None {
		return false
	}
	return d.spans[l.waiter].Role == Request && d.spans[l.waiter].Outcome == OK
}

// pop removes the last span from the stack and adds the spans that it may have waited for.
func (d *Divider) pop() int32 {
	i := d.stack[len(d.stack)-1]
	d.stack = d.stack[:len(d.stack)-1]

	for c := d.links[i].first; c != tree.None; c = d.links[c].next {
		d.stack = append(d.stack, c)
	}
	return i
}

// divideSpan passes parts of the time of span i on to its waits, and keeps the rest.
func (d *Divider) divideSpan(i int32) {
	l := &d.links[i]
	if !l.awaited {
		return
	}

	d.waits = d.waits[:0]
	for c := l.first; c != tree.None; c = d.links[c].next {
		if d.waitsFor(i, c) {
			d.links[c].awaited = true
			d.links[c].abandoned = d.spans[i].Role == Wait && d.gaveUp(i)
			d.waits = append(d.waits, d.align(i, c))
		}
	}
	slices.SortFunc(d.waits, lastEndFirst)

	own, cursor := l.end-l.start, l.end
	for _, w := range d.waits {
		start, end := max(w.start, l.start), min(w.end, cursor)
		if start >= end {
			continue
		}

		d.links[w.span].start = start + w.offset
		d.links[w.span].end = end + w.offset
		own -= end - start
		cursor = start
	}

	d.shares[i].Nanos = own
}

// lastEndFirst orders intervals by descending end, then by start. The list of waits breaks further ties
// independently of the input order, because the children in a tree are sorted.
func lastEndFirst(a, b interval) int {
	if a.end != b.end {
		return cmp.Compare(b.end, a.end)
	}
	return cmp.Compare(a.start, b.start)
}

// waitsFor reports whether span i waited for span c. Work that outlasts a successful request of the
// same process runs in the background.
func (d *Divider) waitsFor(i, c int32) bool {
	waiter, s := &d.tree.Spans[i], &d.tree.Spans[c]
	isRemote := s.Service != waiter.Service

	switch {
	case !d.tree.Timed(c):
		return false
	case d.spans[c].Awaited, d.spans[i].Role == Wait && d.spans[c].Role == Request:
		return true
	case s.End > waiter.End && s.Start >= waiter.End+d.tree.RoundingError(i):
		return false
	case isRemote, d.gaveUp(i), d.links[i].abandoned:
		return true
	}
	return d.tree.EndsWithin(c, i)
}

func (d *Divider) gaveUp(i int32) bool { return d.spans[i].Outcome == Failed || d.spans[i].Canceled }

// align returns the time of span c on the clock of its waiter i. The request of a call is moved into
// that call, and a job into its waiter, unless the waiter failed while span c was running.
func (d *Divider) align(i, c int32) interval {
	waiter, s := &d.tree.Spans[i], &d.tree.Spans[c]
	startsWithin := waiter.Start <= s.Start && s.Start < waiter.End
	duration := d.tree.Duration(c)

	isEnclosed := d.spans[i].Role == Wait || d.spans[c].Awaited

	start := s.Start
	switch {
	case d.spans[c].Role != Request:
	case startsWithin && (d.gaveUp(i) || !isEnclosed):
	case s.Start < waiter.Start, duration >= d.tree.Duration(i):
		start = waiter.Start
	case s.End > waiter.End:
		start = waiter.End - duration
	}

	// The offset may wrap around, which cancels when it is added.
	return interval{span: c, start: start, end: start + duration, offset: s.Start - start}
}
