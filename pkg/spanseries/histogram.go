package spanseries

import (
	"maps"
	"math"
	"slices"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// Histogram is the sum of increments of duration histograms. The zero value is empty. It is not
// safe for concurrent modification.
type Histogram struct {
	// Count is the number of observations and Sum their total in seconds.
	Count, Sum float64
	buckets    map[int32]float64
}

// addBuckets adds the buckets of d, which is nil for a counter.
func (h *Histogram) addBuckets(d *anomalyv1.Distribution) {
	if d == nil {
		return
	}
	if h.buckets == nil {
		h.buckets = make(map[int32]float64, len(d.GetBucketIndexes()))
	}

	h.buckets[zeroBucket] += d.GetZeroCount()
	for i, index := range d.GetBucketIndexes() {
		h.buckets[index] += d.GetBucketCounts()[i]
	}
}

// zeroBucket is the index of observations equal to zero. Both of its bounds underflow to zero.
const zeroBucket = math.MinInt32

// Quantile returns the q-quantile in seconds, for q from 0 to 1, or false if h is empty. Like
// PromQL's histogram_quantile, it interpolates exponentially within a bucket and counts ranks from
// the top if q >= 0.5, which determines the result for a rank between two buckets.
func (h *Histogram) Quantile(q float64) (seconds float64, ok bool) {
	indexes, rank := slices.Sorted(maps.Keys(h.buckets)), q*h.Count
	fromTop := q >= 0.5
	if fromTop {
		slices.Reverse(indexes)

		rank = (1 - q) * h.Count
	}
	var seen, position float64
	for _, index := range indexes {
		count := h.buckets[index]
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
