// Package exphist implements a base-2 exponential histogram of durations.
//
// The buckets are those of OTLP exponential histograms and Prometheus native histograms: at scale
// s, bucket i covers (2^(i/2^s), 2^((i+1)/2^s)] seconds. The relative error of a quantile is at most
// 1.1% at scale 5 and doubles with each lower scale. All functions take and return nanoseconds.
package exphist

import "math"

// MaxScale is the highest supported scale.
const MaxScale = 5

const (
	mantissaBits = 52
	mantissaMask = 1<<mantissaBits - 1
	// cellBits makes a linear cell narrower than any bucket, so it contains at most one boundary.
	cellBits = MaxScale + 1
)

// cell holds the lowest bucket that overlaps a range of mantissas, and that bucket's upper bound.
type cell struct {
	index int
	upper uint64
}

// cells replaces the logarithm in Index with a lookup by the leading mantissa bits.
var cells = func() (table [1 << cellBits]cell) {
	for i := range table {
		next := math.Ceil(math.Log2(1+float64(i)/(1<<cellBits)) * (1 << MaxScale))
		table[i] = cell{int(next) - 1, math.Float64bits(math.Exp2(next/(1<<MaxScale))) - math.Float64bits(1)}
	}
	return table
}()

// Index returns the bucket of a positive duration at the given scale.
func Index(ns uint64, scale int) int {
	bits := math.Float64bits(float64(ns) / 1e9)
	exponent, mantissa := int(bits>>mantissaBits)-1023, bits&mantissaMask
	c := cells[mantissa>>(mantissaBits-cellBits)]
	above := int((c.upper - mantissa) >> 63) // 1 if mantissa > upper, without a branch
	return (exponent<<MaxScale + c.index + above) >> uint(MaxScale-scale)
}

// Histogram holds counts or weights for the buckets between its smallest and largest duration.
// Set Scale before adding to it. It is not safe for concurrent use.
type Histogram[C uint32 | uint64 | float64] struct {
	Scale   int
	First   int // index of Buckets[0]
	Buckets []C
	Zero    C // durations of exactly 0
}

// Add records a duration with count n.
func (h *Histogram[C]) Add(ns uint64, n C) {
	if ns == 0 {
		h.Zero += n
		return
	}

	i := Index(ns, h.Scale)
	if j := uint(i - h.First); j < uint(len(h.Buckets)) {
		h.Buckets[j] += n
		return
	}
	h.AddBucket(i, n)
}

// AddBucket adds n to bucket i, extending Buckets as necessary.
func (h *Histogram[C]) AddBucket(i int, n C) {
	if len(h.Buckets) == 0 {
		h.First = i
	}
	if shift := h.First - i; shift > 0 {
		h.Buckets = append(h.Buckets, make([]C, shift)...)
		copy(h.Buckets[shift:], h.Buckets)
		clear(h.Buckets[:shift])
		h.First = i
	} else if extra := i - h.First + 1 - len(h.Buckets); extra > 0 {
		h.Buckets = append(h.Buckets, make([]C, extra)...)
	}

	h.Buckets[i-h.First] += n
}

// Merge adds the counts of o. If both have buckets, the result has the lower of their scales.
func (h *Histogram[C]) Merge(o *Histogram[C]) {
	h.Zero += o.Zero
	if len(o.Buckets) == 0 {
		return
	}
	if len(h.Buckets) == 0 {
		h.Scale = o.Scale
	}

	for h.Scale > o.Scale {
		h.Downscale()
	}

	for i, n := range o.Buckets {
		h.AddBucket((o.First+i)>>(o.Scale-h.Scale), n)
	}
}

// Downscale lowers the scale by one, merging adjacent buckets in pairs.
func (h *Histogram[C]) Downscale() {
	first, buckets := h.First, h.Buckets
	h.Scale, h.Buckets = h.Scale-1, make([]C, 0, len(buckets)/2+1)
	for i, n := range buckets {
		h.AddBucket((first+i)>>1, n)
	}
}

// AtRank estimates the shortest duration at which the cumulative count reaches rank. It returns
// the longest duration if rank exceeds the total count, and 0 if h is empty.
func (h *Histogram[C]) AtRank(rank float64) float64 {
	rank -= float64(h.Zero)
	inZeroBucket := rank <= 0 && h.Zero > 0
	if len(h.Buckets) == 0 || inZeroBucket {
		return 0
	}

	i := len(h.Buckets) - 1
	for at, n := range h.Buckets {
		rank -= float64(n)
		if rank <= 0 && n > 0 {
			i = at
			break
		}
	}

	// The harmonic mean of the bounds minimizes the worst-case relative error.
	width := math.Ldexp(1, -h.Scale)
	return 2e9 * math.Exp2(float64(h.First+i+1)*width) / (1 + math.Exp2(width))
}
