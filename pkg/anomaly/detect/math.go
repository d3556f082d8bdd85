package detect

import "math"

// medianAndMAD returns the median of sorted values and their median absolute deviation. The
// deviations form two sorted runs, so it merges rather than sorts them.
func medianAndMAD(sorted []float64) (median, mad float64) {
	n := len(sorted)
	median = (sorted[(n-1)/2] + sorted[n/2]) / 2
	left, right, previous := n/2-1, n/2, 0.0
	for range n/2 + 1 {
		previous = mad
		if right == n || left >= 0 && median-sorted[left] <= sorted[right]-median {
			mad = median - sorted[left]
			left--
		} else {
			mad = sorted[right] - median
			right++
		}
	}
	if n%2 == 0 {
		mad = (mad + previous) / 2
	}
	return median, mad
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
