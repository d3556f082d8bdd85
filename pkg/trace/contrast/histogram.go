package contrast

import (
	"math/bits"
	"slices"
)

// histogram is a sparse two-sample histogram for rank tests. Buckets have a relative width of at
// most 1/32, and small integers are exact. The zero value is empty.
type histogram []bucket

// bucket holds sums of weights, squared weights and weighted values, by set.
type bucket struct {
	index                 uint16
	weight, square, value [2]float64
}

const subBucketBits = 5 // log2 of the buckets per power of two

func bucketOf(value uint64) uint16 {
	if value < 1<<subBucketBits {
		return uint16(value)
	}

	octave := bits.Len64(value) - 1 - subBucketBits
	return uint16(octave<<subBucketBits) + uint16(value>>octave)
}

func (h *histogram) add(set Set, value uint64, weight float64) {
	at := bucketOf(value)
	i, found := slices.BinarySearchFunc(*h, at, func(c bucket, at uint16) int { return int(c.index) - int(at) })
	if !found {
		*h = slices.Insert(*h, i, bucket{index: at})
	}

	(*h)[i].weight[set] += weight
	(*h)[i].square[set] += weight * weight
	(*h)[i].value[set] += weight * float64(value)
}

func (h histogram) size(set Set) (s size) {
	for i := range h {
		s.weight += h[i].weight[set]
		s.square += h[i].square[set]
	}
	return s
}

// median returns the mean of the bucket that contains the weighted median.
func (h histogram) median(set Set) float64 {
	below, half := 0.0, h.size(set).weight/2
	for i := range h {
		below += h[i].weight[set]
		if below >= half && h[i].weight[set] > 0 {
			return h[i].value[set] / h[i].weight[set]
		}
	}
	return 0
}

// above returns the probability that a value from set exceeds one from the other set, counting ties
// as half, and the effective sample size of set.
func (h histogram) above(set Set) (share, n float64) {
	own, other := h.size(set), h.size(1-set)
	over := make([]float64, len(h)) // fraction of the other set below each bucket
	below := 0.0
	for i := range h {
		w := h[i].weight[1-set]
		over[i] = (below + w/2) / other.weight
		below += w
		share += over[i] * h[i].weight[set] / own.weight
	}

	spread, weighted := 0.0, 0.0
	for i := range h {
		r := (over[i] - share) * (over[i] - share)
		spread += r * h[i].weight[set]
		weighted += r * h[i].square[set]
	}
	return share, own.effective(spread, weighted)
}

// effective returns the effective sample size for a mean. spread and weighted are the sums of
// squared deviations multiplied by the weight and by the squared weight.
func (s size) effective(spread, weighted float64) float64 {
	n := s.weight * s.weight / s.square
	if weighted > 0 {
		n = min(n, s.weight*spread/weighted)
	}
	return n
}
