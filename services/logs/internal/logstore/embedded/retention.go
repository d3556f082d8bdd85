package embedded

import (
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/pkg/storage/diskspace"
)

// Retain implements logstore.Store. Expired records are hidden immediately, but space is reclaimed one
// segment at a time.
func (s *Store) Retain(before time.Time, maxBytes int64) (int, error) {
	db, done, err := s.acquire()
	if err != nil {
		return 0, err
	}
	defer done()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	first := s.first.Load()
	limit := blockstore.UnixNano(before)
	s.cutoff.Store(max(s.cutoff.Load(), limit))

	for err == nil {
		oldest, ok := s.records.Oldest()
		if ok && s.hasUnflushed(oldest) {
			oldest.Written = s.meta.written
		}

		isRetained := oldest.Written >= limit && int64(s.records.Size()) <= maxBytes
		if !ok || isRetained {
			return int(s.first.Load() - first), nil
		}

		err = s.drop(db, oldest)
	}
	return int(s.first.Load() - first), fmt.Errorf("retain log records: %w", err)
}

// Contents implements logstore.Store.
func (s *Store) Contents(now time.Time) diskspace.Contents {
	s.openMu.RLock()
	defer s.openMu.RUnlock()

	return s.db.Contents(now)
}

// drop deletes the oldest segment.
func (s *Store) drop(db *pebble.DB, oldest blockstore.SegmentInfo) error {
	if s.hasUnflushed(oldest) {
		w := blockdb.NewBatch(db)
		defer w.Close()
		w.DeleteUnflushed()
		if err := w.Commit(pebble.Sync); err != nil {
			return err
		}
	}
	if err := s.records.DropOldest(); err != nil {
		return err
	}
	s.first.Store(s.firstOnDisk())
	return nil
}

// hasUnflushed reports whether dropping the segment would drop unflushed chunks.
func (s *Store) hasUnflushed(oldest blockstore.SegmentInfo) bool {
	return len(s.records.BlockEntries(oldest.Number, oldest.Blocks)) > 0
}

// firstOnDisk returns the sequence number of the oldest record on disk, or the next number if the
// store is empty. If the oldest segment is unreadable, it returns the previous value.
func (s *Store) firstOnDisk() uint64 {
	oldest, ok := s.records.Oldest()
	for block := 0; ok && block <= oldest.Blocks; block++ {
		if chunks := s.records.BlockEntries(oldest.Number, block); len(chunks) > 0 {
			number, _ := splitRecordID(chunks[0].ID)
			return number
		}
	}
	if ok {
		return s.first.Load()
	}
	return s.meta.stored
}
