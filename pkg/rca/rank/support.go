package rank

import "github.com/triflow/triflow/pkg/rca/evidence"

// confidenceLimit returns the highest confidence that the number of affected requests supports, by
// the rule of succession. All symptoms derived from spans describe the same requests, so they cannot
// confirm each other. There is no limit if a metric also locates the fault in n.
func (a *analysis) confidenceLimit(n *node) float64 {
	var requests, spans float64
	for _, f := range n.present() {
		requests = max(requests, f.Requests)
		switch {
		case f.Series == nil:
		case f.Series.Source == evidence.Metrics && f.local():
			return 1
		case f.Series.Source == evidence.Spans && f.During > f.Before:
			spans = max(spans, eventsIn(f.Series, a.window.Fault))
		}
	}
	if requests == 0 {
		requests = spans // an upper bound, because a request can have many spans
	}
	if requests == 0 {
		return 1
	}
	return (requests + 1) / (requests + 2)
}

func eventsIn(s *evidence.Series, r evidence.Range) (events float64) {
	for i, to := s.Bounds(r); i < min(to, len(s.Counts)); i++ {
		events += s.Counts[i]
	}
	return events
}
