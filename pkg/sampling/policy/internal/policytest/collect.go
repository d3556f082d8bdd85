// Package policytest builds policy inputs from OTLP requests for tests.
package policytest

import (
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/policy"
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
func Collect(views ...*otlp.Traces) []policy.Trace {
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

	traces := make([]policy.Trace, len(all))
	for i, r := range all {
		r.findRoot()
		traces[i] = policy.Summarize(ids[i], r)
	}
	return traces
}

// findRoot locates the root and estimates the critical path as its duration, or as that of the
// earliest orphan if there is no root.
func (ss *scannedSpans) findRoot() {
	present := map[id.Span]bool{}
	for _, p := range ss.spans {
		present[p.view.Spans[p.index].ID] = true
	}

	ss.root = -1
	var first *otlp.Span
	for i, p := range ss.spans {
		s := &p.view.Spans[p.index]
		if s.Parent.IsZero() && (ss.root < 0 || s.Start < ss.span(ss.root).Start) {
			ss.root = i
		}
		if !present[s.Parent] && (first == nil || s.Start < first.Start) {
			first = s
		}
	}
	if ss.root >= 0 {
		first = ss.span(ss.root)
	}
	if first != nil {
		ss.path = time.Duration(max(first.Start, first.End) - first.Start)
	}
}

func (ss *scannedSpans) span(i int) *otlp.Span { return &ss.spans[i].view.Spans[ss.spans[i].index] }

func (ss *scannedSpans) Len() int { return len(ss.spans) }

func (ss *scannedSpans) At(i int) (*otlp.Traces, *otlp.Span) { return ss.spans[i].view, ss.span(i) }

func (ss *scannedSpans) Service(i int) string { return ss.spans[i].service }

func (ss *scannedSpans) ServiceID(i int) string {
	return entity.FromOTLP(&ss.spans[i].view.Groups, ss.span(i).Resource).Service.ID()
}

func (ss *scannedSpans) Root() int { return ss.root }

func (ss *scannedSpans) CriticalPath() time.Duration { return ss.path }
