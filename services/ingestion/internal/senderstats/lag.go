package senderstats

import (
	"math"
	"math/bits"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// The histogram is log-linear, with eight buckets per power of two.
const (
	subBucketBits = 3
	minExponent   = 17 // buckets start at 2^17 ns
	octaves       = 28
	buckets       = octaves<<subBucketBits + 1 // includes an overflow bucket
	minLag,
	maxLag = 1 << minExponent, 1 << (minExponent + octaves)
)

// histogram counts items by lag. Counts saturate.
type histogram [buckets]uint32

// bucket returns the index for a lag in nanoseconds.
func bucket(lag uint64) int {
	switch {
	case lag < minLag:
		return 0
	case lag >= maxLag:
		return buckets - 1
	}

	octave := bits.Len64(lag) - 1
	return (octave-minExponent)<<subBucketBits + int(lag>>(octave-subBucketBits)&(1<<subBucketBits-1))
}

// midpoint returns the center of a bucket, or the lower bound of the overflow bucket.
func midpoint(i int) time.Duration {
	if i == buckets-1 {
		return maxLag
	}

	width := uint64(1) << (minExponent + i>>subBucketBits - subBucketBits)
	low := uint64(1<<subBucketBits+i&(1<<subBucketBits-1)) * width
	return time.Duration(low + width/2)
}

func (h *histogram) add(i int, n uint64) {
	h[i] = uint32(min(uint64(h[i])+n, math.MaxUint32))
}

func (h *histogram) merge(g *histogram) {
	for i, n := range g {
		if n > 0 {
			h.add(i, uint64(n))
		}
	}
}

func (h *histogram) items() (n uint64) {
	for _, c := range h {
		n += uint64(c)
	}
	return n
}

// quantile returns the q-quantile for q in (0, 1], or false if h is empty.
func (h *histogram) quantile(q float64) (time.Duration, bool) {
	items := h.items()
	rank := uint64(math.Ceil(q * float64(items)))
	for i, n := range h {
		if n > 0 && uint64(n) >= rank {
			return midpoint(i), true
		}

		rank -= min(rank, uint64(n))
	}
	return 0, false
}

// proto returns nil if h is empty.
func (h *histogram) proto() *ingestionv1.Lag {
	p50, known := h.quantile(0.5)
	if !known {
		return nil
	}

	p99, _ := h.quantile(0.99)
	return &ingestionv1.Lag{P50: durationpb.New(p50), P99: durationpb.New(p99), Items: h.items()}
}

// window holds the histograms of the current and previous minutes.
type window struct {
	minutes    [2]int64 // Unix minute of each histogram
	histograms [2]histogram
}

// at returns the histogram for the current minute.
func (w *window) at(now time.Time) *histogram {
	minute := now.Unix() / 60
	i := minute & 1
	if w.minutes[i] != minute {
		w.minutes[i] = minute
		w.histograms[i] = histogram{}
	}
	return &w.histograms[i]
}

// mergeInto adds the unexpired histograms to h.
func (w *window) mergeInto(h *histogram, now time.Time) {
	minute := now.Unix() / 60
	for i, m := range w.minutes {
		if m == minute || m == minute-1 {
			h.merge(&w.histograms[i])
		}
	}
}
