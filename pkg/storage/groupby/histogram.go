package groupby

import "math/bits"

// histogram has the weights of numbers in buckets that are a 32nd of a power of two wide, as HdrHistogram does. Below 64 each
// number has its own. It holds only those between its first and its last.
type histogram struct {
	first   int
	weights []float64
}

// octave is how many buckets a power of two has.
const octave = 32

func bucket(n uint64) int {
	shift := max(bits.Len64(n)-6, 0)
	return shift*octave + int(n>>shift)
}

// middle gives the number that a bucket stands for: the one with the smallest largest relative error.
func middle(b int) float64 {
	if b < 2*octave {
		return float64(b)
	}
	width := float64(uint64(1) << (b/octave - 1))
	low := float64(b%octave+octave) * width
	return 2 * low * (low + width) / (2*low + width)
}

func (h *histogram) add(b int, weight float64) {
	if len(h.weights) == 0 {
		h.first = b
	}
	if b < h.first {
		h.weights = append(make([]float64, h.first-b, h.first-b+len(h.weights)), h.weights...)
		h.first = b
	}
	if more := b - h.first + 1 - len(h.weights); more > 0 {
		h.weights = append(h.weights, make([]float64, more)...)
	}
	h.weights[b-h.first] += weight
}

// quantile gives the number up to which there is so much weight.
func (h *histogram) quantile(weight float64) float64 {
	for i, w := range h.weights {
		if weight -= w; weight <= 0 && w > 0 {
			return middle(h.first + i)
		}
	}
	if len(h.weights) == 0 {
		return 0
	}
	return middle(h.first + len(h.weights) - 1)
}
