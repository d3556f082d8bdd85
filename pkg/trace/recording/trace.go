package recording

import (
	"cmp"
	"iter"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/clocks"
	"github.com/triflow/triflow/pkg/trace/critical"
	"github.com/triflow/triflow/pkg/trace/flame"
	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// Trace is a trace assembled from a recording.
type Trace struct {
	ID    id.Trace
	Spans []Span
	// Duplicates counts the discarded duplicate spans.
	Duplicates int
	// Tree uses the indexes of Spans. Align corrects its timestamps.
	Tree *tree.Tree
	// Clocks holds the offsets that Align estimated, if any, with the reference host first.
	Clocks []clocks.HostOffset
	// MissingLinks lists the links to traces that are not in the recording.
	MissingLinks []MissingLink

	original clocks.Trace
	// guessed lists the server spans that Align moved without a known offset.
	guessed []int32
}

// MissingLink is a link from the span with index Span to another trace.
type MissingLink struct {
	Span   int32
	Target id.Trace
}

// Span is a span with the request that contains it.
type Span struct {
	otlp.Span
	Request *otlp.Traces
	Service string

	serviceID string
	instance  uint32
}

// Operation returns the span name.
func (s *Span) Operation() string { return s.Request.Text(s.Name) }

// Frame returns the service and operation of span i.
func (t *Trace) Frame(i int32) flame.Frame {
	return flame.Frame{Service: t.Spans[i].Service, Operation: t.Spans[i].Operation()}
}

// PathLabel describes the self time of span i on the critical path.
func (t *Trace) PathLabel(i int32) string {
	if callee := t.Tree.Callee(i); callee != tree.None {
		return t.Frame(i).String() + " (network or queueing to " + t.Spans[callee].Service + ")"
	}
	return t.Frame(i).String()
}

// Linked yields the IDs of the spans in this trace that span i links to.
func (t *Trace) Linked(i int32) iter.Seq[id.Span] {
	s := &t.Spans[i]
	return func(yield func(id.Span) bool) {
		for l := range s.Request.Links(&s.Span) {
			if trace, span := s.Request.LinkTarget(l); trace == t.ID && !yield(span) {
				return
			}
		}
	}
}

// Links returns the span links and message dependencies within the trace.
func (t *Trace) Links() []order.Link {
	return append(order.Links(t.Tree, t.Linked), order.Messages(t.Tree, t.message)...)
}

// Path returns the critical path.
func (t *Trace) Path() critical.Path { return critical.Find(t.Tree, t.Links(), t.guessed...) }

// Aligned reports whether Align changed the timestamps.
func (t *Trace) Aligned() bool { return t.Tree != t.original.Tree }

// Order returns the happened-before relation.
func (t *Trace) Order() *order.Order {
	if len(t.Clocks) == 0 {
		return order.New(t.Tree, t.Links())
	}
	return order.WithClocks(t.original.Tree, t.Links(), clocks.ByHost(t.Clocks).Order(&t.original))
}

func (t *Trace) message(i int32) string {
	s := &t.Spans[i]
	return order.MessageOf(func(keys ...string) string {
		for _, key := range keys {
			if v, ok := s.Request.SpanAttr(&s.Span, key); ok && v.Text() != "" {
				return v.Text()
			}
		}
		return ""
	})
}

// Traces groups the spans into traces sorted by start. Of spans with the same ID, kind, service and
// instance, it keeps the one that ends last.
func (r *Recording) Traces() []*Trace {
	type name struct {
		trace    id.Trace
		span     id.Span
		kind     uint8
		service  string
		instance uint32
	}

	traces := make(map[id.Trace]*Trace)
	seen := make(map[name]int)
	var all []*Trace
	var entities entity.Cache
	for _, request := range r.Requests {
		resources := make([]*entity.Resolved, len(request.Resources))
		for i := range resources {
			resources[i] = entities.Resolve(&request.Groups, int32(i))
		}

		for _, s := range request.Spans {
			t := traces[s.Trace]
			if t == nil {
				t = &Trace{ID: s.Trace}
				traces[s.Trace] = t
				all = append(all, t)
			}

			from := resources[s.Resource]
			span := Span{s, request, from.Service.Name, from.ServiceID, spanclass.Instance(request, &s, from.Instance)}
			key := name{s.Trace, s.ID, s.Kind, span.serviceID, span.instance}
			at, duplicate := seen[key]
			switch {
			case !duplicate:
				seen[key] = len(t.Spans)
				t.Spans = append(t.Spans, span)
				continue
			case s.End > t.Spans[at].End:
				t.Spans[at] = span
			}

			t.Duplicates++
		}
	}

	for _, t := range all {
		t.build()
		t.findMissingLinks(traces)
	}

	slices.SortStableFunc(all, compareTraces)
	return all
}

// compareTraces orders traces by start, then by ID.
func compareTraces(a, b *Trace) int {
	if c := cmp.Compare(a.Tree.Start, b.Tree.Start); c != 0 {
		return c
	}
	return a.ID.Compare(b.ID)
}

func (t *Trace) findMissingLinks(traces map[id.Trace]*Trace) {
	for i := range t.Spans {
		s := &t.Spans[i]
		for l := range s.Request.Links(&s.Span) {
			if target, _ := s.Request.LinkTarget(l); traces[target] == nil {
				t.MissingLinks = append(t.MissingLinks, MissingLink{int32(i), target})
			}
		}
	}
}

func (t *Trace) build() {
	services := make(map[string]int32)
	spans := make([]tree.Span, len(t.Spans))
	for i := range t.Spans {
		s := &t.Spans[i]
		number, known := services[s.serviceID]
		if !known {
			number = int32(len(services))
			services[s.serviceID] = number
		}

		class := spanclass.Classify(s.Request, &s.Span)
		spans[i] = tree.Span{
			ID: s.ID, Parent: s.Parent, Start: s.Start, End: s.End,
			Service: number, Kind: tree.Kind(s.Kind), Error: s.Status == otlp.StatusError,
			Instance: s.instance, Failed: class.Failed(), Connect: class.Role == spanclass.Connect,
		}
	}

	t.Tree = new(tree.Builder).Build(spans)
	t.original = clocks.Trace{Spans: spans, Tree: t.Tree, Host: t.host}
}
