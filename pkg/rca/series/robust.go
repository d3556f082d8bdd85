package series

import (
	"math"
	"slices"
)

// Spreads of the standard normal distribution, which convert robust spreads to standard deviations.
const (
	sigmasPerMAD = 1.482602218505602
	normalIQR    = 1.349
	normalP75    = 0.6745
	normalP95    = 1.645
)

// distribution is a sorted, nonempty sample.
type distribution []float64

func distributionOf(values []float64) distribution {
	sorted := slices.Clone(values)
	slices.Sort(sorted)
	return sorted
}

// quantile interpolates linearly between order statistics (type 7 of Hyndman and Fan 1996).
func (d distribution) quantile(q float64) float64 {
	position := q * float64(len(d)-1)
	i := int(position)
	return d[i] + (position-float64(i))*(d[min(i+1, len(d)-1)]-d[i])
}

func (d distribution) median() float64 { return d.quantile(0.5) }

// sustained returns the upper quartile. Of three or more values it ignores the largest, which
// interpolation would not.
func (d distribution) sustained() float64 {
	if len(d) < 3 {
		return d.median()
	}
	return d[3*(len(d)-1)/4]
}

func (d distribution) iqr() float64 { return d.quantile(0.75) - d.quantile(0.25) }

// mad returns the median absolute deviation. It merges the deviations on both sides of the median,
// which are already sorted.
func (d distribution) mad() float64 {
	median := d.median()
	below, above := len(d)/2-1, len(d)/2
	var previous, current float64
	for range len(d)/2 + 1 {
		previous = current
		if above == len(d) || below >= 0 && median-d[below] < d[above]-median {
			current = median - d[below]
			below--
		} else {
			current = d[above] - median
			above++
		}
	}
	if len(d)%2 == 0 {
		return (previous + current) / 2
	}
	return current
}

// resolution returns the smallest difference between two distinct values, or 0 if all are equal.
func (d distribution) resolution() float64 {
	var smallest float64
	for i := 1; i < len(d); i++ {
		if step := d[i] - d[i-1]; step > 0 && (smallest == 0 || step < smallest) {
			smallest = step
		}
	}
	return smallest
}

// upTo returns the values that do not exceed limit.
func (d distribution) upTo(limit float64) distribution {
	n, _ := slices.BinarySearch(d, math.Nextafter(limit, math.Inf(1)))
	return d[:n]
}

// runsAbove returns the number of runs of consecutive values above limit.
func runsAbove(values []float64, limit float64) int {
	runs := 0
	for i, v := range values {
		if v > limit && (i == 0 || values[i-1] <= limit) {
			runs++
		}
	}
	return runs
}

// independence estimates the ratio of the effective to the actual sample size. Independent values
// start a run above their median at every fourth point; smoothed or held values do so less often.
func independence(values []float64, median float64) float64 {
	crossings := min(0.5, 2*float64(runsAbove(values, median))/float64(len(values)))
	return crossings / (1 - crossings)
}

// exceeds is a soft threshold. It is 0.5 if x equals threshold, 0.06 at half and 0.94 at twice that.
func exceeds(x, threshold float64) float64 {
	if x <= 0 {
		return 0
	}
	return 1 / (1 + math.Pow(threshold/x, 4))
}

// binomialDeviance returns the likelihood-ratio statistic of n trials with the given ratio of
// failures against the expected ratio.
func binomialDeviance(n, ratio, expected float64) float64 {
	term := func(p, q float64) float64 {
		if p <= 0 || q <= 0 {
			return 0
		}
		return p * math.Log(p/q)
	}
	return max(0, 2*n*(term(ratio, expected)+term(1-ratio, 1-expected)))
}
