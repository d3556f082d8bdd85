package embedded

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
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Delete implements tracestore.Store. It removes summaries, which makes the spans unreachable until
// their segment is deleted. It works block by block so that commits can interleave.
func (s *Store) Delete(ctx context.Context, now time.Time, tenant string) (traces int, err error) {
	db, done, err := s.acquire()
	if err != nil {
		return 0, err
	}
	defer done()
	byTenant := unboundedQuery()
	byTenant.Terms = []uint64{blockstore.Term(termTenant, []byte(tenant), nil)}
	for _, at := range s.spans.SelectBlocks(byTenant) {
		n := 0
		if err = ctx.Err(); err == nil {
			n, err = s.deleteInBlock(db, now, tenant, at)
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
func (s *Store) deleteInBlock(db *pebble.DB, now time.Time, tenant string, at blockstore.Location) (int, error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	w := batchWriter{batch: db.NewBatch()}
	defer w.batch.Close()
	others, seen := tracestore.Commit{Time: now, Totals: s.totals}, make(map[id.Trace]struct{})
	all := unboundedQuery()
	err := s.spans.ScanBlock(&all, at, func(h *blockstore.Hit) error {
		found, err := readRecord(db, h.Start, h.ID)
		if errors.Is(err, tracestore.ErrNotFound) { // the start changed or the trace was deleted
			found, err = s.lookup(db, h.ID)
		}
		_, again := seen[h.ID]
		if errors.Is(err, tracestore.ErrNotFound) || err == nil && (again || !slices.Contains(found.summary.Tenants, tenant)) {
			return nil
		}
		if err != nil {
			return err
		}
		seen[h.ID] = struct{}{}
		rest, err := s.withoutTenant(tenant, h.ID, found)
		if rest != nil {
			others.Fragments = append(others.Fragments, *rest)
		} else {
			w.delete(summaryKey(found.summary.Start().UnixNano(), h.ID))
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
func (s *Store) withoutTenant(tenant string, t id.Trace, found *traceRecord) (*tracestore.Fragment, error) {
	if len(found.summary.Tenants) == 1 {
		return nil, nil
	}
	spans, corrupt, err := s.readChunks(found.locations)
	if err != nil {
		return nil, err
	}
	tv, err := model.ParseView(spans)
	if err != nil {
		return nil, err
	}
	rest := slices.DeleteFunc(tv.Entries, func(e model.Entry) bool { return tv.Sources[e.Part].Tenant == tenant })
	if len(rest) == 0 {
		return nil, nil
	}
	tv.Reset(tv.Sources, rest)
	prev := found.summary.Proto
	summary := model.Summarize(t, tv, prev.GetPhase(), &samplingv1.Decision{Policy: prev.GetPolicy(), AdjustedCount: prev.GetAdjustedCount()})
	summary.Proto.Provisional, summary.Proto.SettleTime = prev.GetProvisional(), prev.GetSettleTime()
	summary.Annotate(prev.GetTruncatedSpanCount(), prev.GetConflictingCopies())
	if corrupt {
		summary.MarkCorrupt()
	}
	left := model.Encode(new(otlp.Writer), tv.Sources, rest, threshold.State{})
	return &tracestore.Fragment{Trace: t, Summary: summary, Spans: left, ReplacesAll: true}, nil
}
