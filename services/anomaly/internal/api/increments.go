package api

import (
	"context"

	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
)

type monitoredSeries struct {
	anomalyv1.SeriesServiceServer
	monitor *monitor.Monitor
}

// WithDetection wraps a SeriesService so that m evaluates the increments that it stores and adds
// its counts to the ledger.
func WithDetection(series anomalyv1.SeriesServiceServer, m *monitor.Monitor) anomalyv1.SeriesServiceServer {
	return monitoredSeries{series, m}
}

func (s monitoredSeries) AddIncrements(ctx context.Context, in *anomalyv1.AddIncrementsRequest) (*anomalyv1.AddIncrementsResponse, error) {
	out, err := s.SeriesServiceServer.AddIncrements(ctx, in)
	if err != nil {
		return nil, err
	}
	s.monitor.NotifyMerges(tenant.FromContext(ctx), in.GetRelabels())
	if err := s.monitor.NotifyIncrements(tenant.FromContext(ctx), in.GetSeries()); err != nil {
		return nil, toStatus(err)
	}
	return out, nil
}

func (s monitoredSeries) GetLedger(ctx context.Context, in *anomalyv1.GetLedgerRequest) (*anomalyv1.GetLedgerResponse, error) {
	out, err := s.SeriesServiceServer.GetLedger(ctx, in)
	if err != nil {
		return nil, err
	}
	out.UnevaluatedSpanPoints, out.UnevaluatedLogPoints, out.Unevaluated = s.monitor.Unevaluated(tenant.FromContext(ctx))
	return out, nil
}
