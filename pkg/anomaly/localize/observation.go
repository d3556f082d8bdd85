package localize

import "math"

// preciseSigmas is the size, in known standard deviations, from which a leaf is informative even if
// the other leaves are much larger.
const preciseSigmas = 10

// observation is a leaf that carries information.
type observation struct {
	Leaf
	forecast  float64 // of Actual; for a ratio, given the actual denominator
	size      float64 // positive
	deviation float64 // (Actual - forecast) / size, from -1 to 1
	weight    float64 // inverse of the relative variance of deviation; the mean is 1
}

// observe returns the observations of t and the sum of its leaves.
func observe(t Table) (observations []observation, total Leaf) {
	var unexpected float64
	for _, l := range t.Leaves {
		if total.Add(l); l.Expected == 0 {
			unexpected += math.Abs(l.Actual)
		}
	}

	for _, l := range t.Leaves {
		// Padding makes a leaf that stays at zero, such as one without errors, count as unaffected.
		forecast, padding := l.Expected, 0.0
		if t.Ratio {
			baseline := l
			if l.ExpectedDenominator == 0 {
				baseline = total
			}

			forecast = l.ActualDenominator * quotient(baseline.Expected, baseline.ExpectedDenominator)
			padding = 0.5 * l.ActualDenominator * math.Abs(quotient(total.Actual, total.ActualDenominator))
		} else if unexpected > math.Abs(total.Expected) {
			padding = unexpected / float64(len(t.Leaves))
		}
		if l.Variance > 0 {
			padding = min(padding, preciseSigmas*math.Sqrt(l.Variance))
		}
		if size := math.Abs(l.Actual) + math.Abs(forecast) + padding; size > 0 {
			observations = append(observations, observation{Leaf: l, forecast: forecast, size: size, deviation: (l.Actual - forecast) / size})
		}
	}
	return observations, total
}

// setWeights assumes a variance proportional to 1 + crossover·(mean size)/size. Counting noise
// dominates in leaves below the crossover, and relative forecast error in those above it.
func (s *search) setWeights(crossover float64) {
	var meanSize, meanWeight float64
	n := float64(len(s.leaves))
	for _, o := range s.leaves {
		meanSize += o.size / n
	}

	for i, o := range s.leaves {
		s.leaves[i].weight = o.size / (o.size + crossover*meanSize)
		if o.Variance > 0 {
			s.leaves[i].weight = max(s.leaves[i].weight, 1/(1+preciseSigmas*preciseSigmas*o.Variance/o.size/o.size))
		}

		meanWeight += s.leaves[i].weight / n
	}
	var squares float64
	for i := range s.leaves {
		s.leaves[i].weight /= meanWeight
		squares += s.leaves[i].weight * s.leaves[i].weight
	}

	s.samples = quotient(n*n, squares)
}

// fitWeights selects the crossover that maximizes the likelihood of the residuals of m.
func (s *search) fitWeights(m model) {
	best, lowest := 1.0, math.Inf(1)
	for _, crossover := range []float64{0.001, 0.01, 0.1, 1, 10} {
		s.setWeights(crossover)
		cost := float64(len(s.leaves)) * math.Log(s.fit(m.causes).residual()+s.priorResidual)
		for _, o := range s.leaves {
			cost -= math.Log(o.weight)
		}
		if cost < lowest {
			best, lowest = crossover, cost
		}
	}
	s.setWeights(best)
}

// moments holds weighted sums over observations.
type moments struct {
	count                int
	weight, sum, squares float64 // of deviations
	change, variance     float64 // in the unit of Actual
}

func (m *moments) add(o *observation) {
	m.count++
	m.weight += o.weight
	m.sum += o.weight * o.deviation
	m.squares += o.weight * o.deviation * o.deviation
	m.change += o.Actual - o.forecast
	m.variance += o.Variance
}

func (m moments) minus(o moments) moments {
	return moments{m.count - o.count, m.weight - o.weight, m.sum - o.sum, m.squares - o.squares, m.change - o.change, m.variance - o.variance}
}

func (m moments) mean() float64 { return quotient(m.sum, m.weight) }

// residual returns the sum of squares around the mean.
func (m moments) residual() float64 { return max(0, m.squares-m.sum*m.mean()) }

// exceedsVariance reports whether the change is significant given the known variance.
func (m moments) exceedsVariance() bool { return math.Abs(m.change) > minZScore*math.Sqrt(m.variance) }
