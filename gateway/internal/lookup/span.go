package lookup

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/filter"
)

// Span is a span with its resource, scope and derived metadata.
type Span struct {
	*tracev1.Span
	Resource *resourcev1.Resource
	Scope    *commonv1.InstrumentationScope
	Note     *assemblyv1.SpanNote
	// Encoded evaluates filters on the span as it was when Index returned it. Spans does not set it.
	Encoded filter.Span
}

// Index returns the spans of a trace in order, prepared for evaluating filters.
func Index(t *assemblyv1.GetTraceResponse) ([]Span, error) {
	view := new(otlp.Traces)
	b, err := proto.Marshal(&tracev1.TracesData{ResourceSpans: t.GetResourceSpans()})
	if err == nil {
		err = view.Scan(b, otlp.LevelFraming)
	}

	summary := t.GetSummary()
	if err != nil {
		return nil, fmt.Errorf("index trace %s: %w", summary.GetTraceId(), err)
	}

	trace := &filter.Trace{Duration: summary.GetDuration().AsDuration(), RootName: summary.GetRootOperation(), RootService: summary.GetRootService()}
	all := slices.Collect(Spans(t))
	for i := range all {
		all[i].Encoded = filter.Span{Traces: view, Span: &view.Spans[i], Service: all[i].Note.GetService(), Trace: trace}
	}
	return all, nil
}

// Spans yields the spans of a trace in order.
func Spans(t *assemblyv1.GetTraceResponse) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		notes := t.GetSpanNotes()
		for _, r := range t.GetResourceSpans() {
			for _, scope := range r.GetScopeSpans() {
				for _, s := range scope.GetSpans() {
					note := new(assemblyv1.SpanNote)
					if len(notes) > 0 {
						note, notes = notes[0], notes[1:]
					}
					if !yield(Span{Span: s, Resource: r.GetResource(), Scope: scope.GetScope(), Note: note}) {
						return
					}
				}
			}
		}
	}
}

// NormalizeSpanIDs rewrites t for tools that identify spans by ID alone. Each span gets a unique ID
// and the parent resolved by assembly. This separates Zipkin's shared spans and breaks parent
// cycles.
func NormalizeSpanIDs(t *assemblyv1.GetTraceResponse) {
	all := slices.Collect(Spans(t))
	used := make(map[uint64]bool) // all referenced IDs; true once assigned to a span
	for _, s := range all {
		used[idToUint(s.GetSpanId())] = false
		used[idToUint(s.GetParentSpanId())] = false
	}

	ids := make([]uint64, len(all))
	next := uint64(1)
	for i, s := range all {
		ids[i] = idToUint(s.GetSpanId())
		parent := s.Note.Parent
		sharesParentID := parent != nil && idToUint(all[*parent].GetSpanId()) == ids[i]
		if used[ids[i]] || sharesParentID {
			for taken := true; taken; next++ {
				_, taken = used[next]
				ids[i] = next
			}
		}

		used[ids[i]] = true
	}

	for i, s := range all {
		s.SpanId = binary.BigEndian.AppendUint64(nil, ids[i])
		switch up := s.Note.Parent; {
		case up != nil:
			s.ParentSpanId = binary.BigEndian.AppendUint64(nil, ids[*up])
		case s.Note.GetPlace() == assemblyv1.SpanPlace_SPAN_PLACE_CYCLE_CUT:
			s.ParentSpanId = nil
		}
	}
}

// idToUint converts an 8-byte span ID. It returns 0 for any other length.
func idToUint(id []byte) uint64 {
	if len(id) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(id)
}
