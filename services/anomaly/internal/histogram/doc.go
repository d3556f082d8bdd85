// Package histogram subtracts, merges and computes quantiles of OTLP histograms. Values are
// immutable.
//
// The bucket layout of a metric can change over time, so operands are first reduced to a common
// layout: the lower scale and wider zero bucket for exponential histograms, and the shared bounds
// for explicit ones. Counts remain exact.
//
// A normalized Distribution has at most MaxBuckets on each side of zero, and its buckets, if any,
// sum to Count.
//
// As in Prometheus, a decrease in the count or in any bucket is a reset. Unlike in Prometheus, so
// is a decrease in the sum without negative observations.
package histogram

import "math"

// MaxBuckets limits the buckets per side. It matches the OpenTelemetry SDK default.
const MaxBuckets = 160

func saturatingAdd(a, b uint64) uint64 {
	if a > math.MaxUint64-b {
		return math.MaxUint64
	}
	return a + b
}

func total(counts []uint64) (sum uint64) {
	for _, n := range counts {
		sum = saturatingAdd(sum, n)
	}
	return sum
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }
