package query

import (
	"context"
	"fmt"

	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/fanout"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/reservoir"
)

// DroppedQuery selects a sample of the traces that sampling has dropped.
type DroppedQuery struct {
	// The sample has at most Limit traces that start after Start and not after End, in Unix milliseconds.
	Start, End int64
	Limit      int
}

// Dropped returns the matching traces in the reservoir of this replica.
func (l *Local) Dropped(tenant string, q DroppedQuery) []reservoir.Trace {
	return l.Reservoir.Sample(tenant, q.Start, q.End, q.Limit)
}

// Dropped returns the matching traces in the reservoirs of all replicas. q.Limit applies to each replica.
func (qr *Querier) Dropped(ctx context.Context, q DroppedQuery) (traces []reservoir.Trace, err error) {
	req := &assemblyv1.ReadDroppedTracesRequest{Start: q.Start, End: q.End, Limit: int32(q.Limit)}

	remote, err := fanout.Call(ctx, qr.peers, fanout.QueryTimeout, func() error {
		traces = qr.local.Dropped(tenant.FromContext(ctx), q)
		return nil
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.ReadDroppedTracesResponse, error) {
		return c.ReadDroppedTraces(ctx, req)
	})
	if err != nil {
		return nil, err
	}

	for _, resp := range remote {
		for _, encoded := range resp.GetTraces() {
			t, err := parseDropped(encoded)
			if err != nil {
				return nil, fmt.Errorf("read dropped trace of %s: %w", resp.GetNode(), err)
			}

			traces = append(traces, t)
		}
	}
	return traces, nil
}

// ViewDropped returns the view of a dropped trace, corrected for clock skew.
func (qr *Querier) ViewDropped(ctx context.Context, t *reservoir.Trace) (*model.TraceView, error) {
	_, view, err := model.Deduplicate(t.Spans)
	if err != nil {
		return nil, err
	}

	summary := model.Summarize(t.ID, view, assemblyv1.TracePhase_TRACE_PHASE_SETTLED, nil)
	summary.SetClocks(qr.local.Clocks.Peek(tenant.FromContext(ctx)), nil, view, qr.local.Now())
	view.Align(summary.Clocks())

	return view, nil
}

// EncodeDropped converts a dropped trace for a peer response.
func EncodeDropped(t reservoir.Trace) *assemblyv1.DroppedTrace {
	return &assemblyv1.DroppedTrace{TraceId: t.ID[:], Part: EncodePart(livetraces.Snapshot{Spans: t.Spans}), Failed: t.Failed, Weight: t.Weight}
}

// parseDropped is the inverse of EncodeDropped.
func parseDropped(in *assemblyv1.DroppedTrace) (reservoir.Trace, error) {
	part, err := parsePart(in.GetPart())

	t := reservoir.Trace{Spans: part.Spans, Failed: in.GetFailed(), Weight: in.GetWeight()}
	copy(t.ID[:], in.GetTraceId())

	return t, err
}
