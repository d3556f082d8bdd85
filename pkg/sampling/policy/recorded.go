package policy

import (
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
)

// recorded are spans in views that were scanned. It implements Spans.
type recorded struct {
	spans []place
	root  int
	path  time.Duration
}

type place struct {
	view    *otlp.Traces
	index   int
	service string
}

// Collect puts the spans of scanned requests together by trace, in the order in which traces are first met. Spans that are
// there twice are left out.
func Collect(views ...*otlp.Traces) []Trace {
	type name struct {
		trace id.Trace
		span  id.Span
		kind  uint8
	}
	at, seen := map[id.Trace]int{}, map[name]bool{}
	var ids []id.Trace
	var all []*recorded
	for _, v := range views {
		services := make([]string, len(v.Resources))
		for r := range services {
			services[r] = v.Service(int32(r))
		}
		for i := range v.Spans {
			s := &v.Spans[i]
			n, known := at[s.Trace]
			if !known {
				n = len(all)
				at[s.Trace], ids, all = n, append(ids, s.Trace), append(all, new(recorded))
			}
			if this := (name{s.Trace, s.ID, s.Kind}); !seen[this] {
				seen[this] = true
				all[n].spans = append(all[n].spans, place{v, i, services[s.Resource]})
			}
		}
	}
	traces := make([]Trace, len(all))
	for i, r := range all {
		r.find()
		traces[i] = Summarise(ids[i], r)
	}
	return traces
}

// find looks for the root, and for the span that the trace began with: the earliest without a parent that is there.
func (r *recorded) find() {
	there := map[id.Span]bool{}
	for _, p := range r.spans {
		there[p.view.Spans[p.index].ID] = true
	}
	r.root = -1
	var first *otlp.Span
	for i, p := range r.spans {
		s := &p.view.Spans[p.index]
		if s.Parent.IsZero() && (r.root < 0 || s.Start < r.span(r.root).Start) {
			r.root = i
		}
		if !there[s.Parent] && (first == nil || s.Start < first.Start) {
			first = s
		}
	}
	if r.root >= 0 {
		first = r.span(r.root)
	}
	if first != nil {
		r.path = length(first.Start, first.End)
	}
}

func (r *recorded) span(i int) *otlp.Span { return &r.spans[i].view.Spans[r.spans[i].index] }

func (r *recorded) Len() int { return len(r.spans) }

func (r *recorded) At(i int) (*otlp.Traces, *otlp.Span) { return r.spans[i].view, r.span(i) }

func (r *recorded) Service(i int) string { return r.spans[i].service }

func (r *recorded) Root() int { return r.root }

func (r *recorded) CriticalPath() time.Duration { return r.path }
