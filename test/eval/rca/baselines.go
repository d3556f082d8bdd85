package rca

import (
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/test/eval/rca/grade"
)

// estimator returns the center and spread of at least two values.
type estimator func(values []float64) (center, spread float64)

// meanAndDeviation is the estimator of the N-sigma method.
func meanAndDeviation(values []float64) (center, spread float64) {
	n := float64(len(values))
	for _, v := range values {
		center += v / n
	}

	for _, v := range values {
		spread += (v - center) * (v - center) / n
	}
	return center, math.Sqrt(spread)
}

// medianAndIQR is the estimator of BARO (Pham et al. 2024).
func medianAndIQR(values []float64) (center, spread float64) {
	sorted, n := slices.Sorted(slices.Values(values)), len(values)
	return sorted[n/2], sorted[3*n/4] - sorted[n/4]
}

// minRelativeSpread excludes series that are constant apart from rounding errors.
const minRelativeSpread = 1e-9

// largestIncrease names the entity of the series that rises most during a fault, in units of its
// earlier spread.
func largestIncrease(s *evidence.Snapshot, fault evidence.Range, estimate estimator) (first []grade.Cause) {
	best := 0.0
	for i := range s.Series {
		series := &s.Series[i]
		from, to := series.Bounds(fault)
		if from < 2 || from == to || series.Signal == evidence.Items {
			continue
		}

		center, spread := estimate(series.Values[:from])
		if score := (slices.Max(series.Values[from:to]) - center) / spread; spread > minRelativeSpread*math.Abs(center) && score > best {
			best, first = score, []grade.Cause{{Service: entity.ServiceName(series.Entity)}}
		}
	}
	return first
}
