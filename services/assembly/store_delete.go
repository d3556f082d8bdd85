package assembly

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Delete implements tracestore.Store. It removes summaries, which makes the spans unreachable until
// their segment is deleted. It works block by block so that commits can interleave.
func (s *diskStore) Delete(ctx context.Context, now time.Time, tenant string) (traces int, err error) {
	db, done, err := s.use()
	if err != nil {
		return 0, err
	}
	defer done()
	theirs := everything()
	theirs.Terms = []uint64{blockstore.Term(termTenant, []byte(tenant), nil)}
	for _, at := range s.spans.Choose(theirs) {
		n := 0
		if err = ctx.Err(); err == nil {
			n, err = s.deleteIn(db, now, tenant, at)
		}
		if traces += n; err != nil {
			break
		}
	}
	if err = errors.Join(err, db.LogData(nil, pebble.Sync)); err != nil {
		return traces, fmt.Errorf("delete traces of tenant %s: %w", tenant, err)
	}
	return traces, nil
}

// deleteInBlock deletes the tenant's spans from the traces in a block and counts those traces.
func (s *diskStore) deleteIn(db *pebble.DB, now time.Time, tenant string, at blockstore.Place) (int, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	w := writer{batch: db.NewBatch()}
	defer w.batch.Close()
	others, seen := Commit{Time: now, Totals: s.totals}, make(map[id.Trace]struct{})
	all := everything()
	err := s.spans.Look(&all, at, func(h *blockstore.Hit) error {
		found, err := storedAt(db, h.Start, h.ID)
		if errors.Is(err, ErrNotFound) { // the start changed or the trace was deleted
			found, err = s.lookUp(db, h.ID)
		}
		_, again := seen[h.ID]
		if errors.Is(err, ErrNotFound) || err == nil && (again || !slices.Contains(found.row.Tenants, tenant)) {
			return nil
		}
		if err != nil {
			return err
		}
		seen[h.ID] = struct{}{}
		rest, err := s.without(tenant, h.ID, found)
		if rest != nil {
			others.Fragments = append(others.Fragments, *rest)
		} else {
			w.delete(rowKey(found.row.start().UnixNano(), h.ID))
		}
		return err
	})
	if err == nil {
		err = w.commit(pebble.NoSync)
	}
	if err == nil && len(others.Fragments) > 0 {
		err = s.commit(db, &others)
	}
	return len(seen), err
}

// withoutTenant returns the spans of all other tenants, or nil if there are none.
func (s *diskStore) without(tenant string, t id.Trace, found *stored) (*Fragment, error) {
	if len(found.row.Tenants) == 1 {
		return nil, nil
	}
	spans, damaged, err := s.read(found.places)
	if err != nil {
		return nil, err
	}
	p, err := openPicture(spans)
	if err != nil {
		return nil, err
	}
	rest := slices.DeleteFunc(p.entries, func(e entry) bool { return p.sources[e.part].tenant == tenant })
	if len(rest) == 0 {
		return nil, nil
	}
	p.lay(p.sources, rest)
	was := found.row.Summary
	row := summarise(t, p, was.GetPhase(), &samplingv1.Decision{Policy: was.GetPolicy(), AdjustedCount: was.GetAdjustedCount()})
	row.Summary.Provisional, row.Summary.SettleTime = was.GetProvisional(), was.GetSettleTime()
	row.remark(was.GetLeftOutSpanCount(), was.GetConflictingCopies())
	if damaged {
		row.damage()
	}
	left := write(new(otlp.Writer), p.sources, rest, threshold.State{})
	return &Fragment{Trace: t, Row: row, Spans: left, Whole: true}, nil
}
