package fairshare

import "sort"

// Claim is the usage of a consumer whose usage can be reclaimed, except for the part Min.
type Claim struct {
	Used, Min int64
}

// Limit returns the usage that remains at a level.
func (c Claim) Limit(level int64) int64 { return min(c.Used, max(level, c.Min)) }

// Level returns the max-min fair level: the highest one, from 0 to capacity, at which the sum of the
// claims' limits fits in capacity. It returns 0 if even their minimums do not fit.
func Level(capacity int64, claims []Claim) int64 {
	exceedsCapacity := func(level int64) bool {
		var total int64
		for _, c := range claims {
			total += c.Limit(level)
		}
		return total > capacity
	}

	return int64(sort.Search(int(capacity), func(level int) bool { return exceedsCapacity(int64(level) + 1) }))
}
