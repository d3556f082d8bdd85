package anomaly

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/meter"
	"github.com/triflow/triflow/services/anomaly/internal/seriesapi"
)

const (
	maxPoints            = 10_000
	defaultPage, maxPage = 100, 1000
	maxSeriesShown       = 1000
)

type server struct {
	anomalyv1.UnimplementedAnomalyServiceServer
	s *Service
}

// Register registers the AnomalyService and SeriesService with r.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	anomalyv1.RegisterAnomalyServiceServer(r, &server{s: s})
	anomalyv1.RegisterSeriesServiceServer(r, seriesapi.New(s.store, s.deps.Now))
}

func (srv *server) Observe(ctx context.Context, in *anomalyv1.ObserveRequest) (*anomalyv1.ObserveResponse, error) {
	points := in.GetPoints()
	if len(points) == 0 || len(points) > maxPoints {
		return nil, rpc.InvalidArgument("points", fmt.Sprintf("must have 1 to %d entries, got %d", maxPoints, len(points)))
	}
	for i, p := range points {
		if err := checkPoint(fmt.Sprintf("points[%d]", i), p); err != nil {
			return nil, err
		}
	}
	now := srv.s.deps.Now()
	got, err := srv.s.ingest(ctx, input{received: now, points: points})
	if err == nil {
		_, err = srv.s.writeTSDB(ctx, metricstore.Batch{Metrics: derivedMetrics(points), Received: now})
	}
	if errors.Is(err, ErrStopped) {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &anomalyv1.ObserveResponse{Accepted: uint32(got.accepted), Ignored: uint32(got.ignored)}, nil
}

func checkPoint(at string, p *anomalyv1.Point) error {
	if n := len(p.GetSeries().GetName()); n == 0 || n > meter.MaxName {
		return rpc.InvalidArgument(at+".series.name", fmt.Sprintf("must be 1 to %d bytes, got %d", meter.MaxName, n))
	}
	labels := p.GetSeries().GetLabels()
	if len(labels) > meter.MaxLabels {
		return rpc.InvalidArgument(at+".series.labels", fmt.Sprintf("must have at most %d entries, got %d", meter.MaxLabels, len(labels)))
	}
	for key, value := range labels {
		if len(key) > meter.MaxKey || len(value) > meter.MaxValue {
			return rpc.InvalidArgument(at+".series.labels", fmt.Sprintf("key and value must be at most %d and %d bytes, got %d and %d",
				meter.MaxKey, meter.MaxValue, len(key), len(value)))
		}
	}
	if err := p.GetTime().CheckValid(); err != nil {
		return rpc.InvalidArgument(at+".time", "missing or out of range")
	}
	return nil
}

func (srv *server) ListAnomalies(_ context.Context, in *anomalyv1.ListAnomaliesRequest) (*anomalyv1.ListAnomaliesResponse, error) {
	var violations rpc.Violations
	size, err := pagination.Size(in.GetPageSize(), defaultPage, maxPage)
	violations.Check("page_size", err)
	before, err := pagination.Decode(in, in.GetPageToken())
	violations.Check("page_token", err)
	from, to := parseRange(&violations, in.GetStartTime(), in.GetEndTime())
	if err := violations.Err(); err != nil {
		return nil, err
	}
	srv.s.closeMu.RLock()
	defer srv.s.closeMu.RUnlock()
	if err := srv.s.Ready(); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	rows, next, err := srv.s.table.List(tenant.Default, before, size, func(a *anomalyv1.Anomaly) bool {
		return (in.GetService() == "" || a.GetService() == in.GetService() || involves(a.GetSeries(), in.GetService())) &&
			(!in.GetActive() || a.GetEndTime() == nil) &&
			(to.IsZero() || a.GetStartTime().AsTime().Before(to)) &&
			(from.IsZero() || a.GetEndTime() == nil || !a.GetEndTime().AsTime().Before(from))
	})
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &anomalyv1.ListAnomaliesResponse{Anomalies: rows, NextPageToken: pagination.Encode(in, next)}, nil
}

func (srv *server) QuerySeries(_ context.Context, in *anomalyv1.QuerySeriesRequest) (*anomalyv1.QuerySeriesResponse, error) {
	var violations rpc.Violations
	from, to := parseRange(&violations, in.GetStartTime(), in.GetEndTime())
	if err := violations.Err(); err != nil {
		return nil, err
	}
	srv.s.mu.Lock()
	defer srv.s.mu.Unlock()
	var keys []string
	for key, t := range srv.s.series {
		if (in.GetName() == "" || t.name.GetName() == in.GetName()) && (in.GetService() == "" || involves(t.name, in.GetService())) {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, strings.Compare)
	out := &anomalyv1.QuerySeriesResponse{}
	for _, key := range keys[:min(len(keys), maxSeriesShown)] {
		t := srv.s.series[key]
		row := &anomalyv1.SeriesPoints{Series: t.name}
		for _, p := range t.detector.Points() {
			at := time.Unix(0, p.At)
			if (from.IsZero() || !at.Before(from)) && (to.IsZero() || at.Before(to)) {
				row.Times = append(row.Times, timestamppb.New(at))
				row.Values = append(row.Values, p.Value)
			}
		}
		out.Series = append(out.Series, row)
	}
	return out, nil
}

func (srv *server) QueryMetrics(_ context.Context, in *anomalyv1.QueryMetricsRequest) (*anomalyv1.QueryMetricsResponse, error) {
	var violations rpc.Violations
	q := metricQuery{name: in.GetName(), service: in.GetService()}
	q.from, q.to = parseRange(&violations, in.GetStartTime(), in.GetEndTime())
	var err error
	q.limit, err = pagination.Size(in.GetPageSize(), defaultPage, maxPage)
	violations.Check("page_size", err)
	cursor, err := pagination.Decode(in, in.GetPageToken())
	if err == nil {
		q.after, err = parseCursor(cursor)
	}
	violations.Check("page_token", err)
	if err := violations.Err(); err != nil {
		return nil, err
	}
	rows, next := srv.s.metricStreams(q)
	return &anomalyv1.QueryMetricsResponse{Streams: rows, NextPageToken: pagination.Encode(in, next)}, nil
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

func involves(n *anomalyv1.Series, service string) bool {
	return serviceOf(n) == service || strings.HasPrefix(n.GetName(), "edge.") && n.GetLabels()["client"] == service
}
