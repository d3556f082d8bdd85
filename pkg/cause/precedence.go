package cause

import (
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/stats/granger"
)

// The parameters of the Granger tests. The limits keep their cost constant.
const (
	maxTestedSeries    = 4
	maxLag             = 3
	minTestedPoints    = 30
	maxTestedPoints    = 200
	falseDiscoveryRate = 0.01
)

// precedences returns an edge, with its fact, to each entity whose harmed series predicts the series of another entity, while none
// predicts it (Granger 1969). Its harm must also begin first, because two series that rise in the same step predict each other by
// chance. Spans need no such test, because they show who waits for whom.
func (fs *facts) precedences() map[edge]*fact.Fact {
	var tested []*fact.Fact

	for _, f := range fs.Facts {
		isTested := slices.ContainsFunc(tested, func(other *fact.Fact) bool { return other.Entity == f.Entity })
		hasPoints := f.Series != nil && len(f.Series.Times) >= minTestedPoints

		if f.Harm > 0 && hasPoints && !isTested && len(tested) < maxTestedSeries {
			tested = append(tested, f)
		}
	}

	links, err := granger.Discover(align(tested), maxLag, falseDiscoveryRate)
	if err != nil {
		return nil // series that cannot be tested are no evidence
	}

	found := map[edge]*fact.Fact{}

	for _, l := range links {
		isPredicted := slices.ContainsFunc(links, func(other granger.Link) bool { return other.Effect == l.Cause })
		if isPredicted || tested[l.Cause].Onset >= tested[l.Effect].Onset {
			continue
		}

		first, second := tested[l.Cause].Entity, tested[l.Effect].Entity
		text := fmt.Sprintf("A Granger test finds the deviation of %s ahead of the deviation of %s (q = %.1g).",
			entity.ServiceName(first), entity.ServiceName(second), l.Q)

		found[edge{second, first}] = &fact.Fact{Source: fact.Metrics, Symptom: "precedence", Entity: first, Strength: 1, Text: text}
	}

	return found
}

// align resamples the series of some facts at the longest of their intervals, because a series that is sampled more often
// would appear to lead. It returns nil if the series have too little time in common.
func align(tested []*fact.Fact) (columns [][]float64) {
	if len(tested) < 2 {
		return nil
	}

	var step time.Duration

	shared := evidence.Range{End: tested[0].Series.Times[len(tested[0].Series.Times)-1]}

	for _, f := range tested {
		times := f.Series.Times
		middle := len(times) / 2

		step = max(step, times[middle].Sub(times[middle-1]))
		shared = evidence.Range{Start: max(shared.Start, times[0]), End: min(shared.End, times[len(times)-1])}
	}

	if onset := tested[0].Onset; onset != 0 {
		shared.End = min(shared.End, onset.Add(step*maxTestedPoints/2))
	}

	points := min(int(shared.Duration()/step), maxTestedPoints)
	if points < minTestedPoints {
		return nil
	}

	for _, f := range tested {
		column := make([]float64, points)

		for i := range column {
			_, to := f.Series.Bounds(evidence.Range{End: shared.End.Add(-step * time.Duration(points-1-i))})
			column[i] = f.Series.Values[max(to-1, 0)]
		}

		columns = append(columns, column)
	}

	return columns
}
