package query

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/fanout"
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

// Trace reads a live or stored trace from all replicas. Its spans are usually on one replica, but
// an outage or a membership change can split them. It returns tracestore.ErrNotFound if there are
// none.
func (qr *Querier) Trace(ctx context.Context, t id.Trace) (*Trace, error) {
	found, err := qr.gather(ctx, []id.Trace{t}, liveAndStored)
	if err != nil {
		return nil, err
	}
	r, err := found[0].Trace, found[0].err
	if err == nil && !r.Stored() {
		r.Summary.SetClocks(qr.local.Clocks.Peek(tenant.FromContext(ctx)), nil, r.View, qr.local.Now())
	}
	return r, err
}

// traceResult is a trace or the error from reading it.
type traceResult struct {
	*Trace
	err error
}

// peerTraces holds one peer's parts of the requested traces.
type peerTraces struct {
	node   string
	traces []traceResult
}

// GetNode implements fanout.Response.
func (p *peerTraces) GetNode() string { return p.node }

// gather reads traces from all replicas and merges their parts.
func (qr *Querier) gather(ctx context.Context, traces []id.Trace, scope readScope) ([]traceResult, error) {
	if len(traces) == 0 {
		return nil, nil
	}
	read := qr.local.Trace
	if scope == storedOnly {
		read = qr.local.StoredTrace
	}
	results := make([]traceResult, len(traces))
	remote, err := fanout.Call(ctx, qr.peers, fanout.QueryTimeout, func() error {
		for i, t := range traces {
			results[i].Trace, results[i].err = read(ctx, model.TraceKey{Tenant: tenant.FromContext(ctx), ID: t})
		}
		return nil
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*peerTraces, error) {
		return fetchTraces(ctx, c, traces, scope)
	})
	if err != nil || len(remote) == 0 {
		return results, err
	}
	for i, t := range traces {
		all := []traceResult{results[i]}
		for _, o := range remote {
			all = append(all, o.traces[i])
		}
		results[i].Trace, results[i].err = joinParts(t, all)
	}
	return results, nil
}

const (
	// readAhead and readAheadSpans bound the traces and spans fetched from peers at once.
	readAhead, readAheadSpans = 200, 50_000
)

// prefetch returns a function that yields the next stored trace of a selection on each call.
func (qr *Querier) prefetch(ctx context.Context, traces []Selected) func() (*Trace, error) {
	var ahead []traceResult
	return func() (*Trace, error) {
		if len(ahead) == 0 {
			n, spans := 0, 0
			var ids []id.Trace
			for ; n < len(traces) && (n == 0 || qr.peers != nil && n < readAhead && spans < readAheadSpans); n++ {
				ids, spans = append(ids, traces[n].ID), spans+traces[n].spans
			}
			var err error
			if ahead, err = qr.gather(ctx, ids, storedOnly); err != nil {
				return nil, err
			}
			traces = traces[n:]
		}
		next := ahead[0]
		ahead = ahead[1:]
		return next.Trace, next.err
	}
}

// fetchTraces reads traces from a peer, repeating the call while responses are truncated.
func fetchTraces(ctx context.Context, c assemblyv1.PeerServiceClient, traces []id.Trace, scope readScope) (*peerTraces, error) {
	p, ids := new(peerTraces), encodeIDs(traces)
	for len(p.traces) < len(traces) {
		resp, err := c.ReadTraces(ctx, &assemblyv1.ReadTracesRequest{TraceIds: ids[len(p.traces):], Stored: scope == storedOnly})
		if err != nil {
			return nil, err
		}
		if n := len(resp.GetParts()); n == 0 || n > len(traces)-len(p.traces) {
			return nil, fmt.Errorf("peer returned %d parts for %d traces", n, len(traces)-len(p.traces))
		}
		for _, part := range resp.GetParts() {
			r, err := parsePart(part)
			p.traces = append(p.traces, traceResult{r, err})
		}
		p.node = resp.GetNode()
	}
	return p, nil
}

func encodeIDs(traces []id.Trace) [][]byte {
	ids := make([][]byte, len(traces))
	for i := range traces {
		ids[i] = traces[i][:]
	}
	return ids
}

// joinParts combines the results of all replicas. Stored parts take precedence over live ones.
func joinParts(t id.Trace, all []traceResult) (*Trace, error) {
	var parts []*Trace
	var readErr error
	for _, f := range all {
		if f.err == nil {
			parts = append(parts, f.Trace)
		} else if !errors.Is(f.err, tracestore.ErrNotFound) {
			readErr = f.err
		}
	}
	if slices.ContainsFunc(parts, (*Trace).Stored) {
		parts = slices.DeleteFunc(parts, func(r *Trace) bool { return !r.Stored() })
	}
	switch {
	case len(parts) == 0:
		return nil, cmp.Or(readErr, tracestore.ErrNotFound)
	case len(parts) > 1:
		r, err := mergeParts(t, parts)
		if err == nil && readErr != nil {
			r.Summary.MarkCorrupt()
		}
		return r, err
	}
	r := parts[0]
	if readErr != nil {
		r.Summary.MarkCorrupt()
	}
	if r.View != nil {
		return r, nil
	}
	var err error
	r.View, err = model.ParseView(r.Spans)
	return r, err
}

// Stored reports whether the trace has been flushed.
func (t *Trace) Stored() bool {
	return t.Summary.Proto.GetPhase() != assemblyv1.TracePhase_TRACE_PHASE_OPEN
}

// mergeParts deduplicates the spans of several parts and summarizes the result, independently of
// the order of the parts.
func mergeParts(t id.Trace, parts []*Trace) (*Trace, error) {
	slices.SortFunc(parts, func(a, b *Trace) int {
		return cmp.Or(a.Summary.Start().Compare(b.Summary.Start()), slices.CompareFunc(a.Spans, b.Spans, func(x, y model.Spans) int { return bytes.Compare(x.Request, y.Request) }))
	})
	var all []model.Spans
	var state control.State
	for _, r := range parts {
		all, state = append(all, r.Spans...), max(state, r.State)
	}
	if !parts[0].Stored() {
		return newLiveTrace(t, all, state)
	}
	spans, p, err := model.Deduplicate(all)
	if err != nil {
		return nil, err
	}
	r := &Trace{Spans: spans, View: p}
	phase, decided, last := parts[0].Summary.Proto.GetPhase(), new(samplingv1.Decision), parts[0].Summary.Proto.GetSettleTime()
	for _, part := range parts {
		s := part.Summary.Proto
		phase, decided.AdjustedCount = max(phase, s.GetPhase()), max(decided.AdjustedCount, s.GetAdjustedCount())
		decided.Policy = cmp.Or(decided.GetPolicy(), s.GetPolicy())
		if s.GetSettleTime().AsTime().After(last.AsTime()) {
			last = s.GetSettleTime()
		}
	}
	r.Summary = model.Summarize(t, p, phase, decided)
	r.Summary.Proto.SettleTime = last
	for _, part := range parts {
		r.Summary.Inherit(part.Summary)
	}
	r.Summary.CorrectTimes(p)
	return r, nil
}
