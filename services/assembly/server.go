package assembly

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Register registers AssemblyService, StoreService and, if there are peers, PeerService.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	if s.peers != nil {
		assemblyv1.RegisterPeerServiceServer(r, NewPeerServer(s.peers.Node(), s.local))
		r = telling{r}
	}
	assemblyv1.RegisterAssemblyServiceServer(r, s.server)
	assemblyv1.RegisterStoreServiceServer(r, s.server)
}

// Server implements AssemblyService and StoreService over all replicas.
type server struct {
	assemblyv1.UnimplementedAssemblyServiceServer
	assemblyv1.UnimplementedStoreServiceServer
	querier  *Querier
	sampling DecisionReader
	now      func() time.Time
}

// DecisionReader looks up sampling decisions to explain why a trace is missing.
type DecisionReader interface {
	BatchGetDecisions(ctx context.Context, in *samplingv1.BatchGetDecisionsRequest, opts ...grpc.CallOption) (*samplingv1.BatchGetDecisionsResponse, error)
}

// NewServer returns a Server.
func NewServer(querier *Querier, sampling DecisionReader, now func() time.Time) *server {
	return &server{querier: querier, sampling: sampling, now: now}
}

// decisionTimeout bounds the lookup of a sampling decision.
const lookTimeout = 2 * time.Second

func (v *server) SearchTraces(ctx context.Context, req *assemblyv1.SearchTracesRequest) (*assemblyv1.SearchTracesResponse, error) {
	q, faults := query(req)
	if err := faults.Err(); err != nil {
		return nil, err
	}
	var found Page
	var more bool
	var err error
	if req.GetSettledOnly() {
		found, err = v.querier.searchStored(ctx, q)
	} else {
		found, more, err = v.querier.search(ctx, q)
	}
	if err != nil {
		return nil, failure(err)
	}
	resp := &assemblyv1.SearchTracesResponse{NextPageToken: pagination.Encode(req, found.Cursor), MoreOpen: more}
	for _, row := range found.Rows {
		resp.Traces = append(resp.Traces, row.Summary)
	}
	return resp, nil
}

// parseQuery converts a search request and returns all field violations.
func query(req *assemblyv1.SearchTracesRequest) (q Query, faults rpc.Violations) {
	q = Query{
		Service: req.GetService(), Operation: req.GetOperation(), Status: req.GetStatus(),
		MinDuration: req.GetMinDuration().AsDuration(), MaxDuration: req.GetMaxDuration().AsDuration(),
	}
	var err error
	q.Limit, err = pagination.Size(req.GetPageSize(), 20, 200)
	faults.Check("page_size", err)
	q.Cursor, err = pagination.Decode(req, req.GetPageToken())
	faults.Check("page_token", err)
	q.From, q.Until = interval(&faults, req.GetStartTime(), req.GetEndTime())
	if q.MinDuration < 0 {
		faults.Add("min_duration", fmt.Sprintf("must not be negative, got %v", q.MinDuration))
	}
	if q.MaxDuration < 0 || q.MaxDuration > 0 && q.MaxDuration < q.MinDuration {
		faults.Add("max_duration", fmt.Sprintf("must be at least min_duration, got %v", q.MaxDuration))
	}
	if _, ok := assemblyv1.StatusFilter_name[int32(q.Status)]; !ok {
		faults.Add("status", fmt.Sprintf("must be OK or ERROR, got %d", q.Status))
	}
	if n := len(req.GetAttribute()); n > 10 {
		faults.Add("attribute", fmt.Sprintf("must have at most 10 elements, got %d", n))
	}
	for i, a := range req.GetAttribute() {
		key, value, ok := strings.Cut(a, "=")
		if !ok || key == "" {
			faults.Add(fmt.Sprintf("attribute[%d]", i), fmt.Sprintf("must be key=value, got %q", a))
		}
		q.Attributes = append(q.Attributes, Attribute{key, value})
	}
	return q, faults
}

// parseInterval validates the optional start_time and end_time.
func interval(faults *rpc.Violations, start, end *timestamppb.Timestamp) (from, until time.Time) {
	from, until = bound(faults, "start_time", start), bound(faults, "end_time", end)
	if !from.IsZero() && !until.IsZero() && !from.Before(until) {
		faults.Add("end_time", fmt.Sprintf("must be after start_time, got %s", until.Format(time.RFC3339Nano)))
	}
	return from, until
}

// parseTime validates an optional timestamp.
func bound(faults *rpc.Violations, field string, t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	if err := t.CheckValid(); err != nil {
		faults.Add(field, err.Error())
		return time.Time{}
	}
	return t.AsTime()
}

func (v *server) GetTrace(ctx context.Context, req *assemblyv1.GetTraceRequest) (*assemblyv1.GetTraceResponse, error) {
	r, err := v.read(ctx, req.GetTraceId())
	if err != nil {
		return nil, err
	}
	if req.GetSummaryOnly() {
		return &assemblyv1.GetTraceResponse{Summary: r.row.Summary}, nil
	}
	spans, err := resourceSpans(r)
	if err != nil {
		return nil, failure(err)
	}
	return &assemblyv1.GetTraceResponse{
		Summary: r.row.Summary, ResourceSpans: spans, Findings: findings(r),
		SpanNotes: spanNotes(r), Cycles: cycles(r), MissingParentIds: missingParents(r), Anomalies: append(controlAnomalies(r), v.reuse(ctx, r)...),
	}, nil
}

func (v *server) GetCriticalPath(ctx context.Context, req *assemblyv1.GetCriticalPathRequest) (*assemblyv1.GetCriticalPathResponse, error) {
	r, err := v.read(ctx, req.GetTraceId())
	if err != nil {
		return nil, err
	}
	return criticalPath(r), nil
}

// readTrace reads a trace by its hexadecimal ID and returns gRPC errors.
func (v *server) read(ctx context.Context, hex string) (*reading, error) {
	t, err := id.ParseTrace(hex)
	if err != nil {
		return nil, rpc.InvalidArgument("trace_id", err.Error())
	}
	r, err := v.querier.readAll(ctx, t)
	if errors.Is(err, ErrNotFound) {
		d, err := v.decision(ctx, t)
		return nil, absent(ctx, t, d, err)
	}
	if err != nil {
		return nil, failure(err)
	}
	return r, nil
}

// lookupDecision returns the sampling decision on a trace, or nil if none is retained.
func (v *server) decision(ctx context.Context, t id.Trace) (*samplingv1.Decision, error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	resp, err := v.sampling.BatchGetDecisions(ctx, &samplingv1.BatchGetDecisionsRequest{TraceIds: []string{t.String()}})
	if err != nil || len(resp.GetDecisions()) == 0 {
		return nil, err
	}
	return resp.GetDecisions()[0], nil
}

// traceNotFound explains a missing trace from the result of lookupDecision.
func absent(ctx context.Context, t id.Trace, d *samplingv1.Decision, err error) error {
	switch lacks := missingIn(ctx); {
	case lacks.any() && d.GetVerdict() != samplingv1.Verdict_VERDICT_DROP:
		return rpc.Unavailable(time.Second, fmt.Sprintf("trace %s may be on unreachable replica %s", t, lacks))
	case err != nil:
		return status.Errorf(codes.NotFound, "trace %s is not stored and its sampling decision is unavailable", t)
	case d.GetVerdict() == samplingv1.Verdict_VERDICT_DROP:
		return status.Errorf(codes.NotFound, "trace %s was dropped: %s", t, because(d))
	case d.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP:
		return status.Errorf(codes.NotFound, "trace %s was kept but later deleted by retention or tenant deletion", t)
	}
	return status.Errorf(codes.NotFound, "trace %s was never seen", t)
}

// explainDecision returns the reason for a decision and the completeness of the trace at the time.
func because(d *samplingv1.Decision) string {
	return d.GetReason() + map[samplingv1.Completeness]string{
		samplingv1.Completeness_COMPLETENESS_COMPLETE:          "; the trace was complete",
		samplingv1.Completeness_COMPLETENESS_NO_ROOT:           "; the root span was missing",
		samplingv1.Completeness_COMPLETENESS_NO_PARENT:         "; some parent spans were missing",
		samplingv1.Completeness_COMPLETENESS_NO_ROOT_NO_PARENT: "; the root and some parent spans were missing",
	}[d.GetCompleteness()]
}

func (v *server) GetLedger(ctx context.Context, _ *assemblyv1.GetLedgerRequest) (*assemblyv1.GetLedgerResponse, error) {
	ledger, _, err := v.querier.counts(ctx)
	if err != nil {
		return nil, failure(err)
	}
	return ledger, nil
}

// toStatus maps a server-side error to a gRPC status.
func failure(err error) error {
	if errors.Is(err, errClosed) {
		return rpc.Unavailable(time.Second, "assembly is stopping")
	}
	if errors.Is(err, errAway) {
		return rpc.Unavailable(time.Second, err.Error())
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return status.FromContextError(err).Err()
	}
	return status.Error(codes.Internal, err.Error())
}
