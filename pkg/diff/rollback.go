package diff

import (
	"fmt"
	"maps"
	"slices"
)

// minReplacedWindows is the number of windows in which only another version must have run. Versions that run side
// by side alternate more often.
const minReplacedWindows = 3

// reportRollbacks reports the versions that return in the period, after a newer version had replaced them.
func (c *comparison) reportRollbacks(a *activity) {
	versions := slices.Sorted(maps.Keys(a.versions))

	for _, version := range versions {
		windows := a.versionWindows[version]
		slices.Sort(windows)
		a.versionWindows[version] = slices.Compact(windows)
	}

	for _, old := range versions {
		for _, newer := range versions {
			window, hasReturned := a.returnOf(old, newer)
			if !hasReturned || !c.Period.Contains(window) {
				continue
			}

			rollback := eventRow(a.entity.Label, "Version", window)
			rollback.Before = newer
			rollback.Now = old

			c.addEvent(a, KindChange, rollback, weightChange, fmt.Sprintf("%s returns from version %s to %s", a.entity.Label, newer, old))
		}
	}
}

// returnOf returns the first window of an old version after its last pause during which a newer version has run.
// The newer version must have ended since.
func (a *activity) returnOf(old, newer string) (window int64, ok bool) {
	outer, inner := a.versions[old], a.versions[newer]
	if inner.Start <= outer.Start || inner.End >= outer.End {
		return 0, false
	}

	windows, others := a.versionWindows[old], a.versionWindows[newer]

	for i := len(windows) - 1; i > 0; i-- {
		from, _ := slices.BinarySearch(others, windows[i-1]+1)
		to, _ := slices.BinarySearch(others, windows[i])

		if to-from >= minReplacedWindows {
			return windows[i], true
		}
	}

	return 0, false
}
