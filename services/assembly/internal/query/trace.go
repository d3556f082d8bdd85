package query

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/fanout"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Trace is a snapshot of a live or stored trace.
type Trace struct {
	Summary *model.TraceSummary
	Spans   []model.Spans
	View    *model.TraceView // indexes Spans in order
	// State is the control-flow state of a live trace.
	State control.State
}

// Stored reports whether the trace has been flushed.
func (t *Trace) Stored() bool {
	return t.Summary.Proto.GetPhase() != assemblyv1.TracePhase_TRACE_PHASE_OPEN
}

// Trace reads a stored trace, or else a live trace from all replicas. Once a trace is stored, its late
// spans are visible only after they are flushed too. It returns tracestore.ErrNotFound for an unknown
// trace.
func (qr *Querier) Trace(ctx context.Context, t id.Trace) (*Trace, error) {
	key := model.TraceKey{Tenant: tenant.FromContext(ctx), ID: t}
	var entities entity.Cache
	if r, err := readStored(ctx, qr.local.Store, key, &entities); !errors.Is(err, tracestore.ErrNotFound) {
		return r, err
	}

	var live *Trace
	if err := qr.visitLive(ctx, []id.Trace{t}, func(_ int, found *Trace) { live = found }); err != nil {
		return nil, err
	}
	// The trace may have been flushed since the first read.
	if r, err := readStored(ctx, qr.local.Store, key, &entities); live == nil || !errors.Is(err, tracestore.ErrNotFound) {
		return r, err
	}
	live.Summary.SetClocks(qr.local.Clocks.Peek(key.Tenant), nil, live.View, qr.local.Now())
	return live, nil
}

// StoredSummary returns the summary of a stored trace, or tracestore.ErrNotFound.
func (qr *Querier) StoredSummary(ctx context.Context, t id.Trace) (*model.TraceSummary, error) {
	return qr.local.Store.Summary(ctx, model.TraceKey{Tenant: tenant.FromContext(ctx), ID: t})
}

// AnalysisBytes estimates the memory for the spans of a trace, their view and one analysis, such as the critical path.
func AnalysisBytes(spans []model.Spans) (total int64) {
	// Reading or deduplicating the spans copies them once. bytesPerSpan is a guess.
	const copies, bytesPerSpan = 2, 512

	for i := range spans {
		total += int64(copies*len(spans[i].Request) + bytesPerSpan*spans[i].Count())
	}
	return total
}

func readStored(ctx context.Context, from tracestore.Getter, t model.TraceKey, entities *entity.Cache) (*Trace, error) {
	summary, spans, err := from.Trace(ctx, t)
	if err != nil {
		return nil, err
	}
	if len(spans) == 0 {
		return nil, fmt.Errorf("read trace %s: %w", t.ID, errCorrupt)
	}

	// A query reads one trace at a time.
	if err := membudget.Reserve(ctx, AnalysisBytes(spans)); err != nil {
		return nil, err
	}

	view, err := model.ParseViewCached(spans, entities)
	return &Trace{Summary: summary, Spans: spans, View: view}, err
}

var errCorrupt = errors.New("stored spans are corrupt")

// visitLive merges the unflushed spans of traces, which an outage or a membership change can split
// among replicas. It calls visit for each trace that has such spans, and copies one trace at a time.
func (qr *Querier) visitLive(ctx context.Context, traces []id.Trace, visit func(i int, t *Trace)) error {
	if len(traces) == 0 {
		return nil
	}

	fetch := func(ctx context.Context, c assemblyv1.PeerServiceClient) (*peerTraces, error) {
		return fetchLive(ctx, c, traces)
	}

	remote, err := fanout.Call(ctx, qr.peers, fanout.QueryTimeout, func() error { return nil }, fetch)
	if err != nil {
		return err
	}

	var remoteBytes int64
	for _, o := range remote {
		remoteBytes += o.sizeBytes
	}

	for i, t := range traces {
		live := qr.local.Live.Snapshot(tenant.FromContext(ctx), t)
		for _, o := range remote {
			live.Spans, live.State = append(live.Spans, o.parts[i].Spans...), max(live.State, o.parts[i].State)
		}
		if len(live.Spans) == 0 {
			continue
		}
		if len(remote) > 0 { // so that every replica returns the same result
			slices.SortFunc(live.Spans, func(a, b model.Spans) int { return bytes.Compare(a.Request, b.Request) })
		}

		if err := membudget.Reserve(ctx, remoteBytes+AnalysisBytes(live.Spans)); err != nil {
			return err
		}

		spans, view, err := model.Deduplicate(live.Spans)
		if err != nil {
			return err
		}

		visit(i, &Trace{Summary: model.Summarize(t, view, assemblyv1.TracePhase_TRACE_PHASE_OPEN, nil), Spans: spans, View: view, State: live.State})
	}
	return nil
}

// peerTraces holds one peer's parts of the requested traces.
type peerTraces struct {
	node      string
	parts     []livetraces.Snapshot
	sizeBytes int64
}

// GetNode implements fanout.Response.
func (p *peerTraces) GetNode() string { return p.node }

// fetchLive reads live traces from a peer, repeating the call while responses are truncated.
func fetchLive(ctx context.Context, c assemblyv1.PeerServiceClient, traces []id.Trace) (*peerTraces, error) {
	p, ids := new(peerTraces), make([][]byte, len(traces))
	for i := range traces {
		ids[i] = traces[i][:]
	}

	for len(p.parts) < len(traces) {
		resp, err := c.ReadLiveTraces(ctx, &assemblyv1.ReadLiveTracesRequest{TraceIds: ids[len(p.parts):]})
		if err != nil {
			return nil, err
		}
		if n := len(resp.GetParts()); n == 0 || n > len(traces)-len(p.parts) {
			return nil, fmt.Errorf("peer returned %d parts for %d traces", n, len(traces)-len(p.parts))
		}

		for _, part := range resp.GetParts() {
			live, err := parsePart(part)
			if err != nil {
				return nil, err
			}

			p.parts = append(p.parts, live)
		}

		p.node = resp.GetNode()
		p.sizeBytes += int64(proto.Size(resp))
	}
	return p, nil
}
