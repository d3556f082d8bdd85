package call

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Example returns the harmed call with the most telling error, or nil. That is the most specific one among those that
// are not rare, then the most frequent one, and then that of the longest stored call of the worst operation.
func (c *Comparison) Example() *Row {
	const minShare = 0.1

	harmed := c.Harmed()
	if len(harmed) == 0 {
		return nil
	}

	counts := map[string]int{}
	for _, r := range harmed {
		counts[r.Error]++
	}

	// Messages with an ID differ from call to call, so their share is counted by specificity.
	specificity, shares := map[string]int{}, map[int]float64{}

	for text, count := range counts {
		specificity[text] = symptom.Specificity(text)
		shares[specificity[text]] += float64(count)
	}

	for text, level := range specificity {
		if shares[level] < minShare*float64(len(harmed)) {
			specificity[text] = 0
		}
	}

	// A slow call of another operation would not show the fault.
	worst := c.WorstOperation()
	isTypical := func(r *Row) bool { return worst == nil || r.Operation == worst.Name }

	return slices.MaxFunc(harmed, func(a, b *Row) int {
		return cmp.Or(
			cmp.Compare(specificity[a.Error], specificity[b.Error]), cmp.Compare(counts[a.Error], counts[b.Error]),
			compareBools(isTypical(a), isTypical(b)), compareBools(!a.Trace.Dropped, !b.Trace.Dropped), cmp.Compare(a.Charged, b.Charged),
		)
	})
}

// compareBools orders false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}
