package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/pkg/trace/skew"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// MaxFaults is the number of control-flow faults that a replica keeps per tenant.
const MaxFaults = 1000

// Local reads the data of this replica only. It is safe for concurrent use.
type Local struct {
	Live          *livetraces.Buffer
	Store         tracestore.Store
	FaultRegistry *tenant.Map[*control.FaultRegistry]
	Clocks        *tenant.Map[*skew.Estimator]
	Ledger        func(tenant string) *assemblyv1.GetLedgerResponse
	Quality       func(tenant string) *assemblyv1.ListQualityResponse
	Forget        func(tenant string) // discards in-memory data derived from traces
	Now           func() time.Time
}

// Trace reads a live or stored trace. Once a trace is stored, its late spans are visible only after
// they are flushed too. It returns tracestore.ErrNotFound for an unknown trace.
func (l *Local) Trace(ctx context.Context, t model.TraceKey) (*Trace, error) {
	live := l.Live.Snapshots(t.Tenant, t.ID)[0] // read first, so that a concurrent flush cannot hide the trace
	summary, spans, err := l.Store.Trace(ctx, t)
	if errors.Is(err, tracestore.ErrNotFound) && len(live.Spans) > 0 {
		return newLiveTrace(t.ID, live.Spans, live.State)
	}
	if err != nil {
		return nil, err
	}
	if len(spans) == 0 {
		return nil, fmt.Errorf("read trace %s: stored spans are corrupt", t.ID)
	}
	r := &Trace{Summary: summary, Spans: spans}
	r.View, err = model.ParseView(spans)
	return r, err
}

func newLiveTrace(t id.Trace, spans []model.Spans, state control.State) (*Trace, error) {
	spans, view, err := model.Deduplicate(spans)
	if err != nil {
		return nil, err
	}
	return &Trace{Summary: model.Summarize(t, view, assemblyv1.TracePhase_TRACE_PHASE_OPEN, nil), Spans: spans, View: view, State: state}, nil
}

// liveCopyBatch is the number of live traces that a search copies at once.
const liveCopyBatch = 20

// StoredTrace reads a trace from the store, ignoring live spans.
func (l *Local) StoredTrace(ctx context.Context, t model.TraceKey) (*Trace, error) {
	summary, spans, err := l.Store.Trace(ctx, t)
	if err != nil {
		return nil, err
	}
	view, err := model.ParseView(spans)
	if err != nil {
		return nil, err
	}
	return &Trace{Summary: summary, Spans: spans, View: view}, nil
}

// Faults returns a tenant's control-flow faults on this replica.
func (l *Local) Faults(tenant string) ([]*assemblyv1.ControlFault, error) {
	all, _, err := l.FaultRegistry.Peek(tenant).List(control.Query{Limit: MaxFaults})
	return all, err
}

// Delete deletes the stored traces of a tenant and the data derived from them, and returns the
// number of traces.
func (l *Local) Delete(ctx context.Context, tenant string) (int, error) {
	l.Forget(tenant) // first, so that later commits do not store the faults again
	if err := l.Store.DeleteFaults(tenant); err != nil {
		return 0, err
	}
	return l.Store.Delete(ctx, tenant)
}

// StartTimes calls visit with the index and start of each trace that is stored locally.
func (l *Local) StartTimes(ctx context.Context, tenant string, traces []id.Trace, visit func(i int, start int64)) error {
	for i, t := range traces {
		summary, err := l.Store.Summary(ctx, model.TraceKey{Tenant: tenant, ID: t})
		if errors.Is(err, tracestore.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		visit(i, summary.Start().UnixNano())
	}
	return nil
}

// liveSummaries summarizes up to limit live traces in order. It skips those that are partly stored,
// because the store search finds them.
func (l *Local) liveSummaries(ctx context.Context, q *tracestore.Query, found []model.Match, limit int) (summaries []*model.TraceSummary, err error) {
	tenant := q.Tenant
	for chunk := range slices.Chunk(found, liveCopyBatch) {
		if len(summaries) >= limit {
			break
		}
		var fresh []id.Trace
		var places []blockstore.Position
		for _, at := range chunk {
			if _, err := l.Store.Summary(ctx, model.TraceKey{Tenant: tenant, ID: at.Trace}); errors.Is(err, tracestore.ErrNotFound) {
				fresh, places = append(fresh, at.Trace), append(places, at.Position)
			} else if err != nil {
				return nil, err
			}
		}
		for i, u := range l.Live.Snapshots(tenant, fresh...) {
			if len(u.Spans) == 0 {
				continue // flushed concurrently
			}
			r, err := newLiveTrace(fresh[i], u.Spans, u.State)
			if err != nil {
				return nil, err
			}
			if len(q.Filters) > 0 && !r.matches(q) {
				continue // the live search cannot evaluate conditions on the summary
			}
			r.Summary.SetClocks(l.Clocks.Peek(tenant), nil, r.View, l.Now())
			r.Summary.FoundAt = places[i]
			summaries = append(summaries, r.Summary)
		}
	}
	return summaries[:min(len(summaries), limit)], nil
}
