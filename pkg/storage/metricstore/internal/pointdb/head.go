package pointdb

import (
	"cmp"
	"encoding/binary"
	"errors"
	"iter"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/pkg/storage/codec"
)

const (
	// headRetention is the event time of an active series that a checkpoint leaves in the head. Most
	// revisions and reads fall within it.
	headRetention = minute
	// A checkpoint is due when the log has grown by logGrowth times its initial size, and by at least
	// minLogBytes. Chunks then cover two to three minutes at any load.
	logGrowth, minLogBytes = 4, 64 << 10
	// maxLogAge is the wall time after which a checkpoint is due in any case.
	maxLogAge = 5 * minute
	// A record is stored in parts of about partBytes. Pebble (v2.1.7) never splits a value across blocks, and
	// a seek beyond the last row loads the block that follows it, even if that is outside the iterator's bounds.
	partBytes = 8 << 10
	// compressedPart ends the key of a part that is compressed with S2, as all are since format 8.
	compressedPart = 'z'
)

// head tracks the increments that have not been added to rows yet. They are in entry.pending, and in
// a log of records from which Open restores them. Only the writer uses it.
type head struct {
	series []*entry // those with pending windows

	parts                    uint32 // in the log
	started                  int64  // wall time of the last checkpoint
	initialBytes, addedBytes int

	merger merger
	record []byte // reused by transactions
}

// overlaps reports whether the head has a window in p.
func (h *head) overlaps(p partition) bool {
	for _, e := range h.series {
		if e.pending.after(p.start()).at <= p.end() {
			return true
		}
	}
	return false
}

// appendRun appends windows of one series to a log record.
func appendRun(record []byte, id uint64, windows chunk) []byte {
	return codec.AppendBytes(binary.BigEndian.AppendUint64(record, id), []byte(windows))
}

// parts divides a log record between its runs. Each part is itself a record with one part.
func parts(record []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(record) > 0 {
			r := codec.Reader{Buf: record}
			for len(r.Buf) > 0 && len(record)-len(r.Buf) < partBytes && !r.Failed {
				r.Next(8)
				r.Bytes()
			}

			size := len(record) - len(r.Buf)
			if r.Failed {
				size = len(record)
			}

			if !yield(record[:size]) {
				return
			}

			record = record[size:]
		}
	}
}

// writeLog adds the record of x to its batch. first is the number of its first part.
func (x *Txn) writeLog(first uint32) {
	number := first

	for part := range parts(x.record) {
		x.buf = s2.Encode(x.buf[:cap(x.buf)], part)
		x.check(x.batch.Set(append(x.table.logKey(number), compressedPart), x.buf, nil))

		number++
	}
}

func (t *Table) logKey(part uint32) []byte {
	return binary.BigEndian.AppendUint32(t.partitionKey(logPartition), part)
}

func (t *Table) replayLog() error {
	bounds := &pebble.IterOptions{LowerBound: t.logKey(0), UpperBound: t.logKey(math.MaxUint32)}

	return Scan(t.db, bounds, func(key, part []byte) (err error) {
		if isCompressed := len(key) > len(bounds.LowerBound); isCompressed {
			if part, err = s2.Decode(nil, part); err != nil {
				return errors.Join(ErrCorrupt, err)
			}
		}
		return t.apply(part, 0)
	})
}

// apply adds a committed log record to the head. now is the wall time of the write, or zero if the
// record repeats earlier writes. The caller must hold t.mu.
func (t *Table) apply(record []byte, now int64) error {
	for range parts(record) {
		t.head.parts++
	}

	t.head.addedBytes += len(record)

	for r := (codec.Reader{Buf: record}); len(r.Buf) > 0; {
		id, windows := r.Next(8), chunk(r.Bytes())
		if r.Failed {
			return ErrCorrupt
		}

		e := t.byID[binary.BigEndian.Uint64(id)]
		if e == nil {
			return ErrCorrupt
		}

		if len(e.pending.chunk) == 0 {
			t.head.series = append(t.head.series, e)
		}
		e.extent.addWrite(windows.first().at)

		if t.saveForReaders(e) {
			e.pending.chunk = slices.Concat(e.pending.chunk, windows)[:len(e.pending.chunk)] // with room for the sum
		}
		if err := t.head.merger.add(&e.pending, windows.first()); err != nil {
			return err
		}
		if now != 0 {
			e.writes.add(now)
		}
	}
	return nil
}

// saveForReaders preserves the pending windows of e in the snapshots of the open readers. It reports
// whether one of them now shares the array. The caller must hold t.mu.
func (t *Table) saveForReaders(e *entry) (shared bool) {
	for _, r := range t.readers {
		if _, saved := r.saved[e]; saved {
			continue
		}
		if r.saved == nil {
			r.saved = map[*entry]chunkWriter{}
		}

		r.saved[e] = e.pending
		shared = true
	}
	return shared
}

// Checkpoint moves older increments from memory to rows if enough have accumulated. It does not change
// what readers see. The writer must call it regularly, outside of transactions. now is the wall time.
func (t *Table) Checkpoint(now int64) error {
	h := &t.head
	isFull := h.addedBytes > max(logGrowth*h.initialBytes, minLogBytes)
	if !isFull && now-h.started < maxLogAge {
		return nil
	}

	if err := t.checkpoint(now - headRetention); err != nil {
		return err
	}

	h.started = now
	return nil
}

// checkpoint adds the pending windows to the rows and starts a new log. Series that were written
// after the wall time activeAfter keep their newest windows in the head.
func (t *Table) checkpoint(activeAfter int64) error {
	h := &t.head
	if len(h.series) == 0 {
		return nil
	}

	// Pebble doubles a batch that is too small.
	const keyAndRollupBytes = 160
	sizeBytes := 0
	for _, e := range h.series {
		sizeBytes += len(e.pending.chunk) + keyAndRollupBytes
	}

	batch := t.db.NewIndexedBatchWithSize(sizeBytes)
	defer batch.Close()

	it, err := t.db.NewIter(t.bounds())
	if err != nil {
		return err
	}

	x := &checkpointTxn{Txn: t.Begin(batch), stored: &Reader{table: t, it: it}}
	x.record = make([]byte, 0, h.initialBytes+h.initialBytes/8)
	slices.SortFunc(h.series, func(a, b *entry) int { return cmp.Compare(a.id, b.id) })

	for _, e := range h.series {
		through := int64(MaxTime)
		if e.writes.Last > activeAfter {
			through = e.pending.last - headRetention
		}
		x.move(e, through)
	}
	x.check(errors.Join(x.stored.err, it.Close()))

	x.rollUp()
	x.check(batch.DeleteRange(t.logKey(0), t.logKey(math.MaxUint32), nil))
	x.writeLog(0)

	if x.err != nil {
		return x.err
	}
	return x.commit()
}

// checkpointTxn is a transaction that moves windows from the head to rows. Its record holds the rest.
type checkpointTxn struct {
	*Txn
	stored *Reader
}

// move writes the pending windows of e up to a time to rows, and the later ones to the record.
func (x *checkpointTxn) move(e *entry, through int64) {
	c := x.changeRows(e)
	pending := e.pending.chunk.first()
	for pending.at <= through {
		end := IntervalEnd(pending.at, levelLength(1))
		isLate := pending.at <= c.newest
		x.take(&pending, min(end, through))
		if isLate {
			x.mergeStored(c, end)
		}

		x.buf = append(append(x.buf[:0], rowChunk), x.run.chunk...)
		x.check(x.batch.Set(x.table.rowKey(0, c.id, x.run.last), x.buf, nil))
		c.addRow(x.run.last)
	}

	if pending.at != exhausted {
		x.take(&pending, MaxTime)
		x.record = appendRun(x.record, e.id, x.run.chunk)
	}
}

// take replaces x.run with the windows from pending up to a time.
func (x *checkpointTxn) take(pending *cursor, through int64) {
	for x.run.reset(); pending.at <= through; pending.next() {
		x.run.append(pending.at, pending.value)
	}
}

// mergeStored deletes the level 0 rows of the level 1 interval with the given end, and adds their
// windows to x.run.
func (x *checkpointTxn) mergeStored(c *change, end int64) {
	w := walker{Reader: x.stored, state: c.state}
	for at, row := range w.scan(0, end-levelLength(1)) {
		if at > end {
			break
		}

		x.check(x.table.head.merger.add(&x.run, firstOfRow(at, row)))
		x.check(x.batch.Delete(x.table.rowKey(0, c.id, at), nil))
	}
}

// commit commits the batch and replaces the head. Until then, new readers use a snapshot without
// the batch, because they would otherwise see its windows twice.
func (x *checkpointTxn) commit() error {
	t := x.table
	before := t.db.NewSnapshot()
	defer before.Close()

	t.mu.Lock()
	t.view = before
	t.mu.Unlock()

	err := x.batch.Commit(pebble.NoSync)

	t.mu.Lock()
	defer t.mu.Unlock()

	t.view = t.db
	if err != nil {
		return err
	}

	series := t.head.series
	for _, e := range series {
		e.newest = x.changes[e.id].newest
		isOversized := cap(e.pending.chunk) > 4*len(e.pending.chunk)
		if t.saveForReaders(e) || isOversized {
			e.pending.chunk = nil
		}

		e.pending.reset()
	}

	t.head = head{started: t.head.started, initialBytes: len(x.record)}
	err = t.apply(x.record, 0)
	t.head.addedBytes = 0

	for _, e := range series {
		if len(e.pending.chunk) == 0 {
			e.pending.chunk = nil
		}
	}
	return err
}
