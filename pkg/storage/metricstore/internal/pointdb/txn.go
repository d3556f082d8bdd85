package pointdb

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/storage/codec"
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
	// record holds the increments for the log, except for run, which has the latest ones of series runID.
	record  []byte
	run     chunkWriter
	runID   uint64
	buf     []byte
	scratch histogram.FloatHistogram
	err     error
}

// change is the uncommitted state of a series. Its pending windows are always empty.
type change struct {
	state
	entry *entry
	stale []int64 // ends of the level 1 intervals whose rollups may need to be written
}

// addRow records that a level 0 row was written.
func (c *change) addRow(at int64) {
	c.newest = max(c.newest, at)
	if end := IntervalEnd(at, levelLength(1)); len(c.stale) == 0 || c.stale[len(c.stale)-1] != end {
		c.stale = append(c.stale, end)
	}
}

// Begin starts a transaction in an indexed batch, which may also hold the caller's own keys.
func (t *Table) Begin(batch *pebble.Batch) *Txn {
	return &Txn{
		table: t, batch: batch, record: t.head.record[:0],
		changes: map[uint64]*change{}, touched: map[partition]struct{}{},
	}
}

// PutSample stores a gauge or cumulative sample.
func (x *Txn) PutSample(ls labels.Labels, at int64, v Value) Outcome {
	c := x.changeRows(x.series(kindSample, ls))
	return x.insert(c, x.table.rowKey(0, c.id, at), Point{at, at, v})
}

// PutDelta stores a delta, which is identified by its start and end in Unix nanoseconds. A zero
// start is unknown.
func (x *Txn) PutDelta(ls labels.Labels, startNano, endNano uint64, v Value) Outcome {
	c, p := x.changeRows(x.series(kindDelta, ls)), Point{int64(startNano / 1e6), int64(endNano / 1e6), v}
	if startNano == 0 || startNano > endNano {
		p.Start = p.Time
	}

	key := binary.AppendUvarint(x.table.rowKey(0, c.id, p.Time), endNano%1e6)
	return x.insert(c, binary.AppendUvarint(key, endNano-startNano), p)
}

// AddIncrement adds v, which may be negative, to the window that ends at the given time. Readers
// skip a window unless its count is positive. Floats and histogram sums are rounded to 1e-9. It is
// fastest to add the windows of a series consecutively and in time order.
func (x *Txn) AddIncrement(ls labels.Labels, at int64, v Value) {
	x.AddTo(Series{Labels: ls, entry: x.series(kindIncrement, ls)}, at, v)
}

// Lookup returns the series of increments with the labels that labelcodec has encoded. It decodes
// them only if the series is new. They are empty if the encoding is invalid.
func (x *Txn) Lookup(encodedLabels []byte) Series {
	x.buf = append(append(x.buf[:0], byte(kindIncrement)), encodedLabels...)
	e := x.find(xxhash.Sum64(x.buf))
	if e == nil {
		e = x.series(kindIncrement, labelcodec.Read(&codec.Reader{Buf: encodedLabels}))
	}
	return Series{Labels: e.labels, entry: e}
}

// AddTo is like AddIncrement for a result of Lookup or Table.Select.
func (x *Txn) AddTo(s Series, at int64, v Value) {
	x.touch(s.entry, at)
	if s.entry.id != x.runID || at <= x.run.last {
		x.endRun()
		x.runID = s.entry.id
	}

	if v.H != nil {
		v.H = new(*v.H)
	}
	v.round()
	x.buf = v.Append(x.buf[:0])
	x.run.append(at, x.buf)
}

func (x *Txn) endRun() {
	if len(x.run.chunk) > 0 {
		x.record = appendRun(x.record, x.runID, x.run.chunk)
		x.run.reset()
	}
}

func (x *Txn) insert(c *change, key []byte, p Point) Outcome {
	if stored, found := x.get(c, key, p.Time); found {
		return Compare(stored, p.Value)
	}

	x.buf = appendRow(x.buf[:0], p.Time-p.Start, p.Value)
	x.check(x.batch.Set(key, x.buf, nil))
	c.addRow(p.Time)
	x.touch(c.entry, p.Time)
	return Stored
}

func (x *Txn) check(err error) bool {
	if x.err == nil {
		x.err = err
	}
	return err == nil
}

// find returns a series that is in the index or has been written in this transaction, or nil.
func (x *Txn) find(id uint64) *entry {
	if e := x.table.byID[id]; e != nil {
		return e
	}
	if c := x.changes[id]; c != nil {
		return c.entry
	}
	return nil
}

// series returns an existing series, or a new one that is created by its first point.
func (x *Txn) series(k kind, ls labels.Labels) *entry {
	x.buf = labelcodec.Append(append(x.buf[:0], byte(k)), ls)
	id := xxhash.Sum64(x.buf)
	if e := x.find(id); e != nil {
		return e
	}
	return &entry{labels: ls, state: state{id: id, kind: k, newest: noRows}}
}

func (x *Txn) change(e *entry) *change {
	c := x.changes[e.id]
	if c == nil {
		c = &change{state: e.state, entry: e}
		c.pending = chunkWriter{}
		x.changes[e.id] = c
	}
	return c
}

// changeRows is like change for a series whose level 0 rows are to be written.
func (x *Txn) changeRows(e *entry) *change {
	c := x.change(e)
	if c.newest == notLoaded {
		c.newest = x.loadNewest(c.state)
	}
	if len(c.stale) == 0 && c.newest != noRows {
		c.addRow(c.newest) // a later row completes its interval
	}
	return c
}

// touch records a write to the partition of a time, and adds the series to that partition.
func (x *Txn) touch(e *entry, at int64) {
	p := partitionOf(at)
	x.touched[p] = struct{}{}
	if _, found := slices.BinarySearch(e.partitions, p); found {
		return
	}

	c := x.change(e)
	if i, found := slices.BinarySearch(c.partitions, p); !found {
		c.partitions = slices.Insert(slices.Clip(c.partitions), i, p)
		x.buf = labelcodec.Append(append(x.buf[:0], byte(e.kind)), e.labels)
		x.check(x.batch.Set(x.table.seriesKey(p, sectionSeries, e.id), x.buf, nil))
	}
}

// loadNewest returns the time of the newest point in the rows of s. If Trim has deleted that point,
// all remaining intervals have rollups, so it returns a time after them.
func (x *Txn) loadNewest(s state) int64 {
	it, err := x.table.db.NewIter(x.table.bounds())
	if !x.check(err) {
		return noRows
	}
	defer func() { x.check(it.Close()) }()

	for _, p := range slices.Backward(s.partitions) {
		if key := x.table.rowKey(topLevel, s.id, p.end()); it.SeekGE(key) && bytes.Equal(it.Key(), key) {
			return p.end() + 1
		}
		x.check(it.Error())

		prefix := x.table.seriesKey(p, 0, s.id)
		if it.SeekLT(append(prefix, 0xff)) && bytes.HasPrefix(it.Key(), prefix) {
			return p.rowTime(it.Key()[len(prefix):])
		}
		x.check(it.Error())
	}
	return noRows
}

// get returns the value of a row. It is valid until the next call.
func (x *Txn) get(c *change, key []byte, at int64) (v Value, found bool) {
	if at > c.newest {
		return Value{}, false
	}

	row, closer, err := x.batch.Get(key)
	if errors.Is(err, pebble.ErrNotFound) || !x.check(err) {
		return Value{}, false
	}
	defer closer.Close()

	_, v, err = decodeRow(row, &x.scratch)
	return v, x.check(err)
}

// Commit updates the rollups and commits the batch without syncing it. now is the wall time.
// others are transactions of other tables in the same batch.
func (x *Txn) Commit(now int64, others ...*Txn) (err error) {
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
		err = errors.Join(err, txn.publish(now))
	}
	return err
}

// prepare adds the rollups, the log record and the modification times to the batch.
func (x *Txn) prepare(now int64) {
	t := x.table
	x.rollUp()

	x.endRun()
	x.writeLog(t.head.parts)

	for p := range x.touched {
		x.check(x.batch.Set(append(t.partitionKey(p), sectionModified), binary.AppendVarint(nil, now), nil))
	}
}

// publish updates the index and the head after the batch has been committed.
func (x *Txn) publish(now int64) error {
	t := x.table
	t.mu.Lock()
	defer t.mu.Unlock()

	for p := range x.touched {
		t.modified[p] = now
	}

	for id, c := range x.changes {
		e := c.entry
		e.partitions = c.partitions
		e.newest = c.newest
		if e.kind != kindIncrement {
			e.writes.add(now)
		}
		if t.byID[id] == nil {
			t.index(e)
		}
	}

	t.head.record = x.record
	return t.apply(x.record, now)
}

// rollUp recomputes the stale rollups, each level from the level below.
func (x *Txn) rollUp() {
	var stale []*change
	for _, c := range x.changes {
		if c.kind != kindSample && len(c.stale) > 0 {
			slices.Sort(c.stale)
			stale = append(stale, c)
		}
	}
	if len(stale) == 0 {
		return
	}

	// In key order, consecutive seeks read the same blocks.
	slices.SortFunc(stale, func(a, b *change) int { return cmp.Compare(a.id, b.id) })

	for level := byte(1); level <= topLevel; level++ {
		x.rollUpLevel(stale, level)
	}
}

func (x *Txn) rollUpLevel(changes []*change, level byte) {
	it, err := x.batch.NewIter(x.table.bounds())
	if !x.check(err) {
		return
	}

	r := &Reader{table: x.table, it: it}
	for _, c := range changes {
		done := int64(-1)
		for _, at := range c.stale {
			if end := IntervalEnd(at, levelLength(level)); end > done && end < c.newest {
				x.writeRollup(r, c.state, level, end)
				done = end
			}
		}
	}
	x.check(errors.Join(r.err, it.Close()))
}

func (x *Txn) writeRollup(r *Reader, s state, level byte, end int64) {
	sum := Point{Time: -1}
	w := walker{Reader: r, state: s, head: cursor{at: exhausted}, decode: ReadValue}
	w.walk(level-1, end-levelLength(level), end, func(p Point) bool {
		if sum.Time < 0 && p.H != nil {
			p.H.CopyTo(&x.scratch)
			sum.H = &x.scratch
		} else {
			sum.Add(p.Value)
		}

		sum.Time = p.Time
		return true
	})

	key := x.table.rowKey(level, s.id, end)
	if sum.Time < 0 {
		x.check(x.batch.Delete(key, nil))
		return
	}

	x.buf = appendRow(x.buf[:0], end-sum.Time, sum.Value)
	x.check(x.batch.Set(key, x.buf, nil))
}
