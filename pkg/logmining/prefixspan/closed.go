package prefixspan

import "slices"

func endOfSequence(s suffix) int   { return len(s.items) }
func endOfFirstMatch(s suffix) int { return s.offset }

// canInsert reports whether one item can be inserted before an item of prefix so that every
// sequence of db still matches before end. With endOfSequence, this is BIDE's backward extension
// check: prefix is not closed. With endOfFirstMatch, it is BackScan: no extension is closed either.
func (m *miner[T]) canInsert(prefix []int, db projection, end func(suffix) int) bool {
	type insertion struct{ position, item int }
	var candidates []insertion
	periods := make([][]int, len(prefix))
	for i, s := range db {
		findPeriods(periods, prefix, s.items[:end(s)])
		if i == 0 {
			for position, period := range periods {
				for _, item := range period {
					candidates = append(candidates, insertion{position, item})
				}
			}
		}

		m.work += 2 * (end(s) + len(candidates))

		remaining := candidates[:0]
		for _, c := range candidates {
			if slices.Contains(periods[c.position], c.item) {
				remaining = append(remaining, c)
			}
		}

		candidates = remaining
		if len(candidates) == 0 {
			break
		}
	}

	return len(candidates) > 0
}

// findPeriods sets periods[i] to the items between the first match of prefix[:i] and the last
// match of prefix[i:]. items must contain prefix.
func findPeriods(periods [][]int, prefix, items []int) {
	for i, end := len(prefix)-1, len(items)-1; i >= 0; end-- {
		if items[end] == prefix[i] {
			periods[i] = items[:end]
			i--
		}
	}

	start := 0
	for i, item := range prefix {
		periods[i] = periods[i][start:]
		start += slices.Index(items[start:], item) + 1
	}
}
