package order

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// awaited reports whether span i joins its parent even if its corrected end is later. It compares
// uncorrected timestamps, so the clocks must be the same or, for a call, not known to differ.
func (o *Order) awaited(i int32) bool {
	t := o.tree
	p := o.tree.Parent[i]
	clock := o.clock(i)
	if p == tree.None || !t.EndsWithin(i, p) {
		return false
	}
	if t.Serves(i) {
		return clock.Ahead.Abs() <= clock.Uncertainty && t.Spans[i].Start+t.RoundingError(i) >= t.Spans[p].Start
	}
	return clock == Clock{}
}

// imprecise reports whether rounding or a late end explains why server span i must be shifted into
// its client span, so that the shift is no evidence of clock skew.
func (o *Order) imprecise(i int32, shift int64) bool {
	if shift > 0 {
		return uint64(shift) <= o.tree.RoundingError(i)
	}
	return o.awaited(i)
}

// trimOverlap ends span i at the start of a later sibling if rounding explains their overlap.
// Siblings that start within a millisecond of i may have been started together with it.
func (o *Order) trimOverlap(i int32, later []int32) {
	const resolution = int64(time.Millisecond)
	after := max(o.to[i]-resolution, o.from[i]+resolution)
	k, _ := slices.BinarySearchFunc(later, after+1, func(c int32, at int64) int { return cmp.Compare(o.early[c], at) })
	if k == len(later) || o.clock(i) != (Clock{}) || o.clock(later[k]) != (Clock{}) {
		return
	}
	if start := o.from[later[k]]; start < o.to[i] && o.tree.RoundingError(later[k]) > 0 {
		o.to[i], o.late[i] = start, start
	}
}
