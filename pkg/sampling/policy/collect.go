package policy

import (
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
)

// scannedSpans implements Spans over scanned requests.
type scannedSpans struct {
	spans []spanRef
	root  int
	path  time.Duration
}

type spanRef struct {
	view    *otlp.Traces
	index   int
	service string
}

// Collect groups the spans of scanned requests into traces, in order of first appearance. It skips
// duplicate spans.
func Collect(views ...*otlp.Traces) []Trace {
	type name struct {
		trace id.Trace
		span  id.Span
		kind  uint8
	}
	at, seen := map[id.Trace]int{}, map[name]bool{}
	var ids []id.Trace
	var all []*scannedSpans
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
				at[s.Trace], ids, all = n, append(ids, s.Trace), append(all, new(scannedSpans))
			}
			if key := (name{s.Trace, s.ID, s.Kind}); !seen[key] {
				seen[key] = true
				all[n].spans = append(all[n].spans, spanRef{v, i, services[s.Resource]})
			}
		}
	}
	traces := make([]Trace, len(all))
	for i, r := range all {
		r.findRoot()
		traces[i] = Summarize(ids[i], r)
	}
	return traces
}

// findRoot locates the root and estimates the critical path as its duration, or as that of the
// earliest orphan if there is no root.
func (r *scannedSpans) findRoot() {
	present := map[id.Span]bool{}
	for _, p := range r.spans {
		present[p.view.Spans[p.index].ID] = true
	}
	r.root = -1
	var first *otlp.Span
	for i, p := range r.spans {
		s := &p.view.Spans[p.index]
		if s.Parent.IsZero() && (r.root < 0 || s.Start < r.span(r.root).Start) {
			r.root = i
		}
		if !present[s.Parent] && (first == nil || s.Start < first.Start) {
			first = s
		}
	}
	if r.root >= 0 {
		first = r.span(r.root)
	}
	if first != nil {
		r.path = elapsed(first.Start, first.End)
	}
}

func (r *scannedSpans) span(i int) *otlp.Span { return &r.spans[i].view.Spans[r.spans[i].index] }

func (r *scannedSpans) Len() int { return len(r.spans) }

func (r *scannedSpans) At(i int) (*otlp.Traces, *otlp.Span) { return r.spans[i].view, r.span(i) }

func (r *scannedSpans) Service(i int) string { return r.spans[i].service }

func (r *scannedSpans) Root() int { return r.root }

func (r *scannedSpans) CriticalPath() time.Duration { return r.path }
