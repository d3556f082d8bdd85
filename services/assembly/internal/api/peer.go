package api

import (
	"context"
	"fmt"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/query"
	"github.com/triflow/triflow/services/assembly/internal/tail"
)

// peerServer implements PeerService from local data only.
type peerServer struct {
	assemblyv1.UnimplementedPeerServiceServer
	node  string
	local *query.Local
	tails *tail.Hub
}

// NewPeerServer returns the PeerService of the replica named node.
func NewPeerServer(node string, local *query.Local, tails *tail.Hub) assemblyv1.PeerServiceServer {
	return &peerServer{node: node, local: local, tails: tails}
}

func (srv *peerServer) Identify(context.Context, *assemblyv1.IdentifyRequest) (*assemblyv1.IdentifyResponse, error) {
	return &assemblyv1.IdentifyResponse{Node: srv.node}, nil
}

const (
	// maxPeerTraceIDs bounds the trace IDs in a peer request.
	maxPeerTraceIDs = 1000
	// maxPartBytes is the size at which a response is truncated. The caller requests the rest.
	maxPartBytes = 32 << 20
)

func (srv *peerServer) ReadLiveTraces(ctx context.Context, req *assemblyv1.ReadLiveTracesRequest) (*assemblyv1.ReadLiveTracesResponse, error) {
	traces, err := parseTraceIDs(req.GetTraceIds())
	if err != nil {
		return nil, err
	}

	resp := &assemblyv1.ReadLiveTracesResponse{Node: srv.node}
	for bytes := 0; len(resp.Parts) < len(traces) && bytes < maxPartBytes && ctx.Err() == nil; {
		part := query.EncodePart(srv.local.Live.Snapshot(tenant.FromContext(ctx), traces[len(resp.Parts)]))
		for _, spans := range part.GetSpans() {
			bytes += len(spans)
		}

		resp.Parts = append(resp.Parts, part)
	}
	return resp, nil
}

func (srv *peerServer) ReadDroppedTraces(ctx context.Context, req *assemblyv1.ReadDroppedTracesRequest) (*assemblyv1.ReadDroppedTracesResponse, error) {
	q := query.DroppedQuery{Start: req.GetStart(), End: req.GetEnd(), Limit: int(req.GetLimit())}
	if q.Limit < 0 || q.Limit > maxPeerTraceIDs {
		return nil, rpc.InvalidArgument("limit", fmt.Sprintf("must be between 0 and %d, got %d", maxPeerTraceIDs, q.Limit))
	}

	resp := &assemblyv1.ReadDroppedTracesResponse{Node: srv.node}
	for _, t := range srv.local.Dropped(tenant.FromContext(ctx), q) {
		resp.Traces = append(resp.Traces, query.EncodeDropped(t))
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

func (srv *peerServer) ReadCounts(ctx context.Context, _ *assemblyv1.ReadCountsRequest) (*assemblyv1.ReadCountsResponse, error) {
	name := tenant.FromContext(ctx)

	return &assemblyv1.ReadCountsResponse{
		Node: srv.node, Ledger: srv.local.Ledger(name), Quality: srv.local.Quality(name), Saved: srv.local.SavedLedgers.OfTenant(name),
	}, nil
}

func (srv *peerServer) SaveLedgers(_ context.Context, req *assemblyv1.SaveLedgersRequest) (*assemblyv1.SaveLedgersResponse, error) {
	for i, l := range req.GetLedgers() {
		if l.GetNode() == "" {
			return nil, rpc.InvalidArgument(fmt.Sprintf("ledgers[%d].node", i), "must not be empty")
		}
	}

	if err := srv.local.SavedLedgers.Save(req.GetLedgers()); err != nil {
		return nil, toStatus(err)
	}
	return &assemblyv1.SaveLedgersResponse{Node: srv.node}, nil
}

func (srv *peerServer) ReadFaults(ctx context.Context, _ *assemblyv1.ReadFaultsRequest) (*assemblyv1.ReadFaultsResponse, error) {
	all, err := srv.local.Faults(tenant.FromContext(ctx))
	if err != nil {
		return nil, toStatus(err)
	}
	return &assemblyv1.ReadFaultsResponse{Node: srv.node, Faults: all}, nil
}

func (srv *peerServer) DeleteDerived(ctx context.Context, _ *assemblyv1.DeleteDerivedRequest) (*assemblyv1.DeleteDerivedResponse, error) {
	if err := srv.local.DeleteDerived(ctx, tenant.FromContext(ctx)); err != nil {
		return nil, toStatus(err)
	}
	return &assemblyv1.DeleteDerivedResponse{Node: srv.node}, nil
}
