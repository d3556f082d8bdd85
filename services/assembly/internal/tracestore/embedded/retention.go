package embedded

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Retain blocks flushing, so each call expires or scans a limited number of items.
const maxExpiredPerCall, maxSweptPerCall = 10_000, 3000

// sweep tracks the progress of deleting the summaries that refer to a segment.
type sweep struct {
	segment uint64
	blocks  int
}

// Retain implements tracestore.Store. Expired summaries are deleted at once, and spans when their
// entire segment has expired. The size limit deletes segments with all summaries that refer to
// them.
func (s *Store) Retain(_ context.Context, before time.Time, maxBytes int64) (int, error) {
	db, done, err := s.db.Acquire()
	if err != nil {
		return 0, err
	}
	defer done()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	n, unexpired, err := s.expire(db, before)
	if errors.Is(err, tracestore.ErrMoreWork) {
		return n, err
	}

	for scanned := 0; err == nil; {
		if scanned >= maxSweptPerCall {
			return n, tracestore.ErrMoreWork
		}

		oldest, ok := s.spans.Oldest()
		if !ok {
			return n, nil
		}

		expired := oldest.Number < unexpired && oldest.Written < before.UnixNano()
		if !expired && int64(s.spans.Size()) <= maxBytes {
			return n, nil
		}

		if s.swept.segment != oldest.Number {
			s.swept = sweep{segment: oldest.Number}
		}

		last := s.swept.blocks >= oldest.Blocks // greater after a failed removal
		var chunks, summaries int
		chunks, summaries, err = s.sweepBlock(db, s.swept, last)
		scanned += chunks
		n += summaries
		s.swept.blocks++
		if last && err == nil {
			err = s.spans.DropOldest()
		}
	}
	return n, fmt.Errorf("retain: %w", err)
}

// Contents implements tracestore.Store.
func (s *Store) Contents(now time.Time) diskspace.Contents { return s.db.Contents(now) }

// sweepBlock deletes the summaries of the traces in a block and returns the chunks scanned and
// summaries deleted. For the last block it also deletes unflushed chunks and syncs, so that a crash
// cannot restore a summary whose segment is gone.
func (s *Store) sweepBlock(db *pebble.DB, at sweep, last bool) (scanned, summaries int, err error) {
	w := blockdb.NewBatch(db)
	defer w.Close()

	chunks := s.spans.BlockEntries(at.segment, at.blocks)
	for _, f := range chunks {
		found, err := readRecord(db, f.Start, f.ID)
		if errors.Is(err, tracestore.ErrNotFound) { // the start changed or the trace was deleted
			found, err = s.lookup(db, f.ID)
		}
		if errors.Is(err, tracestore.ErrNotFound) {
			continue
		}
		if err != nil {
			return 0, 0, err
		}
		if found.locations[0].Segment > at.segment {
			continue
		}
		w.Delete(summaryKey(found.summary.Start().UnixNano(), f.ID))
		summaries++
	}

	if last {
		w.DeleteRange([]byte{prefixExpiry}, numbersKey(prefixExpiry, at.segment+1, 0))
	}
	if last && len(chunks) > 0 {
		w.DeleteUnflushed()
	}
	if err := s.commitDeletions(w, pebble.NoSync); err != nil || !last {
		return len(chunks), summaries, err
	}
	return len(chunks), summaries, db.LogData(nil, pebble.Sync)
}
