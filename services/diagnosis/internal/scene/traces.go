package scene

import (
	"cmp"
	"encoding/hex"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// Traces converts stored traces. The peer of a span is the ID or the address that its telemetry has.
func Traces(stored []*evidencev1.Trace) (out []evidence.Trace) {
	texts := interner{}

	for _, in := range stored {
		t := evidence.Trace{ID: hex.EncodeToString(in.GetId()), Start: evidence.Time(in.GetStart()), Weight: in.GetWeight(), Dropped: in.GetDropped()}
		t.Spans = slices.Grow(t.Spans, len(in.GetSpans()))

		for _, s := range in.GetSpans() {
			t.Spans = append(t.Spans, newSpan(s, texts))
		}

		out = append(out, t)
	}

	return out
}

func newSpan(s *evidencev1.Span, texts interner) evidence.Span {
	return evidence.Span{
		Parent: int(s.GetParent()), Entity: texts.intern(s.GetEntity()), Instance: texts.intern(s.GetInstance()),
		Name: texts.intern(s.GetName()), Kind: int(s.GetKind()), Peer: texts.intern(cmp.Or(s.GetCallee(), s.GetAddress())),
		Offset: time.Duration(s.GetOffset()), Duration: time.Duration(s.GetDuration()), Critical: time.Duration(s.GetCritical()),
		Connect: s.GetConnect(), Failed: s.GetFailed(), Error: texts.intern(s.GetError()), Marks: spanclass.Marks(s.GetMarks()),
		Query: texts.intern(s.GetQuery()), Orphan: s.GetOrphan(), Denied: s.GetDenied(), Attributes: newAttributes(s.GetAttributes(), texts),
		Frame: texts.intern(s.GetFrame()), URL: texts.intern(s.GetUrl()),
	}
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

func newAttributes(in []*evidencev1.Attribute, texts interner) []evidence.Attribute {
	out := slices.Grow([]evidence.Attribute(nil), len(in))
	for _, a := range in {
		out = append(out, evidence.Attribute{Key: texts.intern(a.GetKey()), Value: texts.intern(a.GetValue()), Resource: a.GetResource()})
	}
	return out
}
