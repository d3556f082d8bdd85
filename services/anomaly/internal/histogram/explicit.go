package histogram

import (
	"math"
	"slices"
)

// Explicit holds buckets with ascending bounds. Counts[i] covers (Bounds[i-1], Bounds[i]], and one
// extra count covers values above the last bound. The zero value has no buckets.
type Explicit struct {
	Bounds []float64
	Counts []uint64
}

func (e Explicit) empty() bool { return len(e.Counts) == 0 }

func (e Explicit) valid() bool {
	if len(e.Counts) != len(e.Bounds)+1 {
		return false
	}
	for i, bound := range e.Bounds {
		if math.IsNaN(bound) || i > 0 && bound <= e.Bounds[i-1] {
			return false
		}
	}
	return true
}

// limit removes infinite bounds and evenly thins the rest to at most MaxBuckets.
func (e Explicit) limit() Explicit {
	if e.empty() {
		return e
	}
	step := (len(e.Counts) + MaxBuckets - 1) / MaxBuckets
	kept := make([]float64, 0, min(len(e.Bounds), MaxBuckets))
	for i, bound := range e.Bounds {
		if finite(bound) && (i+1)%step == 0 {
			kept = append(kept, bound)
		}
	}
	return e.rebucket(kept)
}

// rebucket returns e with the given subset of its bounds.
func (e Explicit) rebucket(bounds []float64) Explicit {
	if len(bounds) == len(e.Bounds) {
		return e
	}
	counts := make([]uint64, len(bounds)+1)
	j := 0
	for i, n := range e.Counts {
		for j < len(bounds) && (i == len(e.Bounds) || bounds[j] < e.Bounds[i]) {
			j++
		}
		counts[j] = saturatingAdd(counts[j], n)
	}
	return Explicit{bounds, counts}
}

// align reduces e and f to their shared bounds.
func (e Explicit) align(f Explicit) (Explicit, Explicit) {
	if slices.Equal(e.Bounds, f.Bounds) {
		return e, f
	}
	var common []float64
	for _, bound := range e.Bounds {
		if _, has := slices.BinarySearch(f.Bounds, bound); has {
			common = append(common, bound)
		}
	}
	return e.rebucket(common), f.rebucket(common)
}

// since subtracts before, or returns false if a bucket decreased. The result is empty if either
// operand is.
func (e Explicit) since(before Explicit) (Explicit, bool) {
	if e.empty() || before.empty() {
		return Explicit{}, true
	}
	e, before = e.align(before)
	delta := make([]uint64, len(e.Counts))
	for i, n := range e.Counts {
		if n < before.Counts[i] {
			return Explicit{}, false
		}
		delta[i] = n - before.Counts[i]
	}
	return Explicit{e.Bounds, delta}, true
}

func (e Explicit) merge(other Explicit) Explicit {
	if e.empty() || other.empty() {
		return Explicit{}
	}
	e, other = e.align(other)
	merged := make([]uint64, len(e.Counts))
	for i, n := range e.Counts {
		merged[i] = saturatingAdd(n, other.Counts[i])
	}
	return Explicit{e.Bounds, merged}
}

// negative reports whether any observation may be negative. A first bucket with a positive upper
// bound is assumed to start at zero.
func (e Explicit) negative() bool {
	for i, n := range e.Counts {
		if n > 0 && (i == 0 && len(e.Bounds) > 0 && e.Bounds[0] <= 0 || i > 0 && e.Bounds[i-1] < 0) {
			return true
		}
	}
	return false
}

// quantile interpolates linearly. In an unbounded bucket it returns the finite bound.
func (e Explicit) quantile(q float64) (float64, bool) {
	all := float64(total(e.Counts))
	if all == 0 || len(e.Bounds) == 0 {
		return 0, false
	}
	below := 0.0
	for i, bound := range e.Bounds {
		n := float64(e.Counts[i])
		if n == 0 || below+n < q*all {
			below += n
			continue
		}
		low := 0.0
		switch {
		case i > 0:
			low = e.Bounds[i-1]
		case bound <= 0:
			return bound, true
		}
		part := max(0, q*all-below) / n
		return low*(1-part) + bound*part, true
	}
	return e.Bounds[len(e.Bounds)-1], true
}
