package snapshot

import (
	"cmp"
	"encoding/hex"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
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

// interner deduplicates strings.
type interner map[string]string

func (in interner) intern(s string) string {
	if known, ok := in[s]; ok {
		return known
	}

	in[s] = s
	return s
}

// NewTraces converts stored traces.
func NewTraces(stored []*evidencev1.Trace) (out []Trace) {
	texts := interner{}

	for _, t := range stored {
		out = append(out, newTrace(t, texts))
	}

	return out
}

func newTrace(in *evidencev1.Trace, texts interner) Trace {
	t := Trace{Trace: evidence.Trace{ID: hex.EncodeToString(in.GetId()), Start: evidence.Time(in.GetStart()), Weight: in.GetWeight(), Dropped: in.GetDropped()}}
	t.Spans = slices.Grow(t.Spans, len(in.GetSpans()))
	for _, s := range in.GetSpans() {
		peer := s.GetCallee()
		if peer == "" {
			peer = s.GetAddress()
		}

		span := evidence.Span{
			Parent: int(s.GetParent()), Entity: texts.intern(s.GetEntity()), Instance: texts.intern(s.GetInstance()),
			Name: texts.intern(s.GetName()), Kind: int(s.GetKind()), Peer: texts.intern(peer),
			Offset: time.Duration(s.GetOffset()), Duration: time.Duration(s.GetDuration()), Critical: time.Duration(s.GetCritical()),
			Connect: s.GetConnect(), Failed: s.GetFailed(), Error: texts.intern(s.GetError()), Marks: spanclass.Marks(s.GetMarks()),
			Query: texts.intern(s.GetQuery()), Orphan: s.GetOrphan(), Denied: s.GetDenied(), Attributes: newAttributes(s.GetAttributes(), texts),
			Frame: texts.intern(s.GetFrame()), URL: texts.intern(s.GetUrl()),
		}
		if s.GetUnidentified() {
			t.unidentified = append(t.unidentified, len(t.Spans))
		}

		t.Spans = append(t.Spans, span)
		if s.GetCallee() != "" && s.GetAddress() != "" {
			t.responses = append(t.responses, response{target{span.Entity, texts.intern(s.GetAddress())}, span.Peer})
		}
	}

	return t
}

func newAttributes(in []*evidencev1.Attribute, texts interner) []evidence.Attribute {
	out := slices.Grow([]evidence.Attribute(nil), len(in))
	for _, a := range in {
		out = append(out, evidence.Attribute{Key: texts.intern(a.GetKey()), Value: texts.intern(a.GetValue()), Resource: a.GetResource()})
	}
	return out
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
