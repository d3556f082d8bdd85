package assembly

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/id"
)

// Provisional implements tracestore.Store.
func (s *diskStore) Provisional(limit int) ([]Provisional, error) {
	db, done, err := s.use()
	if err != nil {
		return nil, err
	}
	defer done()
	var all []Provisional
	enough := errors.New("stop iteration")
	err = each(db, []byte{prefixProvisional}, func(key, value []byte) error {
		all = append(all, Provisional{Trace: id.Trace(key[1:]), Proposal: append([]byte(nil), value...)})
		if len(all) == limit {
			return enough
		}
		return nil
	})
	if err != nil && !errors.Is(err, enough) {
		return nil, fmt.Errorf("read provisional decisions: %w", err)
	}
	return all, nil
}

// MarkReconciled implements tracestore.Store.
func (s *diskStore) Agree(now time.Time, traces []id.Trace, amended []Fragment) error {
	if len(traces) == 0 {
		return nil
	}
	db, done, err := s.use()
	if err != nil {
		return err
	}
	defer done()
	s.writing.Lock()
	defer s.writing.Unlock()
	amended = slices.DeleteFunc(amended, func(f Fragment) bool { // do not restore deleted traces
		_, ok := s.spans.Find(f.Trace)
		return !ok
	})
	if len(amended) > 0 { // a crash after this commit only repeats the amendment
		if err := s.commit(db, &Commit{Time: now, Fragments: amended, Totals: s.totals}); err != nil {
			return err
		}
	}
	w := writer{batch: db.NewBatch()}
	defer w.batch.Close()
	for _, t := range traces {
		w.delete(provisionalKey(t))
		if err := s.agree(db, &w, t); err != nil {
			return err
		}
	}
	if err := w.commit(pebble.Sync); err != nil {
		return fmt.Errorf("mark %d traces reconciled: %w", len(traces), err)
	}
	return nil
}

// clearProvisional clears the flag in the summary of a trace, if it is stored.
func (s *diskStore) agree(db *pebble.DB, w *writer, t id.Trace) error {
	found, err := s.lookUp(db, t)
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	found.row.Summary.Provisional = false
	b, err := appendStored(nil, found)
	w.set(rowKey(found.row.start().UnixNano(), t), b)
	return err
}
