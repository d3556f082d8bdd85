// Package limit reduces a batch of traces to a budget while keeping adjusted counts unbiased.
//
// Each trace has a randomness R, a base threshold that it has already passed, and a cost. A cut
// assigns it a threshold T in [base, 2^56), and it is kept if and only if R ≥ T. The cut removes
// the same fraction of the interval above every base, so heavily sampled traffic is not exempt.
//
// The adjusted count 2^56/(2^56 − T) is unbiased because T is substitutable (Ting, "Adaptive
// Threshold Sampling", 2017). Each trace has a τ, which depends on the other traces and all costs
// but not on its own R, such that:
//   - the trace is kept if and only if R ≥ τ;
//   - T = τ if it is kept, and T > R otherwise;
//   - τ < 2^56, so its probability is never zero.
//
// A sorted cut orders traces by the relative position of R above the base, highest first, and sets
// T just above the first trace that exceeds the budget. For a given trace, let τ lie just above the
// first other trace that would exceed the budget if the given trace were charged first. The trace
// is kept exactly when it precedes that one, and then T = τ. Otherwise T is above its own R. The
// first trace always fits, because no single cost exceeds the budget. A uniform cut derives T from
// the costs alone, so the properties hold trivially.
//
// The minimum of several substitutable thresholds is substitutable: a trace is kept if and only if
// R is at least the smallest τ, and then no threshold above R is the minimum. Policies with and
// without budgets can therefore be combined.
//
// When k of n traces are kept, the standard error of the count is n·√((1−k/n)/(k−1)) for a sorted
// cut and n·√((1−k/n)/k) for a uniform cut. The former is unbounded at k = 1, so small budgets use
// the uniform cut.
package limit

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/triflow/triflow/pkg/sampling/threshold"
)

// A sorted cut requires a budget of at least minSorted times the highest cost.
const minSorted = 16

// space is 2^56, the number of values of R.
const space = 1 << 56

// Item is a trace that competes for the budget.
type Item struct {
	// Randomness is R, at least Base.
	Randomness threshold.Randomness
	// Base is the threshold that applies regardless of the other traces.
	Base threshold.Threshold
	// Cost must be positive.
	Cost float64

	position uint64 // R rescaled from [Base, 2^56) to [0, 2^56)
}

// Cut is the fraction removed from the interval above each base, in units of 2^-56. The zero value
// removes nothing.
type Cut uint64

// Find returns the cut that fits items into the positive budget allowed. spent, at most allowed, is
// the actual cost of the kept items for a sorted cut and the expected cost for a uniform cut. Find
// may reorder items.
func Find(items []Item, allowed float64) (c Cut, spent float64) {
	total, maxCost := 0.0, 0.0
	for i := range items {
		total, maxCost = total+items[i].Cost, max(maxCost, items[i].Cost)
	}
	if total <= allowed {
		return 0, total
	}
	if maxCost*minSorted > allowed {
		t, err := threshold.FromProbability(max(allowed/total, threshold.MinProbability), threshold.Digits)
		if err != nil { // allowed was invalid
			return space - 1, 0
		}
		return Cut(t), allowed
	}

	for i := range items {
		items[i].position = position(items[i].Randomness, items[i].Base)
	}
	slices.SortFunc(items, func(a, b Item) int { return cmp.Compare(b.position, a.position) })

	for i := range items {
		if spent+items[i].Cost > allowed {
			return Cut(min(items[i].position+1, space-1)), spent
		}

		spent += items[i].Cost
	}
	return 0, spent // total exceeded allowed only through rounding
}

// position rescales r from [base, 2^56) to [0, 2^56).
func position(r threshold.Randomness, base threshold.Threshold) uint64 {
	hi, lo := bits.Mul64(uint64(r)-uint64(base), space)
	q, _ := bits.Div64(hi, lo, space-uint64(base))
	return q
}

// Threshold returns the threshold that results from applying c to base.
func (c Cut) Threshold(base threshold.Threshold) threshold.Threshold {
	hi, lo := bits.Mul64(uint64(c), space-uint64(base))
	up, carry := bits.Add64(lo, space-1, 0) // rounded up
	above := (hi+carry)<<8 | up>>56
	return threshold.Threshold(min(uint64(base)+above, space-1))
}
