package pointdb

import (
	"bytes"
	"slices"
)

// extent caches the times of the first and last point of a series of increments. With it, listing the series of
// a range reads no rows of the series that lie entirely inside or outside of that range. Readers fill it, and
// writes and deletions clear it. Zero means unknown.
type extent struct{ first, last int64 }

// addWrite clears the times that a write of windows from a time on may change.
func (e *extent) addWrite(earliest int64) {
	e.last = 0
	if earliest <= e.first {
		e.first = 0
	}
}

// excludes reports whether (from, to] is known to have no points.
func (e *extent) excludes(from, to int64) bool {
	return to < e.first || e.last != 0 && from >= e.last
}

// First returns the time of the first point in (from, to] of a series of increments.
func (r *Reader) First(s Series, from, to int64) (at int64, ok bool) {
	current, cached := r.stateOf(s.entry)

	first := cached.first
	if first == 0 {
		first, ok = r.searchFirst(s, -1, MaxTime)
		if !ok {
			return 0, false
		}

		r.remember(s, current.partitions, &s.entry.extent.first, first)
	}

	if first > from {
		return first, first <= to
	}
	return r.searchFirst(s, from, to)
}

// Last returns the time of the last point in (from, to] of a series of increments.
func (r *Reader) Last(s Series, from, to int64) (at int64, ok bool) {
	current, cached := r.stateOf(s.entry)

	last := cached.last
	if last == 0 {
		last, ok = r.searchLast(s, -1, r.newestWindow(&current)-1, MaxTime)
		if !ok {
			return 0, false
		}

		r.remember(s, current.partitions, &s.entry.extent.last, last)
	}

	if last <= to {
		return last, last > from
	}

	// A rollup has the time of its last point, and shares its block with more series than a row does.
	if to%levelLength(1) == 0 {
		return r.searchLast(s, from, to, to)
	}
	return r.searchLast(s, from, to-minute, to)
}

func (r *Reader) searchFirst(s Series, from, to int64) (at int64, ok bool) {
	r.read(s, from, to, 1, readWithoutBuckets, func(p Point) bool {
		at, ok = p.Time, true
		return false
	})
	return at, ok
}

// searchLast searches (likelyAfter, to] first, and then the rest of (from, to].
func (r *Reader) searchLast(s Series, from, likelyAfter, to int64) (at int64, ok bool) {
	visit := func(p Point) bool {
		at, ok = p.Time, true
		return true
	}

	r.read(s, max(from, likelyAfter), to, 1, readWithoutBuckets, visit)

	if !ok && from < likelyAfter {
		r.read(s, from, likelyAfter, 0, readWithoutBuckets, visit)
	}
	return at, ok
}

// newestWindow estimates the time of the newest window of a series, which may have been retracted.
func (r *Reader) newestWindow(s *state) int64 {
	switch {
	case len(s.pending.chunk) > 0:
		return s.pending.last
	case s.newest != notLoaded:
		return s.newest
	case len(s.partitions) == 0:
		return 0
	}

	p := s.partitions[len(s.partitions)-1]
	prefix := r.table.seriesKey(p, 0, s.id)

	if r.it.SeekLT(append(prefix, 0xff)) && bytes.HasPrefix(r.it.Key(), prefix) {
		return p.rowTime(r.it.Key()[len(prefix):])
	}
	return p.end() // the search that follows reports any error
}

// remember sets a field of the extent of s, unless the series has changed since the snapshot of r. partitions are
// the partitions of s before the search.
func (r *Reader) remember(s Series, partitions []partition, field *int64, at int64) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()

	_, wasWritten := r.saved[s.entry]
	if !wasWritten && r.err == nil && slices.Equal(partitions, s.entry.partitions) {
		*field = at
	}
}
