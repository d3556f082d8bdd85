package api

import (
	"context"
	"fmt"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/query"
	"github.com/triflow/triflow/services/assembly/internal/red"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// peerServer implements PeerService from local data only.
type peerServer struct {
	assemblyv1.UnimplementedPeerServiceServer
	node  string
	local *query.Local
}

// NewPeerServer returns the PeerService of the replica named node.
func NewPeerServer(node string, local *query.Local) assemblyv1.PeerServiceServer {
	return &peerServer{node: node, local: local}
}

const (
	// maxPeerTraceIDs bounds the trace IDs in a peer request.
	maxPeerTraceIDs = 1000
	// maxPartBytes is the size at which a response is truncated. The caller requests the rest.
	maxPartBytes = 32 << 20
)

func (v *peerServer) ReadTraces(ctx context.Context, req *assemblyv1.ReadTracesRequest) (*assemblyv1.ReadTracesResponse, error) {
	traces, err := parseTraceIDs(req.GetTraceIds())
	if err != nil {
		return nil, err
	}
	read := v.local.Trace
	if req.GetStored() {
		read = v.local.StoredTrace
	}
	resp := &assemblyv1.ReadTracesResponse{Node: v.node}
	for bytes := 0; len(resp.Parts) < len(traces) && bytes < maxPartBytes && ctx.Err() == nil; {
		part, err := query.EncodePart(read(traces[len(resp.Parts)]))
		if err != nil {
			return nil, toStatus(err)
		}
		for _, spans := range part.GetSpans() {
			bytes += len(spans)
		}
		resp.Parts = append(resp.Parts, part)
	}
	return resp, nil
}

// parseTraceIDs validates binary trace IDs.
func parseTraceIDs(ids [][]byte) ([]id.Trace, error) {
	if len(ids) > maxPeerTraceIDs {
		return nil, rpc.InvalidArgument("trace_ids", fmt.Sprintf("must have at most %d elements, got %d", maxPeerTraceIDs, len(ids)))
	}
	traces := make([]id.Trace, len(ids))
	for i, b := range ids {
		if len(b) != len(traces[i]) {
			return nil, rpc.InvalidArgument(fmt.Sprintf("trace_ids[%d]", i), fmt.Sprintf("must be %d bytes, got %d", len(traces[i]), len(b)))
		}
		traces[i] = id.Trace(b)
	}
	return traces, nil
}

func (v *peerServer) FindTraces(_ context.Context, req *assemblyv1.FindTracesRequest) (*assemblyv1.FindTracesResponse, error) {
	traces, err := parseTraceIDs(req.GetTraceIds())
	if err != nil {
		return nil, err
	}
	resp := &assemblyv1.FindTracesResponse{Node: v.node}
	err = v.local.StartTimes(traces, func(i int, start int64) {
		resp.Places = append(resp.Places, &assemblyv1.TracePlace{Index: uint32(i), Start: start})
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return resp, nil
}

func (v *peerServer) SearchRows(_ context.Context, req *assemblyv1.SearchRowsRequest) (*assemblyv1.SearchRowsResponse, error) {
	q, faults := parseQuery(req.GetTraces())
	if err := faults.Err(); err != nil {
		return nil, err
	}
	q.Cursor = string(req.GetCursor())
	page, err := v.local.Store.Search(q)
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &assemblyv1.SearchRowsResponse{Node: v.node, Cursor: []byte(page.Cursor)}
	for _, row := range page.Traces {
		row.Outline = nil // only needed for aggregation
		b, err := model.AppendSummary(nil, row)
		if err != nil {
			return nil, toStatus(err)
		}
		resp.Rows = append(resp.Rows, b)
	}
	return resp, nil
}

func (v *peerServer) SearchOpen(_ context.Context, req *assemblyv1.SearchOpenRequest) (*assemblyv1.SearchOpenResponse, error) {
	q, faults := parseQuery(req.GetTraces())
	if err := faults.Err(); err != nil {
		return nil, err
	}
	found, more := v.local.Live.Search(&q)
	resp := &assemblyv1.SearchOpenResponse{Node: v.node, More: more}
	for _, at := range found {
		resp.Places = append(resp.Places, &assemblyv1.OpenPlace{TraceId: at.ID[:], Start: at.Start})
	}
	return resp, nil
}

func (v *peerServer) TallyTraces(ctx context.Context, req *assemblyv1.TallyTracesRequest) (*assemblyv1.TallyTracesResponse, error) {
	q, by, _, err := parseAggregation(req.GetTraces())
	if err != nil {
		return nil, err
	}
	table, err := v.local.Store.Aggregate(ctx, q, by)
	if err != nil {
		return nil, toStatus(err)
	}
	rows, other := table.Top(tracestore.MaxAggregateGroups)
	resp := &assemblyv1.TallyTracesResponse{Node: v.node, Other: query.EncodeGroup("", &other)}
	for _, r := range rows {
		resp.Groups = append(resp.Groups, query.EncodeGroup(r.Key, r.Group))
	}
	return resp, nil
}

func (v *peerServer) ReadFigures(_ context.Context, req *assemblyv1.ReadFiguresRequest) (*assemblyv1.ReadFiguresResponse, error) {
	resp := &assemblyv1.ReadFiguresResponse{Node: v.node}
	var r red.Reading
	if end := req.GetStepEnd(); end != nil {
		step, whole := v.local.SpanMetrics.Step(end.AsTime())
		r, resp.Partial = step.Reading, !whole
	} else {
		window, err := parseWindow(req.GetWindow(), v.local.Now())
		if err != nil {
			return nil, err
		}
		r = v.local.SpanMetrics.Stats(window, req.GetService())
	}
	for i := range r.Nodes {
		m := query.EncodeStats(r.Nodes[i].Name, &r.Nodes[i].Figures)
		m.Kind, m.Last = query.NodeKind(r.Nodes[i].Kind), r.Nodes[i].Last
		resp.Services = append(resp.Services, m)
	}
	for i := range r.Operations {
		m := query.EncodeStats(r.Operations[i].Name, &r.Operations[i].Figures)
		m.WaitsByDesign = r.Operations[i].WaitsByDesign
		resp.Operations = append(resp.Operations, m)
	}
	for i := range r.Edges {
		m := query.EncodeStats(r.Edges[i].Server, &r.Edges[i].Figures)
		m.Client = r.Edges[i].Client
		resp.Edges = append(resp.Edges, m)
	}
	return resp, nil
}

func (v *peerServer) ReadCounts(context.Context, *assemblyv1.ReadCountsRequest) (*assemblyv1.ReadCountsResponse, error) {
	return &assemblyv1.ReadCountsResponse{Node: v.node, Ledger: v.local.Ledger(), Quality: v.local.Quality()}, nil
}

func (v *peerServer) ReadFaults(context.Context, *assemblyv1.ReadFaultsRequest) (*assemblyv1.ReadFaultsResponse, error) {
	all, err := v.local.Faults()
	if err != nil {
		return nil, toStatus(err)
	}
	return &assemblyv1.ReadFaultsResponse{Node: v.node, Faults: all}, nil
}

func (v *peerServer) DeleteSpans(ctx context.Context, req *assemblyv1.DeleteSpansRequest) (*assemblyv1.DeleteSpansResponse, error) {
	if req.GetTenant() == "" {
		return nil, rpc.InvalidArgument("tenant", "must not be empty")
	}
	n, err := v.local.Store.Delete(ctx, v.local.Now(), req.GetTenant())
	if err != nil {
		return nil, toStatus(err)
	}
	return &assemblyv1.DeleteSpansResponse{Node: v.node, Traces: uint64(n)}, nil
}
