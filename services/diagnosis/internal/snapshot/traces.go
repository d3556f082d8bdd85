package snapshot

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/scene"
)

// Trace is an immutable trace whose unanswered calls are not resolved yet.
type Trace struct {
	evidence.Trace
	// responses lists the services that responded to the calls of the trace.
	responses []response
	// unidentified lists the calls that have neither an address nor a response.
	unidentified []int
}

// target is an address that a service calls.
type target struct{ caller, address string }

type response struct {
	target
	callee string
}

// SizeBytes estimates the memory that t uses.
func (t *Trace) SizeBytes() int {
	const traceBytes, spanBytes, attributeBytes, responseBytes = 192, 200, 48, 48

	size := traceBytes + spanBytes*len(t.Spans) + responseBytes*len(t.responses)
	for i := range t.Spans {
		size += attributeBytes * len(t.Spans[i].Attributes)
	}
	return size
}

// buildTraces also returns the edges to unidentified dependencies, which it adds to entities.
func buildTraces(in *Input, entities *directory) ([]evidence.Trace, []evidence.Edge) {
	traces := distinctTraces(in)
	out := make([]evidence.Trace, len(traces))
	for i, t := range traces {
		out[i] = t.Trace
		out[i].Spans = entities.resolveSpans(t.Spans)
	}

	return out, addUnidentified(traces, out, entities)
}

// distinctTraces returns the traces sorted by start.
func distinctTraces(in *Input) (out []*Trace) {
	seen := make(map[string]bool, len(in.Traces))
	for i := range in.Traces {
		if t := &in.Traces[i]; len(t.Spans) > 0 && t.Start <= in.Range.End && !seen[t.ID] {
			out = append(out, t)
			seen[t.ID] = true
		}
	}

	slices.SortFunc(out, compareTraces)
	return out
}

// compareTraces orders traces by start and then by ID.
func compareTraces(a, b *Trace) int {
	if c := cmp.Compare(a.Start, b.Start); c != 0 {
		return c
	}
	return cmp.Compare(a.ID, b.ID)
}

// resolveSpans returns spans, or a copy if an entity or peer changes. A connection wait has the peer
// of the call that encloses it.
func (d *directory) resolveSpans(spans []evidence.Span) []evidence.Span {
	copied := false
	for i := range spans {
		s := &spans[i]
		id := d.id(s.Entity, "")
		peer := d.callee(target{s.Entity, s.Peer})
		if s.Connect && s.Parent >= 0 {
			if parent := &spans[s.Parent]; parent.Entity == id && parent.Peer != "" {
				peer = parent.Peer
			}
		}
		if peer == id && s.Peer != s.Entity { // a call between a service and its sidecar
			peer = ""
		}

		if peer != s.Peer || id != s.Entity {
			if !copied {
				spans = slices.Clone(spans)
				copied = true
			}

			spans[i].Entity = id
			spans[i].Peer = peer
		}
	}
	return spans
}

// NewTraces converts stored traces.
func NewTraces(stored []*evidencev1.Trace) (out []Trace) {
	for n, converted := range scene.Traces(stored) {
		t := Trace{Trace: converted}

		for i, s := range stored[n].GetSpans() {
			if s.GetUnidentified() {
				t.unidentified = append(t.unidentified, i)
			}
			if s.GetCallee() != "" && s.GetAddress() != "" {
				t.responses = append(t.responses, response{target{t.Spans[i].Entity, s.GetAddress()}, t.Spans[i].Peer})
			}
		}

		out = append(out, t)
	}

	return out
}
