package api

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/fanout"
	"github.com/triflow/triflow/services/assembly/internal/history"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/query"
	"github.com/triflow/triflow/services/assembly/internal/tail"
	"github.com/triflow/triflow/services/assembly/internal/tracesample"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Server implements AssemblyService, StoreService and TraceEvidenceService over all replicas.
type Server struct {
	assemblyv1.UnimplementedAssemblyServiceServer
	assemblyv1.UnimplementedStoreServiceServer
	evidencev1.UnimplementedTraceEvidenceServiceServer
	querier  *query.Querier
	history  *history.Reader
	sampling DecisionReader
	facts    tracesample.Facts
	tails    *tail.Hub
	peers    *fanout.Peers
}

// DecisionReader looks up sampling decisions to explain why a trace is missing.
type DecisionReader interface {
	BatchGetDecisions(ctx context.Context, in *samplingv1.BatchGetDecisionsRequest, opts ...grpc.CallOption) (*samplingv1.BatchGetDecisionsResponse, error)
}

// NewServer returns a Server. peers is nil for a single replica.
func NewServer(querier *query.Querier, stats *history.Reader, sampling DecisionReader, facts tracesample.Facts, tails *tail.Hub, peers *fanout.Peers) *Server {
	return &Server{querier: querier, history: stats, sampling: sampling, facts: facts, tails: tails, peers: peers}
}

// decisionTimeout bounds the lookup of a sampling decision.
const decisionTimeout = 2 * time.Second

func (srv *Server) SearchTraces(ctx context.Context, req *assemblyv1.SearchTracesRequest) (*assemblyv1.SearchTracesResponse, error) {
	q, violations := parseQuery(req)
	if err := violations.Err(); err != nil {
		return nil, err
	}
	var found tracestore.Page
	var more bool
	var err error
	if req.GetSettledOnly() {
		found, err = srv.querier.SearchStored(ctx, q)
	} else {
		found, more, err = srv.querier.Search(ctx, q)
	}
	if err != nil {
		return nil, toStatus(err)
	}

	resp := &assemblyv1.SearchTracesResponse{NextPageToken: pagination.Encode(req, found.Cursor), MoreOpen: more}
	for _, summary := range found.Traces {
		resp.Traces = append(resp.Traces, summary.Proto)
	}
	return resp, nil
}

func (srv *Server) GetTrace(ctx context.Context, req *assemblyv1.GetTraceRequest) (*assemblyv1.GetTraceResponse, error) {
	r, err := srv.readTrace(ctx, req.GetTraceId())
	if err != nil {
		return nil, err
	}
	if req.GetSummaryOnly() {
		return &assemblyv1.GetTraceResponse{Summary: r.Summary.Proto}, nil
	}

	if err := membudget.ReserveResponse(ctx, responseBytes(r)); err != nil {
		return nil, toStatus(err)
	}

	spans, err := resourceSpans(r)
	if err != nil {
		return nil, toStatus(err)
	}
	return &assemblyv1.GetTraceResponse{
		Summary: r.Summary.Proto, ResourceSpans: spans, Findings: append(findings(r), srv.linkFindings(ctx, r)...),
		SpanNotes: spanNotes(r), Cycles: cycles(r), MissingParentIds: missingParents(r), Anomalies: append(controlAnomalies(r), srv.reuseAnomalies(ctx, r)...),
	}, nil
}

func (srv *Server) GetCriticalPath(ctx context.Context, req *assemblyv1.GetCriticalPathRequest) (*assemblyv1.GetCriticalPathResponse, error) {
	r, err := srv.readTrace(ctx, req.GetTraceId())
	if err != nil {
		return nil, err
	}
	return criticalPath(r), nil
}

// readTrace reads a trace by its hexadecimal ID and returns gRPC errors.
func (srv *Server) readTrace(ctx context.Context, hex string) (*query.Trace, error) {
	t, err := id.ParseTrace(hex)
	if err != nil {
		return nil, rpc.InvalidArgument("trace_id", err.Error())
	}

	r, err := srv.querier.Trace(ctx, t)
	if errors.Is(err, tracestore.ErrNotFound) {
		d, err := srv.lookupDecision(ctx, t)
		return nil, traceNotFound(ctx, t, d, err)
	}
	if err != nil {
		return nil, toStatus(err)
	}
	return r, nil
}

// readSecondTrace is like readTrace for a query that keeps first in memory.
func (srv *Server) readSecondTrace(ctx context.Context, first *query.Trace, hex string) (*query.Trace, error) {
	if err := membudget.Hold(ctx, query.AnalysisBytes(first.Spans)); err != nil {
		return nil, toStatus(err)
	}
	return srv.readTrace(ctx, hex)
}

// lookupDecision returns the sampling decision on a trace, or nil if none is retained.
func (srv *Server) lookupDecision(ctx context.Context, t id.Trace) (*samplingv1.Decision, error) {
	ctx, cancel := context.WithTimeout(ctx, decisionTimeout)
	defer cancel()

	resp, err := srv.sampling.BatchGetDecisions(ctx, &samplingv1.BatchGetDecisionsRequest{TraceIds: []string{t.String()}})
	if err != nil || len(resp.GetDecisions()) == 0 {
		return nil, err
	}
	return resp.GetDecisions()[0], nil
}

// traceNotFound explains a missing trace from the result of lookupDecision.
func traceNotFound(ctx context.Context, t id.Trace, d *samplingv1.Decision, err error) error {
	switch missing := fanout.MissingFrom(ctx); {
	case missing.Any() && d.GetVerdict() != samplingv1.Verdict_VERDICT_DROP:
		return rpc.Unavailable(time.Second, fmt.Sprintf("trace %s may be on unreachable replica %s", t, missing))
	case err != nil:
		return status.Errorf(codes.NotFound, "trace %s is not stored and its sampling decision is unavailable", t)
	case d.GetVerdict() == samplingv1.Verdict_VERDICT_DROP:
		decision := explainDecision(d)
		message := fmt.Sprintf("trace %s was dropped: %s", t, decision)

		return rpc.ErrorWithMetadata(codes.NotFound, rpc.ReasonTraceDropped, message, map[string]string{"decision": decision})
	case d.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP:
		return status.Errorf(codes.NotFound, "trace %s was kept but later deleted by retention or tenant deletion, "+
			"or each of its spans exceeded the size limit of a trace", t)
	}
	return status.Errorf(codes.NotFound, "trace %s was never seen", t)
}

// explainDecision returns the reason for a decision and the completeness of the trace at the time.
func explainDecision(d *samplingv1.Decision) string {
	return d.GetReason() + map[samplingv1.Completeness]string{
		samplingv1.Completeness_COMPLETENESS_COMPLETE:          "; the trace was complete",
		samplingv1.Completeness_COMPLETENESS_NO_ROOT:           "; the root span was missing",
		samplingv1.Completeness_COMPLETENESS_NO_PARENT:         "; some parent spans were missing",
		samplingv1.Completeness_COMPLETENESS_NO_ROOT_NO_PARENT: "; the root and some parent spans were missing",
	}[d.GetCompleteness()]
}

func (srv *Server) GetLedger(ctx context.Context, _ *assemblyv1.GetLedgerRequest) (*assemblyv1.GetLedgerResponse, error) {
	ledger, err := srv.querier.Ledger(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	return ledger, nil
}

// toStatus maps a server-side error to a gRPC status.
func toStatus(err error) error {
	if errors.Is(err, tail.ErrTooMany) {
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	if errors.Is(err, tracestore.ErrClosed) || errors.Is(err, tail.ErrClosed) {
		return rpc.Unavailable(time.Second, "assembly is stopping")
	}
	if errors.Is(err, fanout.ErrUnreachable) || errors.Is(err, tracestore.ErrUnavailable) {
		return rpc.Unavailable(time.Second, err.Error())
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return status.FromContextError(err).Err()
	}
	return status.Error(codes.Internal, err.Error())
}

func (srv *Server) ListQuality(ctx context.Context, _ *assemblyv1.ListQualityRequest) (*assemblyv1.ListQualityResponse, error) {
	quality, err := srv.querier.Quality(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	return quality, nil
}

func (srv *Server) ListClockOffsets(ctx context.Context, req *assemblyv1.ListClockOffsetsRequest) (*assemblyv1.ListClockOffsetsResponse, error) {
	reference, all := srv.querier.ClockOffsets(ctx, req.GetReference())
	if reference != req.GetReference() && req.GetReference() != "" {
		return nil, rpc.NotFound("host", req.GetReference())
	}

	resp := &assemblyv1.ListClockOffsetsResponse{Reference: reference}
	for _, c := range all {
		m := model.ClockOffset(c.Host, c.Offset)
		m.Calls, m.LastSeenTime = c.Calls, timestamppb.New(c.Seen)
		resp.Clocks = append(resp.Clocks, m)
	}
	return resp, nil
}
