package policy

import (
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

// Trace is the input to evaluation: a precomputed summary and lazy access to the spans.
type Trace struct {
	// ID is not used by evaluation.
	ID id.Trace
	// Randomness is at least Incoming; see threshold.Upstream.Resolve.
	Randomness threshold.Randomness
	// Incoming is the upstream sampling threshold, or 0.
	Incoming threshold.Threshold
	// Start is the earliest start time in Unix nanoseconds, or 0 if unknown.
	Start uint64
	// Status is the most severe span status: otlp.StatusError, otlp.StatusOK or 0.
	Status uint8
	// Root is the duration of the root span, or 0 if there is none.
	Root time.Duration
	// Range is the time from the earliest start to the latest end.
	Range time.Duration
	// Count is the number of spans.
	Count int
	// Bytes is the encoded size of the spans.
	Bytes int
	// Spans is accessed only when a policy needs it.
	Spans Spans

	decoded *decodedTrace // nil until an OTTL condition is evaluated
}

// Spans provides indexed access to the spans of a trace.
type Spans interface {
	Len() int
	// At returns a span and its view. The span is valid until the next call and must have ID,
	// Parent, Start, End, Name, TraceState, Raw, Flags, Resource, Scope, Kind and Status set.
	At(i int) (*otlp.Traces, *otlp.Span)
	// Service returns the service.name of span i.
	Service(i int) string
	// ServiceID returns the entity ID of the service of span i.
	ServiceID(i int) string
	// Root returns the index of the root span, or -1.
	Root() int
	// CriticalPath returns the duration of the critical path, excluding the time messages spent
	// queued.
	CriticalPath() time.Duration
}

// Summarize builds a Trace from its spans.
func Summarize(trace id.Trace, spans Spans) Trace {
	t := Trace{ID: trace, Count: spans.Len(), Spans: spans}
	var end uint64
	var upstream threshold.Upstream
	for i := range t.Count {
		v, s := spans.At(i)
		t.Status = worse(t.Status, s.Status)
		t.Bytes += int(s.Raw.Len)
		if s.Start != 0 && (t.Start == 0 || s.Start < t.Start) {
			t.Start = s.Start
		}

		end = max(end, s.End)
		if s.TraceState.Len > 0 {
			upstream.Add(v.BytesOf(s.TraceState))
		}
	}

	t.Incoming, t.Randomness = upstream.Resolve(trace)
	if t.Start != 0 {
		t.Range = elapsed(t.Start, end)
	}
	if i := spans.Root(); i >= 0 {
		_, s := spans.At(i)
		t.Root = elapsed(s.Start, s.End)
	}
	return t
}

// worse returns the more severe status. An unknown b counts as unset.
func worse(a, b uint8) uint8 {
	if b > otlp.StatusError {
		b = 0
	}
	return max(a, b)
}

// elapsed returns end - start, or 0 if that is negative.
func elapsed(start, end uint64) time.Duration {
	if end < start {
		return 0
	}
	return time.Duration(min(end-start, 1<<63-1))
}
