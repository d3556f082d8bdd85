// Package limit cuts a batch of traces down to what a budget allows, so that what is kept still counts for all.
//
// Each trace comes with its randomness R, the threshold that it has passed already (its base), and what it costs. A cut
// gives each a threshold T between its base and never, and it is kept iff R ≥ T. The room above a base is cut by the same
// share for all, so that a kind of which much had been dropped before is not spared now.
//
// Counting 2^56/(2^56 − T) for each kept trace is unbiased because the threshold is substitutable (Ting, "Adaptive
// Threshold Sampling", 2017). For every trace there is a τ, which depends on the other traces and on all costs, and not on
// its own R, such that
//
//  1. the trace is kept iff R ≥ τ;
//  2. if it is kept, its T is τ; if not, its T is above its R;
//  3. τ < 2^56: no trace is dropped for certain.
//
// Proof for the sorted cut. Let traces be sorted by where they lie in the room above their base, highest first, and let it
// go on until the first whose cost does not fit beside all before it; T is just above that one. A trace is kept iff it comes
// before the first other one that does not fit beside it and all others before; that is τ, and if it is kept, that other is
// the first that does not fit. If it is not kept, the cut lies at it or above. And the first always fits, since no
// cost is above what is allowed. For the even cut T is the same function of the costs for every R.
//
// Of several cuts with these properties the smallest T has them again: a trace is kept iff R is at least the smallest τ,
// and if it is, those above its R are not the smallest. So policies with and without budgets go together.
//
// Variance. Of n traces of which k are kept, the count is off by n·√((1−k/n)/(k−1)) by a sorted cut, and by
// n·√((1−k/n)/k) by an even one. That is why few traces are not cut sorted: at k = 1 there would be no bound at all.
package limit

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/triflow/triflow/pkg/sampling/threshold"
)

// fewest is how many of the dearest traces must be allowed for a sorted cut.
const fewest = 16

// space is 2^56, the number of values of R.
const space = 1 << 56

// Item is a trace that wants a part of the budget.
type Item struct {
	// Randomness is R, at least Base.
	Randomness threshold.Randomness
	// Base is what the trace has passed, whatever the others are.
	Base threshold.Threshold
	// Cost is more than 0.
	Cost float64

	place uint64 // of R in the room above Base, 0 to 2^56 − 1
}

// Cut is the part of the room above each base that is cut away, in 2^-56. The zero value cuts nothing.
type Cut uint64

// Find gives the cut for items, which it sorts, and what will be spent: the costs of the kept if the cut is sorted, and
// what they are expected to be if it is even. It is at most allowed, which is more than 0.
func Find(items []Item, allowed float64) (c Cut, spent float64) {
	total, dearest := 0.0, 0.0
	for i := range items {
		total, dearest = total+items[i].Cost, max(dearest, items[i].Cost)
	}
	if total <= allowed {
		return 0, total
	}
	if dearest*fewest > allowed {
		t, err := threshold.FromProbability(max(allowed/total, threshold.MinProbability), threshold.Digits)
		if err != nil { // allowed was not more than 0
			return space - 1, 0
		}
		return Cut(t), allowed
	}
	for i := range items {
		items[i].place = place(items[i].Randomness, items[i].Base)
	}
	slices.SortFunc(items, func(a, b Item) int { return cmp.Compare(b.place, a.place) })
	for i := range items {
		if spent+items[i].Cost > allowed {
			return Cut(min(items[i].place+1, space-1)), spent
		}
		spent += items[i].Cost
	}
	return 0, spent // the sum was only rounded differently
}

// place scales the room above the base to the whole.
func place(r threshold.Randomness, base threshold.Threshold) uint64 {
	hi, lo := bits.Mul64(uint64(r)-uint64(base), space)
	q, _ := bits.Div64(hi, lo, space-uint64(base))
	return q
}

// Threshold gives the smallest T above the base whose place is not cut away.
func (c Cut) Threshold(base threshold.Threshold) threshold.Threshold {
	hi, lo := bits.Mul64(uint64(c), space-uint64(base))
	up, carry := bits.Add64(lo, space-1, 0) // rounded up
	above := (hi+carry)<<8 | up>>56
	return threshold.Threshold(min(uint64(base)+above, space-1))
}
