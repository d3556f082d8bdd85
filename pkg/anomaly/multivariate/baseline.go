package multivariate

import "math"

const (
	horizon = 30_000 // rows; older rows are forgotten exponentially
	// The baseline is refitted when its history has grown by a quarter, within these bounds in rows.
	minRefitInterval, maxRefitInterval = 32, 128
	// It is also refitted when a variance has grown by this factor.
	maxVarianceGrowth = 1.5

	// ridge is added to the diagonal of the correlation matrix.
	ridge = 0.03
	// peakFraction of a metric's largest deviation counts as noise, which discounts bursty metrics.
	peakFraction = 0.035
	// constantFraction of its value is the scale of a metric that has never changed.
	constantFraction = 0.05
	// maxUnexplained is the fraction of unexplained variance up to which a metric is correlated.
	maxUnexplained = 0.5
	// Z-scores are clipped to maxZ for scoring and to maxLearnedZ for learning.
	maxZ         = 20
	maxLearnedZ  = 50
	maxMagnitude = 1e150 // keeps squares finite
)

// metric is the baseline of one column.
type metric struct {
	mean, peak float64 // peak is the largest recent deviation from the mean
	// recent is a fast moving average. A change is the difference between a value and recent.
	recent, changeMean, changeVariance, changePeak float64
	count                                          int32
	relation                                       relation

	// Set by refit. scale is 0 during warm-up.
	residualWeight float32 // standardizes an element of precision × z
	scale          float64
	freedom        float32 // expected share of the squared Mahalanobis distance
	correlated     bool    // other metrics explain most of the variance

	// The current row, in standard deviations.
	observed         bool
	afterGap         bool // recent is out of date
	residual, change float32
}

// baseline estimates the means and covariances of the metrics.
type baseline struct {
	metrics    []metric
	z          []float64 // z-scores of the current row, with missing values imputed
	covariance []float64 // packed
	precision  []float32 // packed inverse of the regularized correlation matrix
	untilRefit int32
}

func present(x float64) bool { return math.Abs(x) <= maxMagnitude }

func clip(x, limit float64) float64 {
	if math.Abs(x) > limit {
		return math.Copysign(limit, x)
	}
	return x
}

func (b *baseline) grow(n int) {
	b.metrics, b.z = resized(b.metrics, n), resized(b.z, n)
	b.covariance, b.precision = resized(b.covariance, packed(n, 0)), resized(b.precision, packed(n, 0))
}

func (b *baseline) reset(i int) {
	b.metrics[i] = metric{}
	for j := range b.metrics {
		b.covariance[packed(i, j)] = 0
	}
	b.refit()
}

func (b *baseline) updateRecent(row []float64) {
	for i, x := range row {
		if m := &b.metrics[i]; m.observed {
			m.recent += (m.mean + clip(x-m.mean, maxZ*m.scale) - m.recent) / 2
		} else if present(x) {
			m.recent = x
		}
	}
}

// learn adds the current row, with its deviations multiplied by shrink. Each metric has its own
// count, and the update has the form DCD + uuᵀ, which keeps the covariance positive semidefinite.
func (b *baseline) learn(row []float64, shrink float64) {
	type term struct{ decay, deviation float64 }
	terms := make([]term, 0, stackMetrics)
	for i, x := range row {
		m, covariance := &b.metrics[i], packedRow(b.covariance, i)
		if m.scale == 0 && !present(x) {
			terms = append(terms, term{decay: 1})
			for j := range covariance {
				covariance[j] *= terms[j].decay
			}
			continue
		}

		deviation, unexplained := b.deviation(i, x, shrink)
		if m.count = min(m.count+1, horizon); m.count == WarmUp {
			b.untilRefit = 0
		}

		weight := 1 / float64(m.count)
		m.mean += weight * deviation
		t := term{math.Sqrt(1 - weight), math.Sqrt(weight*(1-weight)) * deviation}
		terms = append(terms, t)

		for j := range covariance {
			covariance[j] = t.decay*terms[j].decay*covariance[j] + t.deviation*terms[j].deviation
		}
		if covariance[i] += weight * unexplained; m.scale > 0 && covariance[i] > maxVarianceGrowth*square(m.scale) {
			b.untilRefit = 0
		}
	}
	if b.untilRefit--; b.untilRefit <= 0 {
		b.refit()
	}
}

// deviation updates the univariate statistics of metric i and returns the deviation to learn. For
// an imputed value, it also returns the conditional variance, as in the EM algorithm.
func (b *baseline) deviation(i int, x, shrink float64) (deviation, unexplained float64) {
	m, variance := &b.metrics[i], b.covariance[packed(i, i)]
	if !present(x) {
		return shrink * b.z[i] * m.scale, variance * min(1, float64(m.freedom/b.precision[packed(i, i)]))
	}

	deviation, change := x-m.mean, x-m.recent
	if m.count == 0 {
		return deviation, 0
	}
	if m.observed && !m.monotonic() {
		m.relation.learn()
	}
	if m.scale > 0 && variance > 0 {
		limit := maxLearnedZ * math.Sqrt(variance)
		deviation, change = clip(deviation, limit), clip(change, limit)
	}

	m.peak, m.changePeak = nextPeak(m.peak, deviation), nextPeak(m.changePeak, change)
	m.changeMean += (shrink*change - m.changeMean) / float64(m.count)
	m.changeVariance += (square(shrink*change) - m.changeVariance) / float64(m.count)
	return shrink * deviation, 0
}

// nextPeak updates a decaying maximum. Its growth is limited, so that only repeated bursts reduce
// the sensitivity.
func nextPeak(peak, deviation float64) float64 {
	const maxGrowth = 1.5
	switch size := math.Abs(deviation); {
	case size < peak:
		return peak * (1 - 1.0/horizon)
	case peak == 0:
		return size
	default:
		return min(size, maxGrowth*peak)
	}
}

// refit recomputes the scales and the precision matrix.
func (b *baseline) refit() {
	matrix, noise := make([]float64, len(b.covariance)), make([]float64, len(b.metrics))
	rows, ready := horizon, 0
	for i := range b.metrics {
		m := &b.metrics[i]
		if m.count >= WarmUp {
			rows, ready = min(rows, int(m.count)), ready+1
			m.setScale(b.covariance[packed(i, i)])
			noise[i] = ridge + square(peakFraction*m.peak/m.scale)
			for j, other := range b.metrics[:i] {
				if other.scale > 0 {
					matrix[packed(i, j)] = b.covariance[packed(i, j)] / m.scale / other.scale
				}
			}
		}

		matrix[packed(i, i)] = 1 + noise[i]
	}
	invert(matrix, len(b.metrics))

	for i, x := range matrix {
		b.precision[i] = float32(x)
	}
	b.setWeights(matrix, noise, float64(ready)/float64(rows))
	b.untilRefit = min(max(int32(rows)/4, minRefitInterval), maxRefitInterval)
}

func (m *metric) setScale(variance float64) {
	const roundingError = 1e-9
	if m.scale = math.Sqrt(variance); m.scale <= roundingError*math.Abs(m.mean) {
		m.scale = max(constantFraction*math.Abs(m.mean), 1/maxMagnitude)
	}
}

// setWeights derives the weights of each metric from P = (R+N)⁻¹, where R is the correlation matrix
// and N is diagonal noise. The covariance of Pz is PRP = P − PNP.
func (b *baseline) setWeights(precision, noise []float64, metricsPerRow float64) {
	const retainedNoise = 0.2 // keeps the weights of collinear metrics finite
	// Residuals of new rows are larger than those of the rows that the baseline was fitted to.
	overfit := 1 + 2*metricsPerRow
	for i := range b.metrics {
		m, diagonal := &b.metrics[i], precision[packed(i, i)]
		variance := diagonal
		for j, n := range noise {
			variance -= (1 - retainedNoise) * n * square(precision[packed(i, j)])
		}

		m.residualWeight = float32(1 / math.Sqrt(variance) / overfit)
		m.freedom = float32(1 - diagonal*noise[i])
		m.correlated = m.scale > 0 && 1/diagonal-noise[i] <= maxUnexplained
	}
}

// monotonic reports whether m has moved steadily in one direction, like an uptime or a heap before
// its first collection. All such metrics correlate, whether or not they are related.
func (m *metric) monotonic() bool { return square(m.changeMean) > 0.8*m.changeVariance }
