package embedded

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const (
	// Retain blocks flushing, so each call expires or scans a limited number of items.
	maxExpiredPerCall, maxSweptPerCall = 10_000, 3000
	// maxClockAhead is how far a trace may start after its write time before its clock is
	// distrusted.
	maxClockAhead = time.Hour
)

// sweep tracks the progress of deleting the summaries that refer to a segment.
type sweep struct {
	segment uint64
	blocks  int
}

// Retain implements tracestore.Store. Expired summaries are deleted at once, and spans when their
// entire segment has expired. The size limit deletes segments with all summaries that refer to
// them.
func (s *Store) Retain(before time.Time, maxBytes int64) (int, error) {
	db, done, err := s.acquire()
	if err != nil {
		return 0, err
	}
	defer done()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	n, err := s.expire(db, before.UnixNano())
	if err == nil && n == maxExpiredPerCall {
		return n, tracestore.ErrMoreWork
	}
	for scanned := 0; err == nil; {
		if scanned >= maxSweptPerCall {
			return n, tracestore.ErrMoreWork
		}
		oldest, ok := s.spans.Oldest()
		if !ok || oldest.Written >= before.Add(-maxClockAhead).UnixNano() && int64(s.spans.Size()) <= maxBytes {
			return n, nil
		}
		if s.swept.segment != oldest.Number {
			s.swept = sweep{segment: oldest.Number}
		}
		last := s.swept.blocks >= oldest.Blocks // greater after a failed removal
		var chunks, summaries int
		chunks, summaries, err = s.sweepBlock(db, s.swept, last)
		scanned, n = scanned+chunks, n+summaries
		if s.swept.blocks++; last && err == nil {
			err = s.spans.DropOldest()
		}
	}
	return n, fmt.Errorf("retain: %w", err)
}

// expire deletes the summaries of traces that started before the given time, oldest first.
func (s *Store) expire(db *pebble.DB, before int64) (n int, err error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: summaryKey(before-1, id.Trace{}), UpperBound: []byte{prefixSummary + 1}})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	w := batchWriter{batch: db.NewBatch()}
	defer w.batch.Close()
	var newest []byte
	for ok := it.Last(); ok && n < maxExpiredPerCall; ok = it.Prev() {
		newest = append(newest[:0], it.Key()...)
		n++
	}
	if n == 0 {
		return 0, it.Error()
	}
	// Use a range deletion, because later calls would have to skip individual tombstones.
	w.deleteRange(newest, []byte{prefixSummary + 1})
	return n, errors.Join(it.Error(), w.commit(pebble.Sync))
}

// sweepBlock deletes the summaries of the traces in a block and returns the chunks scanned and
// summaries deleted. For the last block it also deletes unflushed chunks and syncs, so that a crash
// cannot restore a summary whose segment is gone.
func (s *Store) sweepBlock(db *pebble.DB, at sweep, last bool) (scanned, summaries int, err error) {
	w := batchWriter{batch: db.NewBatch()}
	defer w.batch.Close()
	chunks := s.spans.BlockEntries(at.segment, at.blocks)
	for _, f := range chunks {
		found, err := readRecord(db, f.Start, f.ID)
		if errors.Is(err, tracestore.ErrNotFound) { // the start changed or the trace was deleted
			found, err = s.lookup(db, f.ID)
		}
		if errors.Is(err, tracestore.ErrNotFound) || err == nil && found.locations[0].Segment > at.segment {
			continue
		}
		if err != nil {
			return 0, 0, err
		}
		w.delete(summaryKey(found.summary.Start().UnixNano(), f.ID))
		summaries++
	}
	if last && len(chunks) > 0 {
		w.deleteRange([]byte{prefixUnflushed}, []byte{prefixUnflushed + 1})
	}
	if err := w.commit(pebble.NoSync); err != nil || !last {
		return len(chunks), summaries, err
	}
	return len(chunks), summaries, db.LogData(nil, pebble.Sync)
}
