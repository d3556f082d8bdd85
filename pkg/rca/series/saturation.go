package series

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// maxUsualCollection is the share of time in garbage collection that a healthy process stays below. The default goal
	// of the G1 collector is 8 %.
	maxUsualCollection = 0.1
	// saturationScore is the score of a reading that needs no test.
	saturationScore = 100
)

// Saturation returns the readings during a fault that show a shortage by themselves: requests that wait for a
// connection, and a process that spends much of its time in garbage collection. Metrics that are exported once a minute
// have too few points for Observe at the time of the first page.
func Saturation(prepared []Prepared, fault evidence.Range) (observations []symptom.Observation) {
	for i := range prepared {
		p := &prepared[i]

		from, to := p.Bounds(fault)
		if p.Source != evidence.Metrics || p.Guessed() || from == to {
			continue
		}

		o := symptom.Observation{Kind: p.Kind, Entity: p.Entity, Strength: 1, Score: saturationScore, Onset: fault.Start, Series: &p.Series, Unit: p.Unit}
		name := entity.ServiceName(p.Entity)

		switch {
		case p.Class == semantics.Pool && !p.Indirect && len(p.Counts) == 0:
			o.Before, o.During = slices.Max(append([]float64{0}, p.Values[:from]...)), slices.Max(p.Values[from:to])
			o.Statement = fmt.Sprintf("%s waits for connections: %s rose from %.3g to %.3g.", name, p.Name, o.Before, o.During)

			if o.During <= baseline.GrossFactor*o.Before || o.During < p.MinChange {
				continue
			}
		case p.Class == semantics.Memory && p.Indirect && len(p.Counts) > 0:
			o.Before, o.During = p.busiest(0, from), p.busiest(from, to)
			o.Kind = symptom.Memory
			o.Unit = ""
			o.Effect = o.During / maxUsualCollection
			o.Statement = fmt.Sprintf("%s spends %.0f%% of its time in garbage collection (%s).", name, 100*o.During, p.Name)

			if o.During < 2*max(o.Before, maxUsualCollection) {
				continue
			}
		default:
			continue
		}

		observations = append(observations, o)
	}
	return observations
}

// busiest returns the highest share of time that the durations of a histogram take up in the points from one index to
// another. It returns 0 if their unit is unknown.
func (p *Prepared) busiest(from, to int) (share float64) {
	// A histogram has no point for an interval without observations. The SDKs export once a minute by default.
	interval := min(cmp.Or(baseline.Interval(p.Times), time.Minute), time.Minute)

	for i := from; i < to; i++ {
		share = max(share, p.Values[i]*p.Counts[i]*semantics.SecondsPer(p.Unit)/interval.Seconds())
	}
	return min(share, 1)
}
