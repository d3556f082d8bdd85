package multivariate

const (
	relationHorizon = 500 // rows
	// residualLimit is the factor by which the mean square of independent residuals must increase.
	residualLimit = 5
	// With this value, seven extreme residuals break a relation.
	relationSmoothing = 0.06
	minResiduals      = 20
)

// relation tests whether the other metrics still predict a metric as well as usual.
type relation struct {
	count float32
	// Mean squares of the residuals and of their successive differences. Residuals are measured
	// before their row is learned, so they include the error of the model.
	variance, differences float32
	last, difference      float32
	evidence              float32 // moving average of the squared residual divided by its limit
}

// observe adds a residual. largest is the largest squared residual of the row, a part of which
// appears in the other residuals through errors in the coefficients.
func (r *relation) observe(residual, largest float32) {
	r.last, r.difference = residual, residual-r.last
	if r.count >= minResiduals {
		r.evidence += relationSmoothing * (min(residual*residual/max(r.limit(), largest/maxEvidence), maxEvidence) - r.evidence)
	}
}

// limit grows as the Durbin-Watson statistic falls, because autocorrelated residuals indicate a
// spurious or nonlinear relation (Granger and Newbold 1974).
func (r *relation) limit() float32 {
	const minVariance, epsilon = 0.5, 0.01
	dependence := max(1, (2*r.variance+epsilon)/(r.differences+epsilon))
	return residualLimit * max(r.variance, minVariance) * dependence * (1 + minResiduals/r.count)
}

// learn adds the last residual, clipped to three standard deviations.
func (r *relation) learn() {
	limit := 9 * max(r.variance, 1)
	r.count = min(r.count+1, relationHorizon)
	r.variance += (min(r.last*r.last, limit) - r.variance) / r.count
	r.differences += (min(r.difference*r.difference, 2*limit) - r.differences) / r.count
}

// testRelations adds the current row and returns the highest evidence of a correlated metric. Unlike
// the distance, it does not decrease with the number of normal metrics.
func (b *baseline) testRelations() float64 {
	const gapDecay = 0.99 // keeps an anomaly open during short gaps
	var largest, highest float32

	for i := range b.metrics {
		largest = max(largest, b.metrics[i].residual*b.metrics[i].residual)
	}

	for i := range b.metrics {
		m := &b.metrics[i]
		if m.observed {
			m.relation.observe(m.residual, largest)
		} else {
			m.relation.evidence *= gapDecay
		}
		if m.correlated {
			highest = max(highest, m.relation.evidence)
		}
	}
	return float64(highest)
}
