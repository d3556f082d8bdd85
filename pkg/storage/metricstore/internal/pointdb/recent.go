package pointdb

import (
	"cmp"
	"slices"
)

// maxRecentRows covers the 30 s in which windows are usually revised and read by anomaly detection.
const maxRecentRows = 6

// recentRows is a write-through cache of the newest rows of a series of increments. It spares the
// writer and readers a search of Pebble's memtables and levels. The zero value covers no time.
type recentRows struct {
	since  int64       // the cache holds all rows from this time on, if it is positive
	rows   []recentRow // oldest first; replaced instead of modified
	commit uint64      // number of the last commit that changed the series
}

type recentRow struct {
	at      int64
	encoded []byte
}

// from returns the rows from a time on, or false if they are not all cached.
func (r recentRows) from(at int64) ([]recentRow, bool) {
	i, _ := slices.BinarySearchFunc(r.rows, at, func(row recentRow, at int64) int { return cmp.Compare(row.at, at) })
	return r.rows[i:], r.since > 0 && at >= r.since
}

// set copies a row into the cache, unless it precedes the covered time.
func (r *recentRows) set(at int64, encoded []byte) {
	later, ok := r.from(at)
	if !ok {
		return
	}

	earlier := r.rows[:len(r.rows)-len(later)]
	if len(later) > 0 && later[0].at == at {
		later = later[1:]
	}

	r.rows = slices.Concat(earlier, []recentRow{{at, slices.Clone(encoded)}}, later)
	if len(r.rows) > maxRecentRows {
		r.since = r.rows[0].at + 1
		r.rows = r.rows[1:]
	}
}
