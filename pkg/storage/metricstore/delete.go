package metricstore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/pkg/storage/pebbledb"
	"github.com/triflow/triflow/pkg/tenant"
)

// busyRetryInterval is how often a deletion checks whether the queries of a TSDB have ended.
const busyRetryInterval = 20 * time.Millisecond

// tenantRanges returns the ranges that contain all keys of some kinds for a tenant.
func tenantRanges(tenant string, kinds ...byte) (ranges []pebble.KeyRange) {
	for _, kind := range kinds {
		start := tenantKey(kind, tenant)

		end := slices.Clone(start)
		end[len(end)-1]++ // UTF-8 has no byte 0xff

		ranges = append(ranges, pebble.KeyRange{Start: start, End: end})
	}

	return ranges
}

func summaryRanges(tenant string) []pebble.KeyRange {
	return tenantRanges(tenant, keySummary, keySummaryPartition)
}

func telemetryRanges(tenant string) []pebble.KeyRange {
	return append(summaryRanges(tenant), tenantRanges(tenant, keyDerived, keyPoints, keyExemplars, keyDescriptor)...)
}

// deleteSeries durably deletes the series, exemplars, metadata and summaries of the context's tenant,
// unless d has been applied. It waits until no query reads the TSDB of the tenant. The ledger, the
// positions and the update logs remain.
func (s *Store) deleteSeries(ctx context.Context, d delivery) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.calls.Done()

	if err := diskspace.CheckWritable(s.opts.Dir); err != nil {
		return err
	}

	name := tenant.FromContext(ctx)

	err := s.clearTenant(name, d)
	for errors.Is(err, errBusy) {
		if err = ctxtime.Sleep(ctx, busyRetryInterval); err == nil {
			err = s.clearTenant(name, d)
		}
	}

	if err != nil {
		return fmt.Errorf("delete series: %w", err)
	}

	return s.purge(ctx, telemetryRanges(name))
}

// clearTenant replaces the data of a tenant with empty stores. It may fail with errBusy.
func (s *Store) clearTenant(name string, d delivery) error {
	s.maintainMu.Lock()
	defer s.maintainMu.Unlock()

	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	x := &transaction{store: s, batch: s.kv.NewBatch()}
	defer x.batch.Close()

	if !x.advance(name, d) {
		return x.err
	}

	old := s.tenant(name)
	if old == nil {
		return x.batch.Commit(pebble.Sync)
	}

	if err := old.samples.remove(); err != nil {
		return err
	}

	for _, keys := range telemetryRanges(name) {
		x.check(x.batch.DeleteRange(keys.Start, keys.End, nil))
	}

	if x.err != nil {
		return x.err
	}
	if err := x.batch.Commit(pebble.Sync); err != nil {
		return err
	}

	return s.replaceTenant(old)
}

// replaceTenant discards the indexes and the active series of a tenant whose keys have been deleted.
func (s *Store) replaceTenant(old *tenantStore) error {
	t, err := s.newTenant(old.name)
	if err != nil {
		return err
	}

	t.lastWrite = old.lastWrite
	t.updates = old.updates
	t.exported.Store(old.exported.Load())

	s.expireActive(old, math.MaxInt64)
	s.addTenant(t)

	return nil
}

// purge removes the deleted keys in some ranges from the files of Pebble.
func (s *Store) purge(ctx context.Context, ranges []pebble.KeyRange) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.calls.Done()

	// A snapshot must not copy a WAL file while the file is deleted.
	s.maintainMu.Lock()
	defer s.maintainMu.Unlock()

	return pebbledb.PurgeRanges(ctx, vfs.Default, filepath.Join(s.opts.Dir, pointsDir), s.kv, ranges)
}

// removeAtomically deletes a subdirectory of the store in root. After a crash, dir is complete or
// missing, and Open deletes the rest.
func removeAtomically(root, dir string) error {
	deleted := filepath.Join(root, deletedDir)
	if err := os.RemoveAll(deleted); err != nil {
		return err
	}
	if err := os.Rename(dir, deleted); err != nil {
		return ignoreNotExist(err)
	}

	parent, err := os.Open(filepath.Dir(dir))
	if err != nil {
		return err
	}
	if err := errors.Join(parent.Sync(), parent.Close()); err != nil {
		return err
	}

	return os.RemoveAll(deleted)
}
