package pointdb

import (
	"bytes"
	"errors"
	"iter"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/prometheus/prometheus/model/histogram"
)

// Point is a stored point, or the sum of consecutive points at the time of the last one.
type Point struct {
	// Start is the start of a single delta if it is known, and otherwise equals Time.
	Start, Time int64
	Value
}

// Reader reads a snapshot of a table, for series that are selected after its creation. It is not safe
// for concurrent use. After an error, it returns no more points, and Close returns the error.
type Reader struct {
	table   *Table
	it      *pebble.Iterator
	commit  uint64 // number of the last commit in the snapshot, or 0 if it is unknown
	scratch histogram.FloatHistogram
	err     error
}

// NewReader returns a Reader, which the caller must close.
func (t *Table) NewReader() (*Reader, error) {
	commit := t.published.Load()
	it, err := t.db.NewIter(t.bounds())
	if err != nil {
		return nil, err
	}
	if t.begun.Load() != commit {
		commit = 0
	}
	return &Reader{table: t, it: it, commit: commit}, nil
}

// Close releases the snapshot.
func (r *Reader) Close() error { return errors.Join(r.err, r.it.Close()) }

// Points yields the points of s in (from, to] in time order. It may yield a sum in place of points
// that lie in the same epoch-aligned interval of length step. A zero step permits any sum, and a
// step of 1 none. A histogram is valid until the next iteration. Loops must not be nested.
func (r *Reader) Points(s Series, from, to, step int64) iter.Seq[Point] {
	from, to = min(max(from, -1), MaxTime), min(to, MaxTime)
	var level byte
	for s.kind != kindSample && level < topLevel {
		length := levelLength(level + 1)
		if step%length != 0 || to-from < length {
			break
		}
		level++
	}

	return func(yield func(Point) bool) {
		w := walker{Reader: r, series: s, yield: yield}
		first, _ := slices.BinarySearch(s.partitions, partitionOf(from+1))
		for _, p := range s.partitions[first:] {
			if r.err != nil || p.start() >= to || !w.walk(level, max(from, p.start()), min(to, p.end())) {
				return
			}
		}
	}
}

// HasPoints reports whether s has a point in (from, to].
func (r *Reader) HasPoints(s Series, from, to int64) bool {
	for range r.Points(s, from, to, 1) {
		return true
	}
	return false
}

// walker covers a time range with the coarsest rows available.
type walker struct {
	*Reader
	series Series
	yield  func(Point) bool
}

// walk yields (from, to], which lies in one partition, from rows of at most the given level. It
// reports whether to continue.
func (w *walker) walk(level byte, from, to int64) bool {
	if from >= to {
		return true
	}
	if level == 0 {
		_, more := w.rows(0, from, to)
		return more
	}

	aligned := IntervalEnd(max(from, 0), levelLength(level))
	if aligned+levelLength(level) > to {
		return w.walk(level-1, from, to)
	}
	if !w.walk(level-1, from, aligned) {
		return false
	}

	covered, more := w.rows(level, aligned, to)
	return more && w.walk(level-1, covered, to)
}

// rows yields the rows of one level that end in (from, to], and returns the end of the last one.
func (w *walker) rows(level byte, from, to int64) (covered int64, more bool) {
	covered = from
	for end, row := range w.scan(level, from) {
		if end > to {
			break
		}

		covered = end
		age, v, err := decodeRow(row, &w.scratch)
		if err != nil {
			w.err = err
			break
		}

		point := Point{end - age, end, v}
		if level > 0 {
			point.Time = point.Start
		}
		if (w.series.kind != kindIncrement || v.Count() > 0) && !w.yield(point) {
			return covered, false
		}
	}
	if err := w.it.Error(); err != nil {
		w.err = err
	}
	return covered, w.err == nil
}

// scan yields the times and encodings of the rows of one level after from, at least to the end of
// their partition.
func (w *walker) scan(level byte, from int64) iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		if rows, ok := w.series.recent.from(from + 1); ok && level == 0 && w.series.recent.commit <= w.commit {
			for len(rows) > 0 && yield(rows[0].at, rows[0].encoded) {
				rows = rows[1:]
			}
			return
		}

		p, key := partitionOf(from+1), w.table.rowKey(level, w.series.id, from+1)
		prefix := key[:len(key)-4]
		for ok := w.it.SeekGE(key); ok && bytes.HasPrefix(w.it.Key(), prefix); ok = w.it.Next() {
			if !yield(p.rowTime(w.it.Key()[len(prefix):]), w.it.Value()) {
				return
			}
		}
	}
}
