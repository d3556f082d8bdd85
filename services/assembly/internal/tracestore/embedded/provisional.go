package embedded

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Provisional implements tracestore.Store.
func (s *Store) Provisional(limit int) ([]tracestore.Provisional, error) {
	db, done, err := s.acquire()
	if err != nil {
		return nil, err
	}
	defer done()
	var all []tracestore.Provisional
	errStop := errors.New("stop iteration")
	err = scanPrefix(db, []byte{prefixProvisional}, func(key, value []byte) error {
		all = append(all, tracestore.Provisional{Trace: id.Trace(key[1:]), Proposal: append([]byte(nil), value...)})
		if len(all) == limit {
			return errStop
		}
		return nil
	})
	if err != nil && !errors.Is(err, errStop) {
		return nil, fmt.Errorf("read provisional decisions: %w", err)
	}
	return all, nil
}

// MarkReconciled implements tracestore.Store.
func (s *Store) MarkReconciled(now time.Time, traces []id.Trace, amended []tracestore.Fragment) error {
	if len(traces) == 0 {
		return nil
	}
	db, done, err := s.acquire()
	if err != nil {
		return err
	}
	defer done()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	amended = slices.DeleteFunc(amended, func(f tracestore.Fragment) bool { // do not restore deleted traces
		_, ok := s.spans.Find(f.Trace)
		return !ok
	})
	if len(amended) > 0 { // a crash after this commit only repeats the amendment
		if err := s.commit(db, &tracestore.Commit{Time: now, Fragments: amended, Totals: s.totals}); err != nil {
			return err
		}
	}
	w := batchWriter{batch: db.NewBatch()}
	defer w.batch.Close()
	for _, t := range traces {
		w.delete(provisionalKey(t))
		err := s.updateSummary(db, &w, t, func(ts *model.TraceSummary) { ts.Proto.Provisional = false })
		if err != nil {
			return err
		}
	}
	if err := w.commit(pebble.Sync); err != nil {
		return fmt.Errorf("mark %d traces reconciled: %w", len(traces), err)
	}
	return nil
}
