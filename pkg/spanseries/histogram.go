package spanseries

import (
	"cmp"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// Histogram is the sum of increments of duration histograms. The zero value is empty. It is not
// safe for concurrent modification.
type Histogram struct {
	// Count is the number of observations and Sum their total in seconds.
	Count, Sum float64
	buckets    []bucket // by index
}

type bucket struct {
	index int32
	count float64
}

// addBuckets adds the buckets of d, which is nil for a counter.
func (h *Histogram) addBuckets(d *anomalyv1.Distribution) {
	h.reserve(len(d.GetBucketIndexes()))
	h.addBucket(zeroBucket, d.GetZeroCount())

	for i, index := range d.GetBucketIndexes() {
		h.addBucket(index, d.GetBucketCounts()[i])
	}
}

// AddNativeBuckets adds the buckets of a native histogram with Schema, but not its count and sum.
func (h *Histogram) AddNativeBuckets(native *histogram.FloatHistogram) {
	h.reserve(len(native.PositiveBuckets))
	h.addBucket(zeroBucket, native.ZeroCount)

	var index int32
	counts := native.PositiveBuckets
	for _, span := range native.PositiveSpans {
		index += span.Offset
		for _, count := range counts[:span.Length] {
			h.addBucket(index, count)
			index++
		}

		counts = counts[span.Length:]
	}
}

// reserve makes room for at least n buckets in total.
func (h *Histogram) reserve(n int) { h.buckets = slices.Grow(h.buckets, max(0, n-len(h.buckets))) }

func (h *Histogram) addBucket(index int32, count float64) {
	if count == 0 {
		return
	}

	i, found := slices.BinarySearchFunc(h.buckets, index, func(b bucket, index int32) int { return cmp.Compare(b.index, index) })
	if found {
		h.buckets[i].count += count
	} else {
		h.buckets = slices.Insert(h.buckets, i, bucket{index, count})
	}
}

// zeroBucket is the index of observations equal to zero. Both of its bounds underflow to zero.
const zeroBucket = math.MinInt32

// Quantile returns the q-quantile in seconds, for q from 0 to 1, or false if h is empty. Like
// PromQL's histogram_quantile, it interpolates exponentially within a bucket and counts ranks from
// the top if q >= 0.5, which determines the result for a rank between two buckets.
func (h *Histogram) Quantile(q float64) (seconds float64, ok bool) {
	rank := q * h.Count
	fromTop := q >= 0.5
	if fromTop {
		rank = (1 - q) * h.Count
	}
	var seen, position float64
	for i := range h.buckets {
		if fromTop {
			i = len(h.buckets) - 1 - i
		}

		index, count := h.buckets[i].index, h.buckets[i].count
		if count <= 0 {
			continue
		}

		fraction := min(1, (rank-seen)/count)
		if fromTop {
			fraction = 1 - fraction
		}

		position = float64(index) - 1 + fraction
		if seen += count; seen >= rank {
			break
		}
	}
	if seen == 0 {
		return 0, false
	}
	return math.Exp2(position / (1 << Schema)), true
}
