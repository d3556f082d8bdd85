package embedded

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Delete implements tracestore.Store. It removes summaries, which makes the spans unreachable until
// Erase removes them. It works block by block so that commits can interleave.
func (s *Store) Delete(ctx context.Context, tenant string) (traces int, err error) {
	db, done, err := s.db.Acquire()
	if err != nil {
		return 0, err
	}
	defer done()
	s.writeMu.Lock()
	// Both hold data of the tenant.
	s.chunks = chunkBuilder{}
	s.indexer = tracestore.NewIndexer()
	s.writeMu.Unlock()

	byTenant := unboundedQuery()
	byTenant.Terms = []uint64{tracestore.TenantTerm(tenant)}
	for _, at := range s.spans.SelectBlocks(byTenant) {
		n := 0
		if err = ctx.Err(); err == nil {
			n, err = s.deleteInBlock(db, tenant, at)
		}
		if traces += n; err != nil {
			break
		}
	}
	if err = errors.Join(err, s.requestErasure(db, tenant)); err != nil {
		return traces, fmt.Errorf("delete traces of tenant %s: %w", tenant, err)
	}
	return traces, nil
}

// deleteInBlock deletes the tenant's traces in a block and counts them.
func (s *Store) deleteInBlock(db *pebble.DB, tenant string, at blockstore.Location) (int, error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	w := blockdb.NewBatch(db)
	defer w.Close()

	seen := make(map[id.Trace]struct{})
	all := unboundedQuery()

	err := s.spans.ScanBlock(&all, at, func(h *blockstore.Hit) error {
		found, err := readRecord(db, h.Start, h.ID)
		if errors.Is(err, tracestore.ErrNotFound) { // the start changed or the trace was deleted
			found, err = s.lookup(db, h.ID)
		}
		if errors.Is(err, tracestore.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}

		if _, again := seen[h.ID]; again || found.summary.Tenant != tenant {
			return nil
		}

		seen[h.ID] = struct{}{}
		w.Delete(summaryKey(found.summary.Start().UnixNano(), h.ID))
		return nil
	})
	if err == nil {
		err = s.commitDeletions(w, pebble.NoSync)
	}
	return len(seen), err
}

// commitDeletions commits a batch that deletes summaries.
func (s *Store) commitDeletions(w *blockdb.Batch, o *pebble.WriteOptions) error {
	return s.rows.commit(w, func() error { return w.Commit(o) })
}

// DeleteFaults implements tracestore.Store.
func (s *Store) DeleteFaults(tenant string) error {
	db, done, err := s.db.Acquire()
	if err != nil {
		return err
	}
	defer done()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if err := db.DeleteRange(faultKey(tenant, 0), faultKey(tenant, math.MaxUint64), pebble.Sync); err != nil {
		return fmt.Errorf("delete control faults of tenant %s: %w", tenant, err)
	}
	return nil
}
