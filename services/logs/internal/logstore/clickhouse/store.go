package clickhouse

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Store is the log store of one tenant. See logstore.SharedStore for the rules of concurrent use.
type Store struct {
	logstore.LocalState
	local    logstore.Store
	provider *Provider
	tenant   string
	closed   atomic.Bool
	// cutoff hides the records received earlier, in Unix nanoseconds, until the TTL deletes them.
	cutoff atomic.Int64

	checkpoint logstore.Checkpoint // as committed locally
	known      map[string]uint64   // version of each service that the caller has
	version    uint64              // highest version read or written
	owners     map[string]string   // replica by ownerKey, as of the last Sync
	sequences  map[string]uint64   // by replica, as of the last Sync or Commit
}

// Close implements logstore.Store.
func (s *Store) Close() error {
	s.closed.Store(true)
	return s.local.Close()
}

func (s *Store) checkOpen() error {
	if s.closed.Load() {
		return logstore.ErrClosed
	}
	return nil
}

// Retain implements logstore.Store. It only hides records, and ignores the size limit.
func (s *Store) Retain(before time.Time, _ int64) (int, error) {
	s.cutoff.Store(max(s.cutoff.Load(), blockstore.UnixNano(before)))
	return 0, s.checkOpen()
}

// NextNumber implements logstore.Store. Numbers follow the receive time, so there is no better bound.
func (s *Store) NextNumber() uint64 { return 0 }

// Size implements logstore.Store.
func (s *Store) Size() (records, bytes int64) { return 0, 0 }

// Contents implements logstore.Store.
func (s *Store) Contents(time.Time) diskspace.Contents { return diskspace.Contents{} }

// Recover implements logstore.Store.
func (s *Store) Recover() (logstore.Recovered, error) {
	clear(s.known)
	rec, err := s.local.Recover()
	s.checkpoint = rec.Checkpoint
	return rec, err
}

// nextVersion returns a version above all that were read. The clock orders it after those of failed
// inserts, which ClickHouse may still execute.
func (s *Store) nextVersion(now time.Time) uint64 {
	s.version = max(s.version+1, uint64(max(0, blockstore.UnixNano(now))))
	return s.version
}

// Commit implements logstore.Store.
func (s *Store) Commit(ctx context.Context, c *logstore.Commit) error {
	if err := s.checkOpen(); err != nil {
		return err
	}

	version := s.nextVersion(c.Time)
	local := &logstore.Commit{
		Time: c.Time, Digests: c.Digests, Fingerprints: c.Fingerprints, ExpiredFingerprints: c.ExpiredFingerprints,
		Outbox: c.Outbox, Checkpoint: c.Checkpoint,
	}
	rows, err := stateRows(c, local, s.provider.ID(), version)
	if err != nil {
		return fmt.Errorf("encode log templates: %w", err)
	}
	if err := s.insertRecords(ctx, c.Batches, version); err != nil {
		return err
	}
	if err := s.commitState(ctx, c.Time, rows, version); err != nil {
		return err
	}

	for service := range c.Templates {
		s.known[service] = version
	}
	return s.commitLocal(ctx, local)
}

// commitState inserts rows, which include the ledger with the given version, unless another replica
// has acquired something from this one since the last Sync.
func (s *Store) commitState(ctx context.Context, now time.Time, rows []stateRow, version uint64) error {
	self := s.provider.ID()
	if err := s.insertNext(ctx, self, now, rows); err != nil {
		return err
	}

	stored, err := s.provider.count(s.provider.db.Consistent(ctx), "SELECT count() FROM "+stateTable+" WHERE Tenant = ? AND Kind = ? AND Name = ? AND Version = ?",
		s.tenant, kindLedger, self, version)
	if err != nil {
		return err
	}
	if stored == 0 {
		return logstore.ErrConflict
	}
	s.sequences[self]++
	return nil
}

func (s *Store) commitLocal(ctx context.Context, c *logstore.Commit) error {
	err := s.local.Commit(ctx, c)
	if err == nil {
		s.checkpoint = c.Checkpoint
	}
	return err
}

// Clear implements logstore.Store. It starts a new epoch, which hides the templates of earlier ones,
// and waits until ClickHouse has rewritten the affected parts. Each replica, including this one,
// clears its local state in its next Sync.
func (s *Store) Clear(ctx context.Context) (int, error) {
	if err := s.checkOpen(); err != nil {
		return 0, err
	}
	if _, err := s.readState(ctx, nil, false); err != nil { // advances s.version
		return 0, err
	}

	p, epoch := s.provider, s.nextVersion(time.Time{})
	records, err := p.count(ctx, "SELECT count() FROM "+recordsTable+" FINAL WHERE Tenant = ?", s.tenant)
	if err != nil {
		return 0, err
	}
	if err := s.insertState(ctx, time.Unix(0, 0), []stateRow{{kind: kindEpoch, version: epoch}}, ""); err != nil {
		return 0, err
	}
	const wait = " SETTINGS mutations_sync = 2"
	err = p.db.Exec(ctx, "ALTER TABLE "+p.db.Local(recordsTable)+" DELETE WHERE Tenant = ? AND Epoch < ?"+wait, s.tenant, epoch)
	if err == nil {
		err = p.db.Exec(ctx, "ALTER TABLE "+p.db.Local(stateTable)+" DELETE WHERE Tenant = ? AND Epoch < ? AND Kind IN (?, ?, ?, ?)"+wait,
			s.tenant, epoch, kindService, kindHistory, kindTemplate, kindLocal)
	}
	return int(records), unavailable("delete logs", err)
}
