package api

import (
	"context"
	"fmt"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/query"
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

func (srv *peerServer) ReadTraces(ctx context.Context, req *assemblyv1.ReadTracesRequest) (*assemblyv1.ReadTracesResponse, error) {
	traces, err := parseTraceIDs(req.GetTraceIds())
	if err != nil {
		return nil, err
	}
	read := srv.local.Trace
	if req.GetStored() {
		read = srv.local.StoredTrace
	}
	resp := &assemblyv1.ReadTracesResponse{Node: srv.node}
	for bytes := 0; len(resp.Parts) < len(traces) && bytes < maxPartBytes && ctx.Err() == nil; {
		part, err := query.EncodePart(read(ctx, model.TraceKey{Tenant: tenant.FromContext(ctx), ID: traces[len(resp.Parts)]}))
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

func (srv *peerServer) FindTraces(ctx context.Context, req *assemblyv1.FindTracesRequest) (*assemblyv1.FindTracesResponse, error) {
	traces, err := parseTraceIDs(req.GetTraceIds())
	if err != nil {
		return nil, err
	}
	resp := &assemblyv1.FindTracesResponse{Node: srv.node}
	err = srv.local.StartTimes(ctx, tenant.FromContext(ctx), traces, func(i int, start int64) {
		resp.Positions = append(resp.Positions, &assemblyv1.TracePosition{Index: uint32(i), Start: start})
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return resp, nil
}

func (srv *peerServer) SearchStored(ctx context.Context, req *assemblyv1.SearchStoredRequest) (*assemblyv1.SearchStoredResponse, error) {
	q, violations := parseQuery(req.GetTraces())
	if err := violations.Err(); err != nil {
		return nil, err
	}
	q.Tenant, q.Cursor = tenant.FromContext(ctx), string(req.GetCursor())
	page, err := srv.local.Store.Search(ctx, q)
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &assemblyv1.SearchStoredResponse{Node: srv.node, Cursor: []byte(page.Cursor)}
	for _, summary := range page.Traces {
		summary.Outline = nil // only needed for aggregation
		b, err := model.AppendSummary(nil, summary)
		if err != nil {
			return nil, toStatus(err)
		}
		resp.Summaries = append(resp.Summaries, b)
	}
	return resp, nil
}

func (srv *peerServer) SearchLive(ctx context.Context, req *assemblyv1.SearchLiveRequest) (*assemblyv1.SearchLiveResponse, error) {
	q, violations := parseQuery(req.GetTraces())
	if err := violations.Err(); err != nil {
		return nil, err
	}
	q.Tenant = tenant.FromContext(ctx)
	found, more := srv.local.Live.Search(&q)
	resp := &assemblyv1.SearchLiveResponse{Node: srv.node, More: more}
	for _, at := range found {
		resp.Positions = append(resp.Positions, &assemblyv1.LiveTracePosition{TraceId: at.Trace[:], Start: at.Position.Start})
	}
	return resp, nil
}

func (srv *peerServer) AggregateTraces(ctx context.Context, req *assemblyv1.PeerServiceAggregateTracesRequest) (*assemblyv1.PeerServiceAggregateTracesResponse, error) {
	q, by, _, err := parseAggregation(req.GetTraces())
	if err != nil {
		return nil, err
	}
	q.Tenant = tenant.FromContext(ctx)
	table, err := srv.local.Store.Aggregate(ctx, q, by)
	if err != nil {
		return nil, toStatus(err)
	}
	groups, other := table.Top(tracestore.MaxAggregateGroups)
	resp := &assemblyv1.PeerServiceAggregateTracesResponse{Node: srv.node, Other: query.EncodeGroup("", &other)}
	for _, r := range groups {
		resp.Groups = append(resp.Groups, query.EncodeGroup(r.Key, r.Group))
	}
	return resp, nil
}

func (srv *peerServer) ReadCounts(ctx context.Context, _ *assemblyv1.ReadCountsRequest) (*assemblyv1.ReadCountsResponse, error) {
	return &assemblyv1.ReadCountsResponse{Node: srv.node, Ledger: srv.local.Ledger(tenant.FromContext(ctx)), Quality: srv.local.Quality(tenant.FromContext(ctx))}, nil
}

func (srv *peerServer) ReadFaults(ctx context.Context, _ *assemblyv1.ReadFaultsRequest) (*assemblyv1.ReadFaultsResponse, error) {
	all, err := srv.local.Faults(tenant.FromContext(ctx))
	if err != nil {
		return nil, toStatus(err)
	}
	return &assemblyv1.ReadFaultsResponse{Node: srv.node, Faults: all}, nil
}

func (srv *peerServer) DeleteSpans(ctx context.Context, _ *assemblyv1.DeleteSpansRequest) (*assemblyv1.DeleteSpansResponse, error) {
	n, err := srv.local.Delete(ctx, tenant.FromContext(ctx))
	if err != nil {
		return nil, toStatus(err)
	}
	return &assemblyv1.DeleteSpansResponse{Node: srv.node, Traces: uint64(n)}, nil
}
