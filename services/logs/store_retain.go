package logs

import (
	"fmt"
	"maps"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/storage/blockstore"
)

// deleted is what readers pass over. The room is free when all that was stored at the same time is deleted.
type deleted struct {
	// before is the time in Unix ns up to which all is deleted.
	before int64
	// tenants have the number of the record from which on theirs are not deleted.
	tenants map[string]uint64
}

func (d *deleted) has(tenant []byte, number uint64) bool { return number < d.tenants[string(tenant)] }

// Retain implements Store. Old records are gone for readers at once. For room whole segments go.
func (s *diskStore) Retain(before time.Time, maxBytes int64) (int, error) {
	db, done, err := s.use()
	if err != nil {
		return 0, err
	}
	defer done()
	s.writing.Lock()
	defer s.writing.Unlock()
	first, limit := s.first.Load(), blockstore.UnixNano(before)
	err = s.expire(db, limit)
	for err == nil {
		oldest, ok := s.records.Oldest()
		if !ok || oldest.Over >= limit && int64(s.records.Size()) <= maxBytes {
			return int(s.first.Load() - first), nil
		}
		err = s.drop(db, oldest)
	}
	return int(s.first.Load() - first), fmt.Errorf("retain log records: %w", err)
}

// expire hides the records from before a time. If there are none yet, the next commit is soon enough to note it.
func (s *diskStore) expire(db *pebble.DB, before int64) error {
	if before <= s.meta.before {
		return nil
	}
	older, now := blockstore.All(), s.meta
	older.Parts, older.MinStart, older.MaxStart = true, s.meta.before, before-1
	now.before = before
	if len(s.records.Choose(older)) > 0 {
		if err := db.Set([]byte{kindMeta}, now.append(nil), pebble.Sync); err != nil {
			return err
		}
	}
	s.meta = now
	s.deleted.Store(&deleted{before: before, tenants: s.deleted.Load().tenants})
	return nil
}

// drop makes the room of the oldest segment free.
func (s *diskStore) drop(db *pebble.DB, oldest blockstore.Segment) error {
	if s.loose && len(s.records.Pieces(oldest.Number, oldest.Blocks)) > 0 { // they go with it
		if err := db.DeleteRange([]byte{kindLoose}, []byte{kindLoose + 1}, pebble.Sync); err != nil {
			return err
		}
		s.loose = false
	}
	if err := s.records.Drop(); err != nil {
		return err
	}
	first := s.oldest()
	s.first.Store(first)
	gone := deleted{before: s.meta.before, tenants: maps.Clone(s.deleted.Load().tenants)}
	for tenant, until := range gone.tenants {
		if until > first {
			continue
		}
		if err := db.Delete(deletedKey(tenant), pebble.NoSync); err != nil {
			return err
		}
		delete(gone.tenants, tenant)
	}
	s.deleted.Store(&gone)
	return nil
}

// oldest gives the number of the first record that takes room, or of the next one to come. While none of the oldest can be read, it is what was
// the first before: what is deleted must stay so.
func (s *diskStore) oldest() uint64 {
	oldest, ok := s.records.Oldest()
	for block := 0; ok && block <= oldest.Blocks; block++ {
		if pieces := s.records.Pieces(oldest.Number, block); len(pieces) > 0 {
			number, _ := numberAndIndex(pieces[0].ID)
			return number
		}
	}
	if ok {
		return s.first.Load()
	}
	return s.meta.stored
}
