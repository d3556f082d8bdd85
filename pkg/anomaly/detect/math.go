package detect

import (
	"math"
	"slices"
)

// medianAndMAD returns the median of sorted values and their median absolute deviation.
func medianAndMAD(sorted []float64) (median, mad float64) {
	n := len(sorted)
	median = (sorted[(n-1)/2] + sorted[n/2]) / 2
	deviations := make([]float64, 0, warmUpPoints)
	for _, v := range sorted {
		deviations = append(deviations, math.Abs(v-median))
	}
	slices.Sort(deviations)
	return median, (deviations[(n-1)/2] + deviations[n/2]) / 2
}

// closerToZero returns the value closer to zero, or zero if the signs differ or either is NaN.
func closerToZero(a, b float64) float64 {
	switch {
	case a > 0 && b > 0:
		return min(a, b)
	case a < 0 && b < 0:
		return max(a, b)
	}
	return 0
}

// ratio returns a/b, or 0 unless b is positive.
func ratio(a, b float64) float64 {
	if b > 0 {
		return a / b
	}
	return 0
}

func clamp(x, low, high float64) float64 {
	switch {
	case x < low:
		return low
	case x > high:
		return high
	}
	return x
}

func clip(x, limit float64) float64 { return clamp(x, -limit, limit) }

func square(x float64) float64 { return x * x }

func finite(x float64) bool { return math.Abs(x) <= math.MaxFloat64 }
