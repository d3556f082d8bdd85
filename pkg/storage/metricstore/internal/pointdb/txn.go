package pointdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/storage/codec/labelcodec"
)

// Outcome is the result of writing a sample or a delta.
type Outcome uint8

// Outcomes. A point whose timestamps are already taken is a Duplicate if it has the stored value,
// and otherwise a Conflict. Neither changes the table.
const (
	Duplicate Outcome = iota
	Stored
	Conflict
)

// Compare returns the outcome of writing v at the timestamps of a stored value.
func Compare(stored, v Value) Outcome {
	if stored.Equal(v) {
		return Duplicate
	}
	return Conflict
}

// Txn is an atomic write to a table. It has no effect unless Commit succeeds, and Commit reports
// the errors of all other methods. It does not retain the values passed to it.
type Txn struct {
	table   *Table
	batch   *pebble.Batch
	changes map[uint64]*change
	touched map[partition]struct{}
	buf     []byte
	scratch histogram.FloatHistogram
	err     error
}

// change is the uncommitted state of a series.
type change struct {
	entry
	stale []int64 // ends of the level 1 intervals whose rollups may need to be written
}

// Begin starts a transaction in an indexed batch, which may also hold the caller's own keys.
func (t *Table) Begin(batch *pebble.Batch) *Txn {
	return &Txn{table: t, batch: batch, changes: map[uint64]*change{}, touched: map[partition]struct{}{}}
}

// PutSample stores a gauge or cumulative sample.
func (x *Txn) PutSample(ls labels.Labels, at int64, v Value) Outcome {
	c := x.series(kindSample, ls)
	return x.insert(c, x.table.rowKey(0, c.id, at), Point{at, at, v})
}

// PutDelta stores a delta, which is identified by its start and end in Unix nanoseconds. A zero
// start is unknown.
func (x *Txn) PutDelta(ls labels.Labels, startNano, endNano uint64, v Value) Outcome {
	c, p := x.series(kindDelta, ls), Point{int64(startNano / 1e6), int64(endNano / 1e6), v}
	if startNano == 0 || startNano > endNano {
		p.Start = p.Time
	}

	key := binary.AppendUvarint(x.table.rowKey(0, c.id, p.Time), endNano%1e6)
	return x.insert(c, binary.AppendUvarint(key, endNano-startNano), p)
}

// AddIncrement adds v, which may be negative, to the window that ends at the given time. Readers
// skip a window unless its count is positive. Floats and histogram sums are rounded to 1e-9, which
// makes the addition of durations in seconds associative.
func (x *Txn) AddIncrement(ls labels.Labels, at int64, v Value) {
	c := x.series(kindIncrement, ls)
	key := x.table.rowKey(0, c.id, at)
	if sum, found := x.get(c, key, at); found {
		sum.Add(v)
		v = sum
	}

	v.F = roundNano(v.F)
	if v.H != nil {
		v.H = new(*v.H)
		v.H.Sum = roundNano(v.H.Sum)
	}
	x.put(c, key, Point{at, at, v})
}

func roundNano(f float64) float64 { return math.Round(f*1e9) / 1e9 }

func (x *Txn) insert(c *change, key []byte, p Point) Outcome {
	if stored, found := x.get(c, key, p.Time); found {
		return Compare(stored, p.Value)
	}
	x.put(c, key, p)
	return Stored
}

func (x *Txn) check(err error) bool {
	if x.err == nil {
		x.err = err
	}
	return err == nil
}

func (x *Txn) series(k kind, ls labels.Labels) *change {
	x.buf = labelcodec.Append(append(x.buf[:0], byte(k)), ls)
	id := xxhash.Sum64(x.buf)
	if c := x.changes[id]; c != nil {
		return c
	}

	c := &change{entry: entry{Series: Series{Labels: ls, id: id, kind: k}}}
	if e := x.table.byID[id]; e != nil {
		c.entry = *e
		if c.newest == 0 {
			c.newest = x.loadNewest(e.Series)
		}

		c.stale = append(c.stale, IntervalEnd(c.newest, levelLength(1)))
	}
	if k == kindIncrement && c.recent.since == 0 {
		c.recent.since = c.newest + 1
	}

	x.changes[id] = c
	return c
}

// loadNewest returns the time of the newest point of s. If Trim has deleted that point, all
// remaining intervals have rollups, so it returns a time after them.
func (x *Txn) loadNewest(s Series) int64 {
	it, err := x.table.db.NewIter(x.table.bounds())
	if !x.check(err) {
		return 0
	}
	defer func() { x.check(it.Close()) }()

	p := s.partitions[len(s.partitions)-1]
	if key := x.table.rowKey(topLevel, s.id, p.end()); it.SeekGE(key) && bytes.Equal(it.Key(), key) {
		return p.end() + 1
	}

	prefix := x.table.seriesKey(p, 0, s.id)
	if !x.check(it.Error()) || !it.SeekLT(append(prefix, 0xff)) || !bytes.HasPrefix(it.Key(), prefix) {
		x.check(errors.Join(it.Error(), ErrCorrupt))
		return 0
	}
	return p.rowTime(it.Key()[len(prefix):])
}

// get returns the value of a row. It is valid until the next call.
func (x *Txn) get(c *change, key []byte, at int64) (v Value, found bool) {
	if at > c.newest {
		return Value{}, false
	}
	if rows, ok := c.recent.from(at); ok {
		if len(rows) == 0 || rows[0].at != at {
			return Value{}, false
		}

		_, v, err := decodeRow(rows[0].encoded, &x.scratch)
		return v, x.check(err)
	}

	row, closer, err := x.batch.Get(key)
	if errors.Is(err, pebble.ErrNotFound) || !x.check(err) {
		return Value{}, false
	}
	defer closer.Close()

	_, v, err = decodeRow(row, &x.scratch)
	return v, x.check(err)
}

func (x *Txn) put(c *change, key []byte, point Point) {
	x.buf = appendRow(x.buf[:0], point.Time-point.Start, point.Value)
	x.check(x.batch.Set(key, x.buf, nil))
	c.recent.set(point.Time, x.buf)
	c.newest = max(c.newest, point.Time)
	if end := IntervalEnd(point.Time, levelLength(1)); len(c.stale) == 0 || c.stale[len(c.stale)-1] != end {
		c.stale = append(c.stale, end)
	}

	p := partitionOf(point.Time)
	x.touched[p] = struct{}{}
	if i, found := slices.BinarySearch(c.partitions, p); !found {
		c.partitions = slices.Insert(slices.Clip(c.partitions), i, p)
		x.buf = labelcodec.Append(append(x.buf[:0], byte(c.kind)), c.Labels)
		x.check(x.batch.Set(x.table.seriesKey(p, sectionSeries, c.id), x.buf, nil))
	}
}

// Commit updates the rollups and commits the batch without syncing it. now is the wall time.
// others are transactions of other tables in the same batch.
func (x *Txn) Commit(now int64, others ...*Txn) error {
	all := append([]*Txn{x}, others...)
	for _, txn := range all {
		if txn.prepare(now); txn.err != nil {
			return txn.err
		}
	}
	if err := x.batch.Commit(pebble.NoSync); err != nil {
		return err
	}

	for _, txn := range all {
		txn.publish(now)
	}
	return nil
}

// prepare adds the rollups and modification times to the batch.
func (x *Txn) prepare(now int64) {
	for level := byte(1); level <= topLevel && len(x.changes) > 0; level++ {
		x.rollUp(level)
	}

	t := x.table
	t.begun.Add(1)

	for p := range x.touched {
		x.check(x.batch.Set(append(t.partitionKey(p), sectionModified), binary.AppendVarint(nil, now), nil))
	}
}

// publish updates the index after the batch has been committed.
func (x *Txn) publish(now int64) {
	t := x.table
	t.mu.Lock()
	defer t.mu.Unlock()

	for p := range x.touched {
		t.modified[p] = now
	}

	for id, c := range x.changes {
		c.Writes.add(now)
		c.recent.commit = t.begun.Load()
		if e := t.byID[id]; e != nil {
			*e = c.entry
		} else {
			t.index(new(c.entry))
		}
	}
	t.published.Store(t.begun.Load())
}

// rollUp recomputes the stale rollups of one level from the level below.
func (x *Txn) rollUp(level byte) {
	it, err := x.batch.NewIter(x.table.bounds())
	if !x.check(err) {
		return
	}

	r := &Reader{table: x.table, it: it}
	for _, c := range x.changes {
		if c.kind == kindSample {
			continue
		}
		slices.Sort(c.stale)

		done := int64(-1)
		for _, at := range c.stale {
			if end := IntervalEnd(at, levelLength(level)); end > done && end < c.newest {
				x.writeRollup(r, c.Series, level, end)
				done = end
			}
		}
	}
	x.check(r.Close())
}

func (x *Txn) writeRollup(r *Reader, s Series, level byte, end int64) {
	sum := Point{Time: -1}
	w := walker{Reader: r, series: s, yield: func(p Point) bool {
		sum.Time = p.Time
		sum.Add(p.Value)
		return true
	}}
	w.walk(level-1, end-levelLength(level), end)
	key := x.table.rowKey(level, s.id, end)
	if sum.Time < 0 {
		x.check(x.batch.Delete(key, nil))
		return
	}

	x.buf = appendRow(x.buf[:0], end-sum.Time, sum.Value)
	x.check(x.batch.Set(key, x.buf, nil))
}
