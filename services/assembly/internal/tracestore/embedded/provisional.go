package embedded

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Provisional implements tracestore.Store.
func (s *Store) Provisional(limit int) ([]tracestore.Provisional, error) {
	db, done, err := s.db.Acquire()
	if err != nil {
		return nil, err
	}
	defer done()
	var all []tracestore.Provisional
	err = blockdb.Scan(db, prefixProvisional, func(key, value []byte) error {
		all = append(all, tracestore.Provisional{Trace: id.Trace(key[1:]), Tenant: string(key[1+len(id.Trace{}):]), Proposal: slices.Clone(value)})
		if len(all) == limit {
			return errStopScan
		}
		return nil
	})
	if err != nil && !errors.Is(err, errStopScan) {
		return nil, fmt.Errorf("read provisional decisions: %w", err)
	}
	return all, nil
}

// MarkReconciled implements tracestore.Store.
func (s *Store) MarkReconciled(_ context.Context, now time.Time, traces []model.TraceKey, amended []tracestore.Fragment) error {
	if len(traces) == 0 {
		return nil
	}

	db, done, err := s.db.Acquire()
	if err != nil {
		return err
	}
	defer done()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	// Do not restore deleted traces.
	var existing []tracestore.Fragment
	for _, f := range amended {
		if _, err := s.lookup(db, f.Key().Digest()); !errors.Is(err, tracestore.ErrNotFound) {
			existing = append(existing, f)
		}
	}
	if len(existing) > 0 { // a crash after this commit only repeats the amendment
		if err := s.commit(db, &tracestore.Commit{Time: now, Fragments: existing}); err != nil {
			return err
		}
	}

	w := blockdb.NewBatch(db)
	defer w.Close()

	for _, t := range traces {
		w.Delete(provisionalKey(t))
		err := s.updateSummary(db, w, t, func(ts *model.TraceSummary) { ts.Proto.Provisional = false })
		if err != nil {
			return err
		}
	}
	if err := w.Commit(pebble.Sync); err != nil {
		return fmt.Errorf("mark %d traces reconciled: %w", len(traces), err)
	}
	return nil
}
