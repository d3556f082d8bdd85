// Package updates records which event-time ranges were written, in bounded space.
package updates

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
)

const (
	// maxEntries bounds a Log. The newer half is exact.
	maxEntries = 48
	// maxGap is the longest gap within one range of a write. It is the longest usual export interval.
	maxGap = 5 * time.Minute
)

// Range is the event-time range (Start, End] in Unix milliseconds.
type Range struct{ Start, End int64 }

// Windows is a set of windows, identified by eventtime.WindowEnd.
type Windows map[int64]bool

// Ranges returns sorted ranges that cover the windows.
func (w Windows) Ranges() (ranges []Range) {
	for _, end := range slices.Sorted(maps.Keys(w)) {
		start := end - eventtime.Step.Milliseconds()
		if last := len(ranges) - 1; last >= 0 && start-ranges[last].End <= maxGap.Milliseconds() {
			ranges[last].End = end
		} else {
			ranges = append(ranges, Range{start, end})
		}
	}
	return ranges
}

// Entry is a range with the revision of its last write.
type Entry struct {
	Range
	Revision uint64
}

// Log lists entries by ascending revision. Every write is covered by an entry with at least its
// revision: a full log merges old entries instead of dropping them.
type Log []Entry

// With returns a copy of l that includes a write. Revisions must not decrease.
func (l Log) With(revision uint64, ranges ...Range) Log {
	l = slices.Clone(l)
	for _, r := range ranges {
		l = slices.DeleteFunc(l, func(e Entry) bool { return r.Start <= e.Start && e.End <= r.End })
		if l = append(l, Entry{r, revision}); len(l) > maxEntries {
			l = l.mergeClosest()
		}
	}
	return l
}

// mergeClosest merges the two entries of the older half that have the smallest gap. Among
// those, it prefers short and old ones, so that a long history does not appear recently written.
func (l Log) mergeClosest() Log {
	gap := func(i, j int) int64 { return max(0, l[i].Start-l[j].End, l[j].Start-l[i].End) }
	cost := func(i, j int) float64 {
		return float64(l[i].End-l[i].Start) / float64(l[len(l)-1].Revision-l[j].Revision+1)
	}

	older, newer := 0, 1
	for j := range len(l) / 2 {
		for i := range j {
			order := cmp.Compare(gap(i, j), gap(older, newer))
			if order == 0 {
				order = cmp.Compare(cost(i, j), cost(older, newer))
			}
			if order < 0 {
				older, newer = i, j
			}
		}
	}

	l[newer].Range = Range{min(l[older].Start, l[newer].Start), max(l[older].End, l[newer].End)}
	return slices.Delete(l, older, older+1)
}
