package assembly

import (
	"github.com/triflow/triflow/pkg/trace/clocks"
	"github.com/triflow/triflow/pkg/trace/skew"
)

// Clocks returns the clock offsets recorded for the hosts of the trace.
func (r *Row) clocks() clocks.Clocks {
	all := make(clocks.Clocks)
	for _, c := range r.Summary.GetClocks() {
		all[c.GetHost()] = skew.Offset{Standing: skew.Standing(max(c.GetStanding(), 1) - 1), Lower: c.GetLower().AsDuration(), Upper: c.GetUpper().AsDuration()}
	}
	return all
}

// ClockTrace returns the spans with their hosts, for clock skew analysis.
func (p *picture) timed() *clocks.Trace {
	return &clocks.Trace{Spans: p.spans, Tree: p.tree, Host: func(i int32) []byte { return clocks.Host(p.view(i), p.entries[i].resource) }}
}

// Align corrects the span tree for clock skew and returns the server spans whose offset was
// guessed.
func (p *picture) align(c clocks.Clocks) (guessed []int32) {
	p.tree, guessed = c.Align(p.timed())
	return guessed
}
