package assembly

import (
	"context"
	"errors"
	"fmt"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

// peerServer implements PeerService from local data only.
type peerServer struct {
	assemblyv1.UnimplementedPeerServiceServer
	node  string
	local *Local
}

// NewPeerServer returns the PeerService of the replica named node.
func NewPeerServer(node string, local *Local) assemblyv1.PeerServiceServer {
	return &peerServer{node: node, local: local}
}

const (
	// maxPeerTraceIDs bounds the trace IDs in a peer request.
	maxAsked = 1000
	// maxPartBytes is the size at which a response is truncated. The caller requests the rest.
	maxPartBytes = 32 << 20
)

func (v *peerServer) ReadTraces(ctx context.Context, req *assemblyv1.ReadTracesRequest) (*assemblyv1.ReadTracesResponse, error) {
	traces, err := askedFor(req.GetTraceIds())
	if err != nil {
		return nil, err
	}
	read := v.local.read
	if req.GetStored() {
		read = v.local.readStored
	}
	resp := &assemblyv1.ReadTracesResponse{Node: v.node}
	for bytes := 0; len(resp.Parts) < len(traces) && bytes < maxPartBytes && ctx.Err() == nil; {
		part, err := partOf(read(traces[len(resp.Parts)]))
		if err != nil {
			return nil, failure(err)
		}
		for _, spans := range part.GetSpans() {
			bytes += len(spans)
		}
		resp.Parts = append(resp.Parts, part)
	}
	return resp, nil
}

// parseTraceIDs validates binary trace IDs.
func askedFor(ids [][]byte) ([]id.Trace, error) {
	if len(ids) > maxAsked {
		return nil, rpc.InvalidArgument("trace_ids", fmt.Sprintf("must have at most %d elements, got %d", maxAsked, len(ids)))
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

// EncodePart converts the result of a local read for a peer response.
func partOf(r *reading, err error) (*assemblyv1.TracePart, error) {
	part := new(assemblyv1.TracePart)
	switch {
	case errors.Is(err, ErrNotFound):
		return part, nil
	case errors.Is(err, errClosed):
		return nil, err
	case err != nil:
		part.Fault = err.Error()
		return part, nil
	}
	part.Damaged, part.State = r.row.Damaged, assemblyv1.ControlState(r.state+1)
	for i := range r.spans {
		part.Spans = append(part.Spans, appendSpans(nil, &r.spans[i], startsAnew))
	}
	part.Row, err = appendRow(nil, r.row)
	return part, err
}

// parsePart is the inverse of EncodePart.
func parsePart(part *assemblyv1.TracePart) (*reading, error) {
	if part.GetFault() != "" {
		return nil, errors.New(part.GetFault())
	}
	if len(part.GetRow()) == 0 {
		return nil, ErrNotFound
	}
	row, err := parseRow(part.GetRow())
	if err != nil {
		return nil, err
	}
	r := &reading{row: row, state: control.State(max(part.GetState(), 1) - 1)}
	for _, b := range part.GetSpans() {
		spans, _, err := parseSpans(b)
		if err != nil {
			return nil, err
		}
		r.spans = append(r.spans, spans)
	}
	if part.GetDamaged() {
		row.damage()
	}
	return r, nil
}

func (v *peerServer) FindTraces(_ context.Context, req *assemblyv1.FindTracesRequest) (*assemblyv1.FindTracesResponse, error) {
	traces, err := askedFor(req.GetTraceIds())
	if err != nil {
		return nil, err
	}
	resp := &assemblyv1.FindTracesResponse{Node: v.node}
	err = v.local.findHere(traces, func(i int, start int64) {
		resp.Places = append(resp.Places, &assemblyv1.TracePlace{Index: uint32(i), Start: start})
	})
	if err != nil {
		return nil, failure(err)
	}
	return resp, nil
}

func (v *peerServer) SearchRows(_ context.Context, req *assemblyv1.SearchRowsRequest) (*assemblyv1.SearchRowsResponse, error) {
	q, faults := query(req.GetTraces())
	if err := faults.Err(); err != nil {
		return nil, err
	}
	q.Cursor = string(req.GetCursor())
	page, err := v.local.Store.Search(q)
	if err != nil {
		return nil, failure(err)
	}
	resp := &assemblyv1.SearchRowsResponse{Node: v.node, Cursor: []byte(page.Cursor)}
	for _, row := range page.Rows {
		row.Outline = nil // only needed for aggregation
		b, err := appendRow(nil, row)
		if err != nil {
			return nil, failure(err)
		}
		resp.Rows = append(resp.Rows, b)
	}
	return resp, nil
}

func (v *peerServer) SearchOpen(_ context.Context, req *assemblyv1.SearchOpenRequest) (*assemblyv1.SearchOpenResponse, error) {
	q, faults := query(req.GetTraces())
	if err := faults.Err(); err != nil {
		return nil, err
	}
	found, more := v.local.Live.findOpen(&q)
	resp := &assemblyv1.SearchOpenResponse{Node: v.node, More: more}
	for _, at := range found {
		resp.Places = append(resp.Places, &assemblyv1.OpenPlace{TraceId: at.ID[:], Start: at.Start})
	}
	return resp, nil
}

func (v *peerServer) TallyTraces(ctx context.Context, req *assemblyv1.TallyTracesRequest) (*assemblyv1.TallyTracesResponse, error) {
	q, by, _, err := grouping(req.GetTraces())
	if err != nil {
		return nil, err
	}
	table, err := v.local.Store.Aggregate(ctx, q, by)
	if err != nil {
		return nil, failure(err)
	}
	rows, other := table.Top(maxTallied)
	resp := &assemblyv1.TallyTracesResponse{Node: v.node, Other: tallyGroup("", &other)}
	for _, r := range rows {
		resp.Groups = append(resp.Groups, tallyGroup(r.Key, r.Group))
	}
	return resp, nil
}

func (v *peerServer) ReadFigures(_ context.Context, req *assemblyv1.ReadFiguresRequest) (*assemblyv1.ReadFiguresResponse, error) {
	resp := &assemblyv1.ReadFiguresResponse{Node: v.node}
	var r red.Reading
	if end := req.GetStepEnd(); end != nil {
		step, whole := v.local.SpanMetrics.stepHere(end.AsTime())
		r, resp.Partial = step.Reading, !whole
	} else {
		window, err := parseWindow(req.GetWindow(), v.local.Now())
		if err != nil {
			return nil, err
		}
		r = v.local.SpanMetrics.figuresHere(window, req.GetService())
	}
	for i := range r.Nodes {
		m := namedFigures(r.Nodes[i].Name, &r.Nodes[i].Figures)
		m.Kind, m.Last = nodeKind(r.Nodes[i].Kind), r.Nodes[i].Last
		resp.Services = append(resp.Services, m)
	}
	for i := range r.Operations {
		m := namedFigures(r.Operations[i].Name, &r.Operations[i].Figures)
		m.WaitsByDesign = r.Operations[i].WaitsByDesign
		resp.Operations = append(resp.Operations, m)
	}
	for i := range r.Edges {
		m := namedFigures(r.Edges[i].Server, &r.Edges[i].Figures)
		m.Client = r.Edges[i].Client
		resp.Edges = append(resp.Edges, m)
	}
	return resp, nil
}

// parseNodeKind is the inverse of NodeKind.
func redKind(k assemblyv1.NodeKind) red.Kind {
	for _, of := range []red.Kind{red.Service, red.Database, red.Queue} {
		if nodeKind(of) == k {
			return of
		}
	}
	return red.External
}

func (v *peerServer) ReadCounts(context.Context, *assemblyv1.ReadCountsRequest) (*assemblyv1.ReadCountsResponse, error) {
	return &assemblyv1.ReadCountsResponse{Node: v.node, Ledger: v.local.Ledger(), Quality: v.local.Quality()}, nil
}

func (v *peerServer) ReadFaults(context.Context, *assemblyv1.ReadFaultsRequest) (*assemblyv1.ReadFaultsResponse, error) {
	all, err := v.local.faultsHere()
	if err != nil {
		return nil, failure(err)
	}
	return &assemblyv1.ReadFaultsResponse{Node: v.node, Faults: all}, nil
}

func (v *peerServer) DeleteSpans(ctx context.Context, req *assemblyv1.DeleteSpansRequest) (*assemblyv1.DeleteSpansResponse, error) {
	if req.GetTenant() == "" {
		return nil, rpc.InvalidArgument("tenant", "must not be empty")
	}
	n, err := v.local.Store.Delete(ctx, v.local.Now(), req.GetTenant())
	if err != nil {
		return nil, failure(err)
	}
	return &assemblyv1.DeleteSpansResponse{Node: v.node, Traces: uint64(n)}, nil
}
