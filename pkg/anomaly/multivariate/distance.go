package multivariate

import "math"

const (
	imputationSweeps = 8
	levelWeight      = 0.4
	// significantZ is the number of standard deviations from which a value is unusual.
	significantZ = 3.5
	// shiftZ is the number from which a metric counts toward a shift of several metrics.
	shiftZ = 5
)

// standardize makes row the current row and returns the number of values that can be evaluated.
// Values beyond the end of row are missing.
func (b *baseline) standardize(row []float64) (observed int) {
	for i := range b.metrics {
		m := &b.metrics[i]
		b.z[i] = 0
		m.residual = 0
		m.change = 0
		if m.observed = m.scale > 0 && i < len(row) && present(row[i]); m.observed {
			b.z[i] = clip((row[i]-m.mean)/m.scale, maxZ)
			observed++
		} else if m.scale > 0 {
			m.afterGap = true
		}
	}
	if observed == 0 {
		return 0
	}

	product := multiply(make([]float64, 0, stackMetrics), b.precision, b.z)
	if observed < len(b.metrics) {
		b.impute(product)
	}

	for i, x := range product {
		if m := &b.metrics[i]; m.observed {
			m.residual = float32(x) * m.residualWeight
		}
	}
	return observed
}

// impute sets missing values to their conditional means by Gauss-Seidel iteration, so that a gap
// does not appear as a broken correlation. It keeps product equal to precision × z.
func (b *baseline) impute(product []float64) {
	const tolerance = 0.01
	for range imputationSweeps {
		for i := range b.metrics {
			if b.metrics[i].observed || math.Abs(product[i]) < tolerance {
				continue
			}

			step := product[i] / float64(b.precision[packed(i, i)])
			b.z[i] -= step
			for j := range product {
				product[j] -= step * float64(b.precision[packed(i, j)])
			}
		}
	}
}

// distance returns a weighted mean of the normalized Mahalanobis distance of the current row and the
// root mean square of its changes.
func (b *baseline) distance(row []float64) float64 {
	var level, freedom, change, count float64
	for i, x := range row {
		m := &b.metrics[i]
		if !m.observed {
			continue
		}
		if m.afterGap {
			m.recent, m.afterGap = m.mean+b.z[i]*m.scale, false
		}

		m.change = float32(clip((x-m.recent)/m.changeScale(), maxZ))
		level += b.z[i] * float64(m.residual/m.residualWeight)
		freedom += float64(m.freedom)
		change += square(float64(m.change))
		count++
	}
	return levelWeight*math.Sqrt(max(level, 0)/freedom) + (1-levelWeight)*math.Sqrt(change/count)
}

func (m *metric) changeScale() float64 {
	const scaleFraction = 0.05 // for metrics that rarely change
	return math.Sqrt(m.changeVariance + square(peakFraction*m.changePeak) + square(scaleFraction*m.scale))
}

// attribute writes each metric's share of the current row's deviation and counts the shifted metrics.
func (b *baseline) attribute(shares []float64) (shifted int) {
	var total float64
	clear(shares)

	for i := range b.metrics {
		m := &b.metrics[i]
		if !m.observed {
			continue
		}

		shares[i] = square(b.z[i]) + square(float64(m.residual)) + square(float64(m.change))
		total += shares[i]
		if math.Abs(b.z[i]) > shiftZ && !m.monotonic() {
			shifted++
		}
	}
	if total > 0 {
		for i := range shares {
			shares[i] /= total
		}
	}
	return shifted
}

func (b *baseline) expected(i int) float64 {
	m := &b.metrics[i]
	// A regression does not extrapolate to values far outside its training data.
	z := b.z[i] - float64(m.residual/m.residualWeight/b.precision[packed(i, i)])
	if !m.correlated || math.Abs(z) > significantZ {
		return m.mean
	}
	return m.mean + z*m.scale
}
