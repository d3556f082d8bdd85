// Package api implements the gRPC AnomalyService and SeriesService.
package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/anomaly/internal/anomalystore"
	"github.com/triflow/triflow/services/anomaly/internal/breakdown"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
)

const defaultPage, maxPage = 100, 1000

type server struct {
	anomalyv1.UnimplementedAnomalyServiceServer
	store     *metricstore.Store
	monitor   *monitor.Monitor
	anomalies *anomalystore.Store
	localizer *breakdown.Localizer
	promQL    rangeQuerier
	logs      LogsClient

	deleteMetrics func(context.Context) error
}

// New returns the handlers, which are safe for concurrent use. deleteMetrics deletes the metrics of
// the context's tenant.
func New(
	store *metricstore.Store, m *monitor.Monitor, anomalies *anomalystore.Store, logs LogsClient, deleteMetrics func(context.Context) error,
) anomalyv1.AnomalyServiceServer {
	return &server{
		store: store, monitor: m, anomalies: anomalies, localizer: breakdown.New(store, m), promQL: store, logs: logs, deleteMetrics: deleteMetrics,
	}
}

func (s *server) DeleteMetrics(ctx context.Context, in *anomalyv1.DeleteMetricsRequest) (*anomalyv1.DeleteMetricsResponse, error) {
	if in.GetTenant() == "" {
		return nil, rpc.InvalidArgument("tenant", "must not be empty")
	}
	if in.GetTenant() != tenant.FromContext(ctx) {
		return nil, status.Error(codes.PermissionDenied, "tenant must be the caller's tenant")
	}

	if err := s.deleteMetrics(ctx); err != nil {
		return nil, rpc.Unavailable(time.Second, fmt.Sprintf("the deletion of metrics is incomplete; retry it: %v", err))
	}

	return &anomalyv1.DeleteMetricsResponse{}, nil
}

func (s *server) ListAnomalies(ctx context.Context, in *anomalyv1.ListAnomaliesRequest) (*anomalyv1.ListAnomaliesResponse, error) {
	var violations rpc.Violations
	size, before := pagination.Parse(&violations, in, defaultPage, maxPage)
	from, to := parseRange(&violations, in.GetStartTime(), in.GetEndTime())
	if err := violations.Err(); err != nil {
		return nil, err
	}

	rows, next, err := s.anomalies.List(tenant.FromContext(ctx), before, size, func(a *anomalyv1.Anomaly) bool {
		if in.GetActive() && a.GetEndTime() != nil {
			return false
		}
		return involves(a, in.GetService()) && overlaps(a, from, to)
	})
	if err != nil {
		return nil, toStatus(err)
	}

	if !in.GetOmitLogTemplates() {
		s.addTemplates(ctx, rows...)
	}
	return &anomalyv1.ListAnomaliesResponse{Anomalies: rows, NextPageToken: pagination.Encode(in, next)}, nil
}

// overlaps reports whether an anomaly overlaps [from, to). A zero bound is unlimited.
func overlaps(a *anomalyv1.Anomaly, from, to time.Time) bool {
	if !to.IsZero() && !a.GetStartTime().AsTime().Before(to) {
		return false
	}
	if from.IsZero() || a.GetEndTime() == nil {
		return true
	}
	return !a.GetEndTime().AsTime().Before(from)
}

func (s *server) GetAnomaly(ctx context.Context, in *anomalyv1.GetAnomalyRequest) (*anomalyv1.GetAnomalyResponse, error) {
	out, err := s.get(ctx, in.GetId())
	if err != nil {
		return nil, err
	}

	out.Points = anomalystore.Chart(out.GetPoints()).Extend(s.monitor.RecentChart(tenant.FromContext(ctx), out.GetAnomaly()))
	s.addTemplates(ctx, out.GetAnomaly())
	return out, nil
}

// get returns an anomaly as it is stored.
func (s *server) get(ctx context.Context, id string) (*anomalyv1.GetAnomalyResponse, error) {
	out, err := s.anomalies.Get(tenant.FromContext(ctx), id)
	if errors.Is(err, anomalystore.ErrNotFound) {
		return nil, rpc.NotFound("anomaly", id)
	}
	if err != nil {
		return nil, toStatus(err)
	}
	return out, nil
}

func (s *server) LocalizeAnomaly(ctx context.Context, in *anomalyv1.LocalizeAnomalyRequest) (*anomalyv1.LocalizeAnomalyResponse, error) {
	found, err := s.get(ctx, in.GetId())
	if err != nil {
		return nil, err
	}

	out, err := s.localizer.Localize(ctx, found.GetAnomaly())
	if err != nil {
		return nil, toStatus(err)
	}
	return out, nil
}

func (s *server) ReportAnomalies(ctx context.Context, in *anomalyv1.ReportAnomaliesRequest) (*anomalyv1.ReportAnomaliesResponse, error) {
	if n := len(in.GetAnomalies()); n > maxPage {
		return nil, rpc.InvalidArgument("anomalies", fmt.Sprintf("must have at most %d entries, got %d", maxPage, n))
	}

	for i, a := range in.GetAnomalies() {
		hasSubject := a.GetSeries().GetName() != "" && a.GetServiceId() != ""
		if !hasSubject || a.GetKind() == 0 || !a.GetStartTime().IsValid() {
			return nil, rpc.InvalidArgument(fmt.Sprintf("anomalies[%d]", i), "series, service_id, kind and start_time are required")
		}
	}

	if err := s.anomalies.DeleteMatching(tenant.FromContext(ctx), in.GetReplaced(), in.GetAnomalies()); err != nil {
		return nil, toStatus(err)
	}

	for _, a := range in.GetAnomalies() {
		s.anomalies.Publish(tenant.FromContext(ctx), a)
	}
	if err := s.anomalies.Flush(); err != nil {
		return nil, toStatus(err)
	}
	return &anomalyv1.ReportAnomaliesResponse{}, nil
}

func involves(a *anomalyv1.Anomaly, filter string) bool {
	if entity.MatchService(filter, a.GetServiceId()) {
		return true
	}
	if !strings.HasPrefix(a.GetSeries().GetName(), "edge.") {
		return false
	}

	labels := a.GetSeries().GetLabels()
	client := cmp.Or(labels["client_id"], labels["client"])
	return entity.MatchService(filter, client)
}

func (s *server) ReportProgress(_ context.Context, in *anomalyv1.ReportProgressRequest) (*anomalyv1.ReportProgressResponse, error) {
	if signal := in.GetSignal(); signal != handoffv1.Signal_SIGNAL_TRACES && signal != handoffv1.Signal_SIGNAL_LOGS {
		return nil, rpc.InvalidArgument("signal", fmt.Sprintf("must be traces or logs, got %v", signal))
	}
	s.monitor.AddProgress(in)
	return &anomalyv1.ReportProgressResponse{}, nil
}

func (s *server) ReportBacklog(_ context.Context, in *anomalyv1.ReportBacklogRequest) (*anomalyv1.ReportBacklogResponse, error) {
	s.monitor.AddBacklog(in)
	return &anomalyv1.ReportBacklogResponse{}, nil
}

func toStatus(err error) error {
	switch {
	case errors.Is(err, anomalystore.ErrClosed), errors.Is(err, metricstore.ErrClosed):
		return status.Error(codes.Unavailable, err.Error())
	case errors.Is(err, monitor.ErrTooManyPoints), errors.Is(err, metricstore.ErrTooManyValues):
		return status.Error(codes.ResourceExhausted, err.Error())
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	}
	return status.Error(codes.Internal, err.Error())
}

// parseRange validates the range [start, end). Unset bounds are returned as zero times.
func parseRange(violations *rpc.Violations, start, end *timestamppb.Timestamp) (from, to time.Time) {
	if start != nil {
		violations.Check("start_time", start.CheckValid())
		from = start.AsTime()
	}
	if end != nil {
		violations.Check("end_time", end.CheckValid())
		to = end.AsTime()
	}
	if start != nil && end != nil && !from.Before(to) {
		violations.Add("end_time", "must be after start_time")
	}
	return from, to
}
