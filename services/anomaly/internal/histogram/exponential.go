package histogram

import (
	"math"
	"slices"
)

// Exponential holds base-2 exponential buckets. With base = 2^(2^-Scale), index i covers magnitudes
// in (base^i, base^(i+1)], and Zero counts those up to ZeroThreshold. The zero value has no
// buckets.
type Exponential struct {
	Scale         int
	Zero          uint64
	ZeroThreshold float64
	Positive      Side
	Negative      Side
}

// Side holds the buckets of one sign; Counts[0] is for index Offset.
type Side struct {
	Offset int
	Counts []uint64
}

func (e Exponential) empty() bool {
	return e.Zero == 0 && len(e.Positive.Counts) == 0 && len(e.Negative.Counts) == 0
}

func (e Exponential) total() uint64 {
	return saturatingAdd(e.Zero, saturatingAdd(total(e.Positive.Counts), total(e.Negative.Counts)))
}

func (e Exponential) negative() bool { return total(e.Negative.Counts) > 0 }

// limit downscales e to at most MaxBuckets per side. It copies the counts to avoid retaining a
// larger array.
func (e Exponential) limit() Exponential {
	if !(e.ZeroThreshold >= 0) || !finite(e.ZeroThreshold) {
		e.ZeroThreshold = 0
	}
	e.Positive, e.Negative = e.Positive.trim(), e.Negative.trim()
	e = e.downscale(e.Scale - scaleReduction(e.Positive.ends(), e.Negative.ends()))
	e.Positive.Counts, e.Negative.Counts = slices.Clone(e.Positive.Counts), slices.Clone(e.Negative.Counts)
	return e
}

// scaleReduction returns the decrease in scale needed to fit each index range into MaxBuckets.
func scaleReduction(ranges ...[2]int) (by int) {
	for _, r := range ranges {
		for r[1]>>by-r[0]>>by >= MaxBuckets {
			by++
		}
	}
	return by
}

// downscale returns e at the given scale, which must not exceed e.Scale.
func (e Exponential) downscale(scale int) Exponential {
	by := e.Scale - scale
	e.Scale, e.Positive, e.Negative = scale, e.Positive.downscale(by), e.Negative.downscale(by)
	return e
}

// align converts e and f to a common scale and zero threshold. Absorbing a bucket that straddles
// the threshold raises it, so this may take several rounds.
func (e Exponential) align(f Exponential) (Exponential, Exponential) {
	scale := min(e.Scale, f.Scale)
	e, f = e.downscale(scale), f.downscale(scale)
	for e.ZeroThreshold != f.ZeroThreshold {
		wide := max(e.ZeroThreshold, f.ZeroThreshold)
		e, f = e.widen(wide), f.widen(wide)
	}
	return e, f
}

// widen moves every bucket that starts below threshold into the zero bucket.
func (e Exponential) widen(threshold float64) Exponential {
	if threshold == e.ZeroThreshold {
		return e
	}
	e.ZeroThreshold = threshold
	for _, side := range []*Side{&e.Positive, &e.Negative} {
		n := 0
		for ; n < len(side.Counts) && bound(e.Scale, float64(side.Offset+n)) < threshold; n++ {
			if side.Counts[n] > 0 {
				e.Zero = saturatingAdd(e.Zero, side.Counts[n])
				e.ZeroThreshold = max(e.ZeroThreshold, bound(e.Scale, float64(side.Offset+n+1)))
			}
		}
		*side = Side{side.Offset + n, side.Counts[n:]}.trim()
	}
	return e
}

func (e Exponential) since(before Exponential) (Exponential, bool) {
	switch {
	case before.empty():
		return e, true
	case e.empty(): // buckets are unknown
		return Exponential{}, true
	}
	e, before = e.align(before)
	positive, ok := e.Positive.since(before.Positive)
	negative, negativeOK := e.Negative.since(before.Negative)
	if !ok || !negativeOK || e.Zero < before.Zero {
		return Exponential{}, false
	}
	e.Zero -= before.Zero
	e.Positive, e.Negative = positive, negative
	return e, true
}

func (e Exponential) merge(other Exponential) Exponential {
	switch {
	case other.empty():
		return e
	case e.empty():
		return other
	}
	e, other = e.align(other)
	// The union of two short ranges can be long, so downscale before allocating it.
	scale := e.Scale - scaleReduction(e.Positive.hull(other.Positive), e.Negative.hull(other.Negative))
	e, other = e.downscale(scale), other.downscale(scale)
	e.Zero = saturatingAdd(e.Zero, other.Zero)
	e.Positive, e.Negative = e.Positive.merge(other.Positive), e.Negative.merge(other.Negative)
	return e
}

// quantile interpolates geometrically within a bucket. Values in the zero bucket count as 0.
func (e Exponential) quantile(q float64) (float64, bool) {
	all := float64(e.total())
	if all == 0 {
		return 0, false
	}
	left := q * all
	for i := len(e.Negative.Counts) - 1; i >= 0; i-- {
		n := float64(e.Negative.Counts[i])
		if n > 0 && left <= n {
			return -e.value(float64(e.Negative.Offset+i+1) - left/n), true
		}
		left -= n
	}
	if left <= float64(e.Zero) {
		return 0, true
	}
	left -= float64(e.Zero)
	for i, count := range e.Positive.Counts {
		n := float64(count)
		if n > 0 && left <= n {
			return e.value(float64(e.Positive.Offset+i) + left/n), true
		}
		left -= n
	}
	if len(e.Positive.Counts) == 0 {
		return 0, true
	}
	return e.value(float64(e.Positive.ends()[1] + 1)), true // reached only through rounding error
}

// value returns the magnitude at a fractional index, capped at math.MaxFloat64.
func (e Exponential) value(index float64) float64 { return min(bound(e.Scale, index), math.MaxFloat64) }

// bound returns the lower bound of a bucket.
func bound(scale int, index float64) float64 { return math.Exp2(math.Ldexp(index, -scale)) }

// trim removes leading and trailing empty buckets.
func (s Side) trim() Side {
	from, to := 0, len(s.Counts)
	for from < to && s.Counts[from] == 0 {
		from++
	}
	for to > from && s.Counts[to-1] == 0 {
		to--
	}
	if from == to {
		return Side{}
	}
	return Side{s.Offset + from, s.Counts[from:to]}
}

// ends returns the first and last index.
func (s Side) ends() [2]int { return [2]int{s.Offset, s.Offset + max(0, len(s.Counts)-1)} }

// hull returns the index range that covers s and t.
func (s Side) hull(t Side) [2]int {
	a, b := s.ends(), t.ends()
	switch {
	case len(s.Counts) == 0:
		return b
	case len(t.Counts) == 0:
		return a
	}
	return [2]int{min(a[0], b[0]), max(a[1], b[1])}
}

// downscale merges each 2^by adjacent buckets.
func (s Side) downscale(by int) Side {
	if by == 0 || len(s.Counts) == 0 {
		return s
	}
	ends := s.ends()
	out := Side{ends[0] >> by, make([]uint64, ends[1]>>by-ends[0]>>by+1)}
	for i, n := range s.Counts {
		at := (s.Offset+i)>>by - out.Offset
		out.Counts[at] = saturatingAdd(out.Counts[at], n)
	}
	return out
}

// since subtracts before, or returns false if a bucket decreased.
func (s Side) since(before Side) (Side, bool) {
	before = before.trim()
	if len(before.Counts) == 0 {
		return s, true
	}
	shift := before.Offset - s.Offset
	if shift < 0 || shift+len(before.Counts) > len(s.Counts) {
		return Side{}, false
	}
	delta := Side{s.Offset, append([]uint64(nil), s.Counts...)}
	for i, n := range before.Counts {
		if delta.Counts[shift+i] < n {
			return Side{}, false
		}
		delta.Counts[shift+i] -= n
	}
	return delta.trim(), true
}

func (s Side) merge(other Side) Side {
	switch {
	case len(s.Counts) == 0:
		return other
	case len(other.Counts) == 0:
		return s
	}
	hull := s.hull(other)
	merged := Side{hull[0], make([]uint64, hull[1]-hull[0]+1)}
	for _, part := range []Side{s, other} {
		for i, n := range part.Counts {
			at := part.Offset - merged.Offset + i
			merged.Counts[at] = saturatingAdd(merged.Counts[at], n)
		}
	}
	return merged
}
