package assembly

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/id"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

// Trace reads a live or stored trace from all replicas. Its spans are usually on one replica, but
// an outage or a membership change can split them. It returns tracestore.ErrNotFound if there are
// none.
func (s *Querier) readAll(ctx context.Context, t id.Trace) (*reading, error) {
	found, err := s.gather(ctx, []id.Trace{t}, liveAndStored)
	if err != nil {
		return nil, err
	}
	r, err := found[0].reading, found[0].err
	if err == nil && !r.settled() {
		r.row.noteClocks(s.local.Clocks, nil, r.pic, s.local.Now())
	}
	return r, err
}

// traceResult is a trace or the error from reading it.
type found struct {
	*reading
	err error
}

// peerTraces holds one peer's parts of the requested traces.
type parts struct {
	node   string
	traces []found
}

// GetNode implements fanout.Response.
func (p *parts) GetNode() string { return p.node }

// gather reads traces from all replicas and merges their parts.
func (s *Querier) gather(ctx context.Context, traces []id.Trace, scope readScope) ([]found, error) {
	if len(traces) == 0 {
		return nil, nil
	}
	read := s.local.read
	if scope == storedOnly {
		read = s.local.readStored
	}
	own := make([]found, len(traces))
	others, err := ask(ctx, s.peers, patience, func() error {
		for i, t := range traces {
			own[i].reading, own[i].err = read(t)
		}
		return nil
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*parts, error) {
		return partsOf(ctx, c, traces, scope)
	})
	if err != nil || len(others) == 0 {
		return own, err
	}
	for i, t := range traces {
		all := []found{own[i]}
		for _, o := range others {
			all = append(all, o.traces[i])
		}
		own[i].reading, own[i].err = join(t, all)
	}
	return own, nil
}

// StoredTrace reads a trace from the store, ignoring live spans.
func (s *Local) readStored(t id.Trace) (*reading, error) {
	row, spans, err := s.Store.Trace(t)
	if err != nil {
		return nil, err
	}
	pic, err := openPicture(spans)
	if err != nil {
		return nil, err
	}
	return &reading{row: row, spans: spans, pic: pic}, nil
}

const (
	// readAhead and readAheadSpans bound the traces and spans fetched from peers at once.
	readAhead, readAheadSpans = 200, 50_000
)

// prefetch returns a function that yields the next stored trace of a selection on each call.
func (s *Querier) reader(ctx context.Context, traces []chosen) func() (*reading, error) {
	var ahead []found
	return func() (*reading, error) {
		if len(ahead) == 0 {
			n, spans := 0, 0
			var ids []id.Trace
			for ; n < len(traces) && (n == 0 || s.peers != nil && n < readAhead && spans < readAheadSpans); n++ {
				ids, spans = append(ids, traces[n].id), spans+traces[n].spans
			}
			var err error
			if ahead, err = s.gather(ctx, ids, storedOnly); err != nil {
				return nil, err
			}
			traces = traces[n:]
		}
		next := ahead[0]
		ahead = ahead[1:]
		return next.reading, next.err
	}
}

// fetchTraces reads traces from a peer, repeating the call while responses are truncated.
func partsOf(ctx context.Context, c assemblyv1.PeerServiceClient, traces []id.Trace, scope readScope) (*parts, error) {
	p, ids := new(parts), idsOf(traces)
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
			p.traces = append(p.traces, found{r, err})
		}
		p.node = resp.GetNode()
	}
	return p, nil
}

func idsOf(traces []id.Trace) [][]byte {
	ids := make([][]byte, len(traces))
	for i := range traces {
		ids[i] = traces[i][:]
	}
	return ids
}

// joinParts combines the results of all replicas. Stored parts take precedence over live ones.
func join(t id.Trace, all []found) (*reading, error) {
	var some []*reading
	var fault error
	for _, f := range all {
		if f.err == nil {
			some = append(some, f.reading)
		} else if !errors.Is(f.err, ErrNotFound) {
			fault = f.err
		}
	}
	if slices.ContainsFunc(some, (*reading).settled) {
		some = slices.DeleteFunc(some, func(r *reading) bool { return !r.settled() })
	}
	switch {
	case len(some) == 0:
		return nil, cmp.Or(fault, ErrNotFound)
	case len(some) > 1:
		r, err := unite(t, some)
		if err == nil && fault != nil {
			r.row.damage()
		}
		return r, err
	}
	r := some[0]
	if fault != nil {
		r.row.damage()
	}
	if r.pic != nil {
		return r, nil
	}
	var err error
	r.pic, err = openPicture(r.spans)
	return r, err
}

// Stored reports whether the trace has been flushed.
func (r *reading) settled() bool {
	return r.row.Summary.GetPhase() != assemblyv1.TracePhase_TRACE_PHASE_OPEN
}

// mergeParts deduplicates the spans of several parts and summarizes the result, independently of
// the order of the parts.
func unite(t id.Trace, some []*reading) (*reading, error) {
	slices.SortFunc(some, func(a, b *reading) int {
		return cmp.Or(a.row.start().Compare(b.row.start()), slices.CompareFunc(a.spans, b.spans, func(x, y Spans) int { return bytes.Compare(x.Request, y.Request) }))
	})
	var all []Spans
	var state control.State
	for _, r := range some {
		all, state = append(all, r.spans...), max(state, r.state)
	}
	if !some[0].settled() {
		return readOpen(t, all, state)
	}
	spans, p, err := distinct(all)
	if err != nil {
		return nil, err
	}
	r := &reading{spans: spans, pic: p}
	phase, decided, last := some[0].row.Summary.GetPhase(), new(samplingv1.Decision), some[0].row.Summary.GetSettleTime()
	for _, of := range some {
		s := of.row.Summary
		phase, decided.AdjustedCount = max(phase, s.GetPhase()), max(decided.AdjustedCount, s.GetAdjustedCount())
		decided.Policy = cmp.Or(decided.GetPolicy(), s.GetPolicy())
		if s.GetSettleTime().AsTime().After(last.AsTime()) {
			last = s.GetSettleTime()
		}
	}
	r.row = summarise(t, p, phase, decided)
	r.row.Summary.SettleTime = last
	for _, of := range some {
		r.row.inherit(of.row)
	}
	r.row.correctTimes(p)
	return r, nil
}

// Inherit copies the fields that cannot be derived from spans from the summary of a part.
func (r *Row) inherit(part *Row) {
	s, of := r.Summary, part.Summary
	r.remark(of.GetLeftOutSpanCount(), of.GetConflictingCopies())
	if part.Damaged {
		r.damage()
	}
	s.Provisional = s.GetProvisional() || of.GetProvisional()
	s.ReusedTraceId = cmp.Or(s.GetReusedTraceId(), of.GetReusedTraceId())
	if len(of.GetClocks()) > len(s.GetClocks()) {
		s.Clocks = of.GetClocks()
	}
}
