package api

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/metricstore/promapi"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
)

const maxSelectors = 100

// AddFunc applies increments durably. Its errors are temporary.
type AddFunc func(context.Context, *anomalyv1.AddIncrementsRequest) error

type seriesServer struct {
	anomalyv1.UnimplementedSeriesServiceServer
	store   *metricstore.Store
	monitor *monitor.Monitor
	add     AddFunc
	now     func() time.Time
}

// NewSeries returns a SeriesService that reads from store and writes with add. It is safe for
// concurrent use, and returns UNAVAILABLE after the store is closed.
func NewSeries(store *metricstore.Store, m *monitor.Monitor, add AddFunc, now func() time.Time) anomalyv1.SeriesServiceServer {
	return &seriesServer{store: store, monitor: m, add: add, now: now}
}

func (s *seriesServer) QueryPrometheus(ctx context.Context, in *anomalyv1.QueryPrometheusRequest) (*anomalyv1.QueryPrometheusResponse, error) {
	return promapi.Serve(ctx, s.store, s.now(), in)
}

func (s *seriesServer) AddIncrements(ctx context.Context, in *anomalyv1.AddIncrementsRequest) (*anomalyv1.AddIncrementsResponse, error) {
	if in.GetSource() == "" {
		return nil, rpc.InvalidArgument("source", "must not be empty")
	}
	if err := s.add(ctx, in); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &anomalyv1.AddIncrementsResponse{}, nil
}

func (s *seriesServer) ReadIncrements(ctx context.Context, in *anomalyv1.ReadIncrementsRequest) (*anomalyv1.ReadIncrementsResponse, error) {
	var violations rpc.Violations
	if n := len(in.GetSelectors()); n < 1 || n > maxSelectors {
		violations.Add("selectors", fmt.Sprintf("must have 1 to %d entries, got %d", maxSelectors, n))
	}

	matchers, err := s.store.ParseSelectors(in.GetSelectors())
	violations.Check("selectors", err)
	violations.Check("start_time", in.GetStartTime().CheckValid())
	violations.Check("end_time", in.GetEndTime().CheckValid())
	q := metricstore.NewIncrementQuery(in, matchers)
	if q.End.Before(q.Start) {
		violations.Add("end_time", "must not be before start_time")
	}
	if q.Step < 0 || q.Step%eventtime.Step != 0 {
		violations.Add("step", fmt.Sprintf("must be a positive multiple of %v, got %v", eventtime.Step, q.Step))
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, metricstore.MaxTimeout)
	defer cancel()

	series, err := s.store.ReadIncrements(ctx, q)
	if err != nil {
		return nil, toStatus(err)
	}
	return &anomalyv1.ReadIncrementsResponse{Series: series}, nil
}

func (s *seriesServer) GetLedger(ctx context.Context, _ *anomalyv1.GetLedgerRequest) (*anomalyv1.GetLedgerResponse, error) {
	l, err := s.store.Ledger(ctx)
	if err != nil {
		return nil, toStatus(err)
	}

	out := &anomalyv1.GetLedgerResponse{
		Stored: l.Points[metricstore.Stored], Duplicates: l.Points[metricstore.Duplicate], Discarded: discarded(l.Points),
		DiscardedSpanIncrements: discarded(l.SpanIncrements), DiscardedLogIncrements: discarded(l.LogIncrements),
	}
	for _, n := range l.Points {
		out.Received += n
	}

	out.UnevaluatedSpanPoints, out.UnevaluatedLogPoints, out.Unevaluated = s.monitor.Unevaluated(tenant.FromContext(ctx))
	return out, nil
}

func discarded(counts metricstore.Counts) map[string]uint64 {
	byReason := map[string]uint64{}
	for outcome, n := range counts {
		if outcome != metricstore.Stored && outcome != metricstore.Duplicate {
			byReason[string(outcome)] = n
		}
	}
	return byReason
}
