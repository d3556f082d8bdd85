package faulttype

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// The lowest OTLP severity numbers of ERROR and FATAL.
	severityError, severityFatal = 17, 21
	// exitMargin bounds the time between the exit of a process and its symptoms: one metric interval.
	exitMargin = time.Minute
	// crashLoopMargin is the period over which restarts add up to a crash loop.
	crashLoopMargin = 15 * time.Minute
)

// exitLog returns the new log record that explains why n has stopped, or "": the most frequent fatal
// one, else the last error. One record suffices, because a process logs it once and exits.
func (g *Graph) exitLog(n *Node) (text string) {
	recent := evidence.Range{Start: g.Window.Fault.Start.Add(-exitMargin), End: g.Window.Fault.End}
	var exit evidence.Time // errors count until then, and not at all if n may be running
	switch {
	case n.Has(crashLoop):
		recent.Start, exit = g.Window.Fault.Start.Add(-crashLoopMargin), recent.End
	case n.Has(symptom.Silence):
		exit = max(g.Window.Fault.Start, n.Find(symptom.Silence).Onset).Add(exitMargin)
	case !n.Has(symptom.Unanswered):
		return ""
	}

	mostWindows, latest := 0, recent.Start
	for _, t := range g.Snapshot.Templates {
		if t.Entity != n.ID || t.Severity < severityError {
			continue
		}

		i := slices.IndexFunc(g.Snapshot.Series, func(s evidence.Series) bool { return s.Entity == t.Entity && s.Name == t.ID })
		isKnown := func(r evidence.Range) bool {
			return density(&g.Snapshot.Series[i], evidence.Range{Start: r.Start, End: min(r.End, recent.Start)}) > 0
		}
		if i < 0 || slices.ContainsFunc(g.Window.Baseline, isKnown) {
			continue
		}

		s := &g.Snapshot.Series[i]
		if from, to := s.Bounds(recent); t.Severity >= severityFatal && to-from > mostWindows {
			mostWindows, text = to-from, cmp.Or(t.Example, t.Text)
		}
		if _, to := s.Bounds(evidence.Range{End: exit}); mostWindows == 0 && to > 0 && s.Times[to-1] > latest {
			latest, text = s.Times[to-1], cmp.Or(t.Example, t.Text)
		}
	}
	return text
}
