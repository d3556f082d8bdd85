package assembly

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/id"
)

const (
	// Retain blocks flushing, so each call expires or scans a limited number of items.
	retainRows, retainPieces = 10_000, 3000
	// maxClockAhead is how far a trace may start after its write time before its clock is
	// distrusted.
	ahead = time.Hour
)

// ErrMoreWork reports that Retain stopped at its limit and should be called again soon.
var errMore = errors.New("retention has more traces to delete")

// sweep tracks the progress of deleting the summaries that refer to a segment.
type sweep struct {
	segment uint64
	blocks  int
}

// Retain implements tracestore.Store. Expired summaries are deleted at once, and spans when their
// entire segment has expired. The size limit deletes segments with all summaries that refer to
// them.
func (s *diskStore) Retain(before time.Time, maxBytes int64) (int, error) {
	db, done, err := s.use()
	if err != nil {
		return 0, err
	}
	defer done()
	s.writing.Lock()
	defer s.writing.Unlock()
	n, err := s.expire(db, before.UnixNano())
	if err == nil && n == retainRows {
		return n, errMore
	}
	for looked := 0; err == nil; {
		if looked >= retainPieces {
			return n, errMore
		}
		oldest, ok := s.spans.Oldest()
		if !ok || oldest.Written >= before.Add(-ahead).UnixNano() && int64(s.spans.Size()) <= maxBytes {
			return n, nil
		}
		if s.swept.segment != oldest.Number {
			s.swept = sweep{segment: oldest.Number}
		}
		last := s.swept.blocks >= oldest.Blocks // greater after a failed removal
		var pieces, rows int
		pieces, rows, err = s.unlist(db, s.swept, last)
		looked, n = looked+pieces, n+rows
		if s.swept.blocks++; last && err == nil {
			err = s.spans.Drop()
		}
	}
	return n, fmt.Errorf("retain: %w", err)
}

// expire deletes the summaries of traces that started before the given time, oldest first.
func (s *diskStore) expire(db *pebble.DB, before int64) (n int, err error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: rowKey(before-1, id.Trace{}), UpperBound: []byte{prefixRow + 1}})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	w := writer{batch: db.NewBatch()}
	defer w.batch.Close()
	var newest []byte
	for ok := it.Last(); ok && n < retainRows; ok = it.Prev() {
		newest = append(newest[:0], it.Key()...)
		n++
	}
	if n == 0 {
		return 0, it.Error()
	}
	// Use a range deletion, because later calls would have to skip individual tombstones.
	w.deleteRange(newest, []byte{prefixRow + 1})
	return n, errors.Join(it.Error(), w.commit(pebble.Sync))
}

// sweepBlock deletes the summaries of the traces in a block and returns the chunks scanned and
// summaries deleted. For the last block it also deletes unflushed chunks and syncs, so that a crash
// cannot restore a summary whose segment is gone.
func (s *diskStore) unlist(db *pebble.DB, at sweep, last bool) (looked, rows int, err error) {
	w := writer{batch: db.NewBatch()}
	defer w.batch.Close()
	pieces := s.spans.Pieces(at.segment, at.blocks)
	for _, f := range pieces {
		found, err := storedAt(db, f.Start, f.ID)
		if errors.Is(err, ErrNotFound) { // the start changed or the trace was deleted
			found, err = s.lookUp(db, f.ID)
		}
		if errors.Is(err, ErrNotFound) || err == nil && found.places[0].Segment > at.segment {
			continue
		}
		if err != nil {
			return 0, 0, err
		}
		w.delete(rowKey(found.row.start().UnixNano(), f.ID))
		rows++
	}
	if last && len(pieces) > 0 {
		w.deleteRange([]byte{prefixLoose}, []byte{prefixLoose + 1})
	}
	if err := w.commit(pebble.NoSync); err != nil || !last {
		return len(pieces), rows, err
	}
	return len(pieces), rows, db.LogData(nil, pebble.Sync)
}
