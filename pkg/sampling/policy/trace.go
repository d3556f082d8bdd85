package policy

import (
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

// Trace is what is judged: a summary that costs nothing to look at, and the spans behind it.
type Trace struct {
	// ID is only for who reads the outcome.
	ID id.Trace
	// Randomness is R, from tracestate or the id.
	Randomness threshold.Randomness
	// Incoming is the threshold that the trace has passed already; 0 when it came without one.
	Incoming threshold.Threshold
	// Start is the earliest start, in ns since 1970; 0 if none is told.
	Start uint64
	// Status is otlp.StatusError if any span has it, else otlp.StatusOK if any has that, else 0.
	Status uint8
	// Root is how long the root took; 0 without one.
	Root time.Duration
	// Range is the latest end less the earliest start.
	Range time.Duration
	// Count is the number of spans.
	Count int
	// Bytes is what they take.
	Bytes int
	// Spans is asked only for what a policy wants to know.
	Spans Spans
}

// Spans are the spans of a trace, numbered from 0.
type Spans interface {
	Len() int
	// At gives a span, until the next call, and the view that it is part of. Of the span, ID, Parent, Start, End, Name, State, Raw, Flags, Resource,
	// Scope, Kind and Status are read.
	At(i int) (*otlp.Traces, *otlp.Span)
	// Service is the service.name of a span's resource.
	Service(i int) string
	// Root is the number of the root, or -1.
	Root() int
	// CriticalPath is how long spans worked on the critical path, without the gaps in which a message waited.
	CriticalPath() time.Duration
}

// Summarise fills a Trace from its spans.
func Summarise(trace id.Trace, spans Spans) Trace {
	t := Trace{ID: trace, Randomness: threshold.OfTrace(trace), Count: spans.Len(), Spans: spans}
	var end uint64
	random, sampled := false, false
	for i := range t.Count {
		v, s := spans.At(i)
		t.Status = worse(t.Status, s.Status)
		t.Bytes += int(s.Raw.Len)
		if s.Start != 0 && (t.Start == 0 || s.Start < t.Start) {
			t.Start = s.Start
		}
		end = max(end, s.End)
		if s.State.Len == 0 {
			continue
		}
		state := threshold.ReadState(v.BytesOf(s.State))
		if state.Random && (!random || state.Randomness < t.Randomness) {
			t.Randomness, random = state.Randomness, true
		}
		if state.Sampled && (!sampled || state.Threshold < t.Incoming) {
			t.Incoming, sampled = state.Threshold, true
		}
	}
	if t.Start != 0 {
		t.Range = length(t.Start, end)
	}
	if i := spans.Root(); i >= 0 {
		_, s := spans.At(i)
		t.Root = length(s.Start, s.End)
	}
	return t
}

// worse gives the status that counts for a trace: an error before OK, and that before none.
func worse(a, b uint8) uint8 {
	if b > otlp.StatusError {
		b = 0
	}
	return max(a, b)
}

// length is the time from start to end, 0 if they are the wrong way round.
func length(start, end uint64) time.Duration {
	if end < start {
		return 0
	}
	return time.Duration(min(end-start, 1<<63-1))
}
