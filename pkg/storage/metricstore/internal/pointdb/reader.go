package pointdb

import (
	"bytes"
	"errors"
	"iter"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/prometheus/prometheus/model/histogram"

	"github.com/triflow/triflow/pkg/storage/codec"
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
	table *Table
	it    *pebble.Iterator
	// rollups is a clone of it, which NewReader allows and the first read of a rollup creates. Each of the two
	// then stays near its position, instead of loading its blocks again for each series.
	rollups  *pebble.Iterator
	mayClone bool
	// saved holds the pending windows of the series that have changed since the snapshot. It is guarded
	// by Table.mu.
	saved   map[*entry]chunkWriter
	input   codec.Reader
	scratch [2]histogram.FloatHistogram
	err     error
}

// NewReader returns a Reader, which the caller must close.
func (t *Table) NewReader() (*Reader, error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	it, err := t.view.NewIter(t.bounds())
	if err != nil {
		return nil, err
	}

	r := &Reader{table: t, it: it, mayClone: true}
	t.readers = append(t.readers, r)
	return r, nil
}

// Close releases the snapshot.
func (r *Reader) Close() error {
	t := r.table
	t.mu.Lock()
	t.readers = slices.DeleteFunc(t.readers, func(open *Reader) bool { return open == r })
	t.mu.Unlock()

	if r.rollups != nil {
		r.err = errors.Join(r.err, r.rollups.Close())
	}
	return errors.Join(r.err, r.it.Close())
}

// iterator returns the iterator for the rows of a level.
func (r *Reader) iterator(level byte) *pebble.Iterator {
	if level > 0 && r.mayClone {
		r.mayClone = false
		r.rollups, _ = r.it.Clone(pebble.CloneOptions{}) // fails only if it is closed
	}

	if level > 0 && r.rollups != nil {
		return r.rollups
	}
	return r.it
}

// Points yields the points of s in (from, to] in time order. It may yield a sum in place of points
// that lie in the same epoch-aligned interval of length step. A zero step permits any sum, and a
// step of 1 none. A histogram is valid until the next iteration. Loops must not be nested.
func (r *Reader) Points(s Series, from, to, step int64) iter.Seq[Point] {
	return func(yield func(Point) bool) { r.read(s, from, to, step, ReadValue, yield) }
}

// PointsWithoutBuckets is like Points with a step of 1, but a histogram has only its count and its sum.
func (r *Reader) PointsWithoutBuckets(s Series, from, to int64) iter.Seq[Point] {
	return func(yield func(Point) bool) { r.read(s, from, to, 1, readWithoutBuckets, yield) }
}

// HasPoints reports whether s has a point in (from, to].
func (r *Reader) HasPoints(s Series, from, to int64) (found bool) {
	r.read(s, from, to, 1, readWithoutBuckets, func(Point) bool {
		found = true
		return false
	})
	return found
}

// decoder decodes a value. A histogram is decoded into h.
type decoder func(r *codec.Reader, h *histogram.FloatHistogram) Value

func (r *Reader) read(s Series, from, to, step int64, decode decoder, yield func(Point) bool) {
	from, to = min(max(from, -1), MaxTime), min(to, MaxTime)

	current, cached := r.stateOf(s.entry)

	isIdle := from >= current.newest && from >= current.pending.last
	if isIdle || cached.excludes(from, to) {
		return
	}

	w := walker{Reader: r, state: current, head: current.pending.after(from), decode: decode}

	var level byte
	for w.kind != kindSample && level < topLevel {
		length := levelLength(level + 1)
		if step%length != 0 || to-from < length {
			break
		}
		level++
	}

	// Rollups do not include the head, so they are used only before its first window.
	if level > 0 {
		until := min(to, w.head.at-1)
		if !w.walkPartitions(level, from, until, yield) {
			return
		}

		from = until
	}
	w.walkPartitions(0, from, to, yield)
}

// stateOf returns the state and the extent of a series in the snapshot of r.
func (r *Reader) stateOf(e *entry) (state, extent) {
	r.table.mu.RLock()
	defer r.table.mu.RUnlock()

	s := e.state
	if pending, changed := r.saved[e]; changed {
		s.pending = pending
		return s, extent{}
	}
	return s, e.extent
}

// walker covers ascending time ranges of one series with the coarsest rows available. Its methods
// report whether to continue.
type walker struct {
	*Reader
	state
	head   cursor // the next pending window
	decode decoder
}

func (w *walker) walkPartitions(level byte, from, to int64, yield func(Point) bool) bool {
	first, _ := slices.BinarySearch(w.partitions, partitionOf(from+1))
	for _, p := range w.partitions[first:] {
		if p.start() >= to {
			break
		}
		if w.err != nil || !w.walk(level, max(from, p.start()), min(to, p.end()), yield) {
			return false
		}
	}
	return true
}

// walk yields (from, to], which lies in one partition, from rows of at most the given level.
func (w *walker) walk(level byte, from, to int64, yield func(Point) bool) bool {
	switch {
	case from >= to:
		return true
	case level == 0 && w.kind == kindIncrement:
		return w.windows(from, to, yield)
	case level == 0:
		_, more := w.rows(0, from, to, yield)
		return more
	}

	aligned := IntervalEnd(max(from, 0), levelLength(level))
	if aligned+levelLength(level) > to {
		return w.walk(level-1, from, to, yield)
	}
	if !w.walk(level-1, from, aligned, yield) {
		return false
	}

	covered, more := w.rows(level, aligned, to, yield)
	return more && w.walk(level-1, covered, to, yield)
}

// rows yields the rows of one level that end in (from, to], and returns the time up to which they are complete.
func (w *walker) rows(level byte, from, to int64, yield func(Point) bool) (covered int64, more bool) {
	covered = from
	for end, row := range w.scan(level, from) {
		if end > to {
			covered = max(covered, to-to%levelLength(level)) // each earlier interval with points has a rollup
			break
		}

		r := codec.Reader{Buf: row}
		age := r.Varint()
		point := Point{Start: end - age, Time: end, Value: w.value(r.Buf, &w.scratch[0])}
		if level > 0 {
			point.Time = point.Start
		}

		covered = end
		if !w.emit(point, yield) {
			return covered, false
		}
	}
	return covered, w.err == nil
}

// windows yields the increments in (from, to], which are the sums of the rows and the head.
func (w *walker) windows(from, to int64, yield func(Point) bool) bool {
	w.head.skipThrough(from)

	for last, row := range w.scan(0, from) {
		stored := firstOfRow(last, row)
		for stored.skipThrough(from); stored.at <= to; stored.next() {
			if !w.headWindows(stored.at-1, yield) {
				return false
			}

			v := w.value(stored.value, &w.scratch[0])
			if w.head.at == stored.at {
				v.Add(w.value(w.head.value, &w.scratch[1]))
				v.round()
				w.head.next()
			}
			if !w.emit(Point{Start: stored.at, Time: stored.at, Value: v}, yield) {
				return false
			}
		}

		if stored.rest.Failed {
			w.err = ErrCorrupt
		}
		if last >= to {
			break
		}
	}
	return w.err == nil && w.headWindows(to, yield)
}

// headWindows yields the pending windows up to a time.
func (w *walker) headWindows(to int64, yield func(Point) bool) bool {
	for ; w.head.at <= to; w.head.next() {
		point := Point{Start: w.head.at, Time: w.head.at, Value: w.value(w.head.value, &w.scratch[0])}
		if !w.emit(point, yield) {
			return false
		}
	}
	return true
}

func (w *walker) value(encoded []byte, h *histogram.FloatHistogram) Value {
	w.input = codec.Reader{Buf: encoded}
	v := w.decode(&w.input, h)
	if w.input.Failed {
		w.err = ErrCorrupt
	}
	return v
}

// emit yields p unless it is an increment that has been retracted.
func (w *walker) emit(p Point, yield func(Point) bool) bool {
	if w.err != nil {
		return false
	}

	if w.kind != kindIncrement || p.Count() > 0 {
		return yield(p)
	}
	return true
}

// scan yields the times and encodings of the rows of one level after from, to the end of their
// partition.
func (w *walker) scan(level byte, from int64) iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		if from >= w.newest {
			return
		}

		it := w.iterator(level)
		p, key := partitionOf(from+1), w.table.rowKey(level, w.id, from+1)
		prefix := key[:len(key)-4]
		for ok := it.SeekGE(key); ok && bytes.HasPrefix(it.Key(), prefix); ok = it.Next() {
			if !yield(p.rowTime(it.Key()[len(prefix):]), it.Value()) {
				return
			}
		}
		if err := it.Error(); err != nil {
			w.err = err
		}
	}
}
