package rank

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/symptom"
	"github.com/triflow/triflow/pkg/stats/granger"
)

// Parameters of the Granger tests. The bounds keep their cost constant.
const (
	grangerCandidates  = 3
	grangerMaxLag      = 3
	grangerMinPoints   = 30
	grangerMaxPoints   = 200
	falseDiscoveryRate = 0.01
)

// derivePrecedence tests the strongest span or metric series and the strongest log series of the
// leading candidates against each other. A candidate gets a symptom if it Granger-causes another and
// no other Granger-causes it.
func (a *analysis) derivePrecedence() {
	if a.weights[Precedence] <= 0 {
		return
	}
	var owners []*node
	var tested []*finding
	for _, n := range a.candidates[:min(len(a.candidates), grangerCandidates)] {
		for _, f := range n.testableFindings() {
			owners = append(owners, n)
			tested = append(tested, f)
		}
	}

	columns := align(tested, a.Window.Fault)
	if len(columns) < 2 {
		return
	}

	links, err := granger.Discover(columns, grangerMaxLag, falseDiscoveryRate)
	if err != nil {
		return // series that cannot be tested are no evidence
	}

	links = slices.DeleteFunc(links, func(l granger.Link) bool { return !owners[l.Cause].canAffect(owners[l.Effect]) })
	for _, l := range links {
		n := owners[l.Cause]
		if !slices.ContainsFunc(links, func(other granger.Link) bool { return owners[other.Effect] == n }) {
			a.AddFinding(n.Node, faulttype.Derived(n.Node, faulttype.Precedence, "A Granger test finds %s in %s ahead of %s in %s (q = %.1g).",
				tested[l.Cause].Definition.Description, n.Name(), tested[l.Effect].Definition.Description, owners[l.Effect].Name(), l.Q))
		}
	}
}

// canAffect reports whether a fault can propagate from n to another entity. Other links are due to a
// common cause. Without a call graph, n must have a symptom that no dependency explains: a request is
// measured when it ends, so the delays of a caller and its callee appear in either order.
func (n *node) canAffect(other *node) bool {
	if n.Connected() && other.Connected() {
		return slices.Contains(other.descendants(), n)
	}
	return n != other && (n.Has(symptom.ErrorLogs) || n.localFault() >= faulttype.PresentStrength)
}

// testableFindings returns the strongest finding with a log series and that with any other series.
func (n *node) testableFindings() []*finding {
	var testable []*finding
	seen := map[bool]bool{}
	for _, f := range n.Present() {
		if f.Series == nil || f.Kind == symptom.Metric {
			continue
		}
		if logs := f.Series.Signal == evidence.LogRecords; !seen[logs] && (logs || len(f.Series.Times) >= grangerMinPoints) {
			seen[logs] = true
			testable = append(testable, f)
		}
	}
	return testable
}

// align resamples the series of the findings around the start of the fault. It uses the longest
// sampling interval, because a series that is sampled more often would appear to lead. It returns
// nil if the series have too little time in common.
func align(findings []*finding, fault evidence.Range) [][]float64 {
	var step time.Duration
	shared := evidence.Range{End: fault.End}
	for _, f := range findings {
		if s := f.Series; s.Signal != evidence.LogRecords {
			step = max(step, faulttype.Interval(s))
			shared = evidence.Range{Start: max(shared.Start, s.Times[0]), End: min(shared.End, s.Times[len(s.Times)-1])}
		}
	}
	if step == 0 {
		return nil
	}

	shared.End = min(shared.End, fault.Start.Add(step*grangerMaxPoints/2))
	points := min(int(shared.Duration()/step), grangerMaxPoints)
	if points < grangerMinPoints {
		return nil
	}

	columns := make([][]float64, len(findings))
	for i, f := range findings {
		columns[i] = resample(f.Series, shared.End.Add(-step*time.Duration(points)), step, points)
	}
	return columns
}

// resample returns one value per step: the total of a log rate, or the last value of another series.
func resample(s *evidence.Series, start evidence.Time, step time.Duration, points int) []float64 {
	values := make([]float64, points)
	for i := range values {
		from, to := s.Bounds(evidence.Range{Start: start, End: start.Add(step)})
		start = start.Add(step)
		if s.Signal != evidence.LogRecords {
			values[i] = s.Values[max(to-1, 0)]
			continue
		}

		for _, v := range s.Values[from:to] {
			values[i] += v
		}
	}
	return values
}
