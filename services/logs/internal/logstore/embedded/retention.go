package embedded

import (
	"fmt"
	"maps"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/storage/blockstore"
)

// tombstones hides deleted records from readers until their segment is dropped.
type tombstones struct {
	// before is the retention cutoff in Unix nanoseconds.
	before int64
	// tenants maps a tenant to the sequence number below which its records are deleted.
	tenants map[string]uint64
}

func (d *tombstones) has(tenant []byte, number uint64) bool {
	return number < d.tenants[string(tenant)]
}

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
	first, limit := s.first.Load(), blockstore.UnixNano(before)
	err = s.expire(db, limit)
	for err == nil {
		oldest, ok := s.records.Oldest()
		if !ok || oldest.MaxEnd >= limit && int64(s.records.Size()) <= maxBytes {
			return int(s.first.Load() - first), nil
		}
		err = s.drop(db, oldest)
	}
	return int(s.first.Load() - first), fmt.Errorf("retain log records: %w", err)
}

// expire advances the retention cutoff. If that hides no records, persisting it is left to the next
// commit.
func (s *Store) expire(db *pebble.DB, before int64) error {
	if before <= s.meta.before {
		return nil
	}
	older, updated := blockstore.MatchAll(), s.meta
	older.Parts, older.MinStart, older.MaxStart = true, s.meta.before, before-1
	updated.before = before
	if len(s.records.SelectBlocks(older)) > 0 {
		if err := db.Set([]byte{kindMeta}, updated.append(nil), pebble.Sync); err != nil {
			return err
		}
	}
	s.meta = updated
	s.tombstones.Store(&tombstones{before: before, tenants: s.tombstones.Load().tenants})
	return nil
}

// drop deletes the oldest segment and the tombstones that this makes obsolete.
func (s *Store) drop(db *pebble.DB, oldest blockstore.SegmentInfo) error {
	if s.unflushed && len(s.records.BlockEntries(oldest.Number, oldest.Blocks)) > 0 { // the segment owns the unflushed chunks
		if err := db.DeleteRange([]byte{kindUnflushed}, []byte{kindUnflushed + 1}, pebble.Sync); err != nil {
			return err
		}
		s.unflushed = false
	}
	if err := s.records.DropOldest(); err != nil {
		return err
	}
	first := s.oldest()
	s.first.Store(first)
	deleted := tombstones{before: s.meta.before, tenants: maps.Clone(s.tombstones.Load().tenants)}
	for tenant, until := range deleted.tenants {
		if until > first {
			continue
		}
		if err := db.Delete(deletedKey(tenant), pebble.NoSync); err != nil {
			return err
		}
		delete(deleted.tenants, tenant)
	}
	s.tombstones.Store(&deleted)
	return nil
}

// oldest returns the sequence number of the oldest record on disk, or the next number if the store
// is empty. If the oldest segment is unreadable, it returns the previous value so that tombstones
// are kept.
func (s *Store) oldest() uint64 {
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
