// Package seriesapi implements the SeriesService on a metric store.
package seriesapi

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/promql"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const (
	maxSteps       = 11_000
	maxListed      = 100_000
	maxSelectors   = 100
	maxLookback    = 24 * time.Hour
	maxQueryLength = 100_000
)

// Server implements anomalyv1.SeriesServiceServer. It is safe for concurrent use.
type Server struct {
	anomalyv1.UnimplementedSeriesServiceServer
	store *metricstore.Store
	now   func() time.Time
}

// New returns a Server. After the store is closed, its reads and writes return UNAVAILABLE.
func New(store *metricstore.Store, now func() time.Time) *Server {
	return &Server{store: store, now: now}
}

// Query implements anomalyv1.SeriesServiceServer.
func (srv *Server) Query(ctx context.Context, in *anomalyv1.QueryRequest) (*anomalyv1.QueryResponse, error) {
	var violations rpc.Violations
	o := srv.options(&violations, in)
	at := srv.now()
	if in.GetTime() != nil {
		violations.Check("time", in.GetTime().CheckValid())
		at = in.GetTime().AsTime()
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}
	result, err := srv.run(ctx, o, func(ctx context.Context) (promql.Query, error) {
		return srv.store.InstantQuery(ctx, in.GetQuery(), at, o.lookback)
	})
	return &anomalyv1.QueryResponse{Result: result}, err
}

// QueryRange implements anomalyv1.SeriesServiceServer.
func (srv *Server) QueryRange(ctx context.Context, in *anomalyv1.QueryRangeRequest) (*anomalyv1.QueryRangeResponse, error) {
	var violations rpc.Violations
	o := srv.options(&violations, in)
	violations.Check("start_time", in.GetStartTime().CheckValid())
	violations.Check("end_time", in.GetEndTime().CheckValid())
	r := metricstore.Range{Start: in.GetStartTime().AsTime(), End: in.GetEndTime().AsTime(), Step: in.GetStep().AsDuration()}
	switch {
	case r.End.Before(r.Start):
		violations.Add("end_time", "must not be before start_time")
	case r.Step < time.Millisecond:
		violations.Add("step", fmt.Sprintf("must be at least 1ms, got %v", r.Step))
	case r.End.Sub(r.Start)/r.Step > maxSteps:
		violations.Add("step", fmt.Sprintf("%v results in %d steps, exceeding the limit of %d", r.Step, r.End.Sub(r.Start)/r.Step, maxSteps))
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}
	result, err := srv.run(ctx, o, func(ctx context.Context) (promql.Query, error) {
		return srv.store.RangeQuery(ctx, in.GetQuery(), r, o.lookback)
	})
	return &anomalyv1.QueryRangeResponse{Result: result}, err
}

// queryOptions are common to instant and range queries.
type queryOptions struct {
	timeout, lookback time.Duration
	limit             int
}

func (srv *Server) options(violations *rpc.Violations, in interface {
	GetQuery() string
	GetTimeout() *durationpb.Duration
	GetLookback() *durationpb.Duration
	GetLimit() int32
},
) queryOptions {
	if n := len(in.GetQuery()); n == 0 || n > maxQueryLength {
		violations.Add("query", fmt.Sprintf("must be 1 to %d bytes, got %d", maxQueryLength, n))
	}
	o := queryOptions{timeout: metricstore.MaxTimeout, limit: parseLimit(violations, "limit", in.GetLimit())}
	if in.GetTimeout() != nil {
		o.timeout = min(in.GetTimeout().AsDuration(), metricstore.MaxTimeout)
		if o.timeout <= 0 {
			violations.Add("timeout", fmt.Sprintf("must be positive, got %v", o.timeout))
		}
	}
	if o.lookback = in.GetLookback().AsDuration(); o.lookback < 0 || o.lookback > maxLookback {
		violations.Add("lookback", fmt.Sprintf("must be between 0s and %v, got %v", maxLookback, o.lookback))
	}
	return o
}

// parseLimit validates a result limit. Zero selects the maximum.
func parseLimit(violations *rpc.Violations, field string, n int32) int {
	if n < 0 || n > maxListed {
		violations.Add(field, fmt.Sprintf("must be between 1 and %d, got %d", maxListed, n))
	}
	if n == 0 {
		return maxListed
	}
	return int(n)
}

// run prepares and executes a query.
func (srv *Server) run(ctx context.Context, o queryOptions, prepare func(context.Context) (promql.Query, error)) (*anomalyv1.QueryResult, error) {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	query, err := prepare(ctx)
	if err != nil {
		if code := codeOf(err); code != codes.FailedPrecondition {
			return nil, status.Error(code, err.Error())
		}
		return nil, rpc.InvalidArgument("query", err.Error())
	}
	defer query.Close()
	result := query.Exec(ctx)
	if result.Err != nil {
		return nil, status.Error(codeOf(result.Err), result.Err.Error())
	}
	return toQueryResult(query.String(), result, o.limit)
}

// codeOf maps an error of the PromQL engine or the store to a gRPC code.
func codeOf(err error) codes.Code {
	var (
		canceled promql.ErrQueryCanceled
		timeout  promql.ErrQueryTimeout
		samples  promql.ErrTooManySamples
		storage  promql.ErrStorage
	)
	switch {
	case errors.As(err, &canceled), errors.Is(err, context.Canceled):
		return codes.Canceled
	case errors.As(err, &timeout), errors.Is(err, context.DeadlineExceeded):
		return codes.DeadlineExceeded
	case errors.Is(err, metricstore.ErrClosed):
		return codes.Unavailable
	case errors.As(err, &samples), errors.Is(err, metricstore.ErrTooManyValues):
		return codes.ResourceExhausted
	case errors.As(err, &storage):
		return codes.Internal
	}
	return codes.FailedPrecondition
}

// parseSelection validates the parameters of the series and label endpoints.
func (srv *Server) parseSelection(in *anomalyv1.Selection, minSelectors int) (metricstore.Selection, error) {
	var violations rpc.Violations
	out := metricstore.Selection{Limit: parseLimit(&violations, "selection.limit", in.GetLimit())}
	if n := len(in.GetSelectors()); n < minSelectors || n > maxSelectors {
		violations.Add("selection.selectors", fmt.Sprintf("must have %d to %d entries, got %d", minSelectors, maxSelectors, n))
	}
	var err error
	out.Matchers, err = srv.store.ParseSelectors(in.GetSelectors())
	violations.Check("selection.selectors", err)
	out.Start, out.End = parseClosedRange(&violations, in.GetStartTime(), in.GetEndTime())
	return out, violations.Err()
}

// parseClosedRange validates an inclusive range. An unset bound is returned as the zero time.
func parseClosedRange(violations *rpc.Violations, start, end *timestamppb.Timestamp) (from, to time.Time) {
	if start != nil {
		violations.Check("start_time", start.CheckValid())
		from = start.AsTime()
	}
	if end != nil {
		violations.Check("end_time", end.CheckValid())
		to = end.AsTime()
	}
	if start != nil && end != nil && to.Before(from) {
		violations.Add("end_time", "must not be before start_time")
	}
	return from, to
}

// ListSeries implements anomalyv1.SeriesServiceServer.
func (srv *Server) ListSeries(ctx context.Context, in *anomalyv1.ListSeriesRequest) (*anomalyv1.ListSeriesResponse, error) {
	selection, err := srv.parseSelection(in.GetSelection(), 1)
	if err != nil {
		return nil, err
	}
	found, warnings, err := srv.store.Series(ctx, selection)
	if err != nil {
		return nil, status.Error(codeOf(err), err.Error())
	}
	out := &anomalyv1.ListSeriesResponse{Warnings: warnings}
	for _, ls := range found {
		out.Series = append(out.Series, &anomalyv1.LabelSet{Labels: ls.Map()})
	}
	return out, nil
}

// ListLabelNames implements anomalyv1.SeriesServiceServer.
func (srv *Server) ListLabelNames(ctx context.Context, in *anomalyv1.ListLabelNamesRequest) (*anomalyv1.ListLabelNamesResponse, error) {
	selection, err := srv.parseSelection(in.GetSelection(), 0)
	if err != nil {
		return nil, err
	}
	names, warnings, err := srv.store.LabelNames(ctx, selection)
	if err != nil {
		return nil, status.Error(codeOf(err), err.Error())
	}
	return &anomalyv1.ListLabelNamesResponse{Names: names, Warnings: warnings}, nil
}

// ListLabelValues implements anomalyv1.SeriesServiceServer.
func (srv *Server) ListLabelValues(ctx context.Context, in *anomalyv1.ListLabelValuesRequest) (*anomalyv1.ListLabelValuesResponse, error) {
	if in.GetLabel() == "" {
		return nil, rpc.InvalidArgument("label", "must not be empty")
	}
	selection, err := srv.parseSelection(in.GetSelection(), 0)
	if err != nil {
		return nil, err
	}
	values, warnings, err := srv.store.LabelValues(ctx, in.GetLabel(), selection)
	if err != nil {
		return nil, status.Error(codeOf(err), err.Error())
	}
	return &anomalyv1.ListLabelValuesResponse{Values: values, Warnings: warnings}, nil
}

// ListMetadata implements anomalyv1.SeriesServiceServer.
func (srv *Server) ListMetadata(ctx context.Context, in *anomalyv1.ListMetadataRequest) (*anomalyv1.ListMetadataResponse, error) {
	var violations rpc.Violations
	limit := parseLimit(&violations, "limit", in.GetLimit())
	if err := violations.Err(); err != nil {
		return nil, err
	}
	out := new(anomalyv1.ListMetadataResponse)
	for _, f := range srv.store.Families(ctx, in.GetMetric(), limit) {
		out.Metrics = append(out.Metrics, &anomalyv1.MetricMetadata{Name: f.Name, Type: string(f.Type), Unit: f.Unit, Help: f.Help})
	}
	return out, nil
}

// QueryExemplars implements anomalyv1.SeriesServiceServer.
func (srv *Server) QueryExemplars(ctx context.Context, in *anomalyv1.QueryExemplarsRequest) (*anomalyv1.QueryExemplarsResponse, error) {
	var violations rpc.Violations
	from, to := parseClosedRange(&violations, in.GetStartTime(), in.GetEndTime())
	query, err := srv.store.Parse(in.GetQuery())
	violations.Check("query", err)
	if err := violations.Err(); err != nil {
		return nil, err
	}
	found, err := srv.store.Exemplars(ctx, query, from, to)
	if err != nil {
		return nil, status.Error(codeOf(err), err.Error())
	}
	out := new(anomalyv1.QueryExemplarsResponse)
	for _, f := range found {
		row := &anomalyv1.SeriesExemplars{SeriesLabels: f.SeriesLabels.Map()}
		for _, e := range f.Exemplars {
			row.Exemplars = append(row.Exemplars, &anomalyv1.Exemplar{Labels: e.Labels.Map(), Value: e.Value, Time: e.Ts})
		}
		out.Series = append(out.Series, row)
	}
	return out, nil
}

// FormatQuery implements anomalyv1.SeriesServiceServer.
func (srv *Server) FormatQuery(_ context.Context, in *anomalyv1.FormatQueryRequest) (*anomalyv1.FormatQueryResponse, error) {
	expr, err := srv.store.Parse(in.GetQuery())
	if err != nil {
		return nil, rpc.InvalidArgument("query", err.Error())
	}
	return &anomalyv1.FormatQueryResponse{Query: expr.Pretty(0)}, nil
}
