package report

import (
	"math"
	"slices"
	"time"
)

// Summary describes a latency distribution.
type Summary struct {
	P50, P99, Max time.Duration
}

// Summarize sorts latencies in place and returns their summary, which is zero if there are none.
func Summarize(latencies []time.Duration) Summary {
	slices.Sort(latencies)
	return Summary{Quantile(latencies, 0.5), Quantile(latencies, 0.99), Quantile(latencies, 1)}
}

// Quantile returns the nearest-rank q-quantile of sorted, or 0 if it is empty.
func Quantile(sorted []time.Duration, q float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}

	rank := int(math.Ceil(q * float64(len(sorted))))
	return sorted[max(rank, 1)-1]
}
