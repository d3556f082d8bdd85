package anomaly

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/promql"
	"go.opentelemetry.io/collector/pdata/pmetric/pmetricotlp"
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

// seriesServer answers PromQL. Each call holds reads, so that the store is not closed under it.
type seriesServer struct {
	anomalyv1.UnimplementedSeriesServiceServer
	s *Service
}

func (v *seriesServer) Query(ctx context.Context, in *anomalyv1.QueryRequest) (*anomalyv1.QueryResponse, error) {
	var faults rpc.Violations
	o := v.options(&faults, in)
	at := v.s.deps.Now()
	if in.GetTime() != nil {
		faults.Check("time", in.GetTime().CheckValid())
		at = in.GetTime().AsTime()
	}
	if err := faults.Err(); err != nil {
		return nil, err
	}
	result, err := v.run(ctx, o, func(ctx context.Context) (promql.Query, error) {
		return v.s.store.Instant(ctx, in.GetQuery(), at, o.lookback)
	})
	return &anomalyv1.QueryResponse{Result: result}, err
}

func (v *seriesServer) QueryRange(ctx context.Context, in *anomalyv1.QueryRangeRequest) (*anomalyv1.QueryRangeResponse, error) {
	var faults rpc.Violations
	o := v.options(&faults, in)
	faults.Check("start_time", in.GetStartTime().CheckValid())
	faults.Check("end_time", in.GetEndTime().CheckValid())
	r := metricstore.Range{Start: in.GetStartTime().AsTime(), End: in.GetEndTime().AsTime(), Step: in.GetStep().AsDuration()}
	switch {
	case r.End.Before(r.Start):
		faults.Add("end_time", "before start_time")
	case r.Step < time.Millisecond:
		faults.Add("step", fmt.Sprintf("%v, want at least 1ms", r.Step))
	case r.End.Sub(r.Start)/r.Step > maxSteps:
		faults.Add("step", fmt.Sprintf("%v makes %d steps, want at most %d", r.Step, r.End.Sub(r.Start)/r.Step, maxSteps))
	}
	if err := faults.Err(); err != nil {
		return nil, err
	}
	result, err := v.run(ctx, o, func(ctx context.Context) (promql.Query, error) {
		return v.s.store.Range(ctx, in.GetQuery(), r, o.lookback)
	})
	return &anomalyv1.QueryRangeResponse{Result: result}, err
}

// queryOptions are those that both kinds of queries have.
type queryOptions struct {
	timeout, lookback time.Duration
	limit             int
}

func (v *seriesServer) options(faults *rpc.Violations, in interface {
	GetQuery() string
	GetTimeout() *durationpb.Duration
	GetLookback() *durationpb.Duration
	GetLimit() int32
},
) queryOptions {
	if n := len(in.GetQuery()); n == 0 || n > maxQueryLength {
		faults.Add("query", fmt.Sprintf("%d bytes, want 1 to %d", n, maxQueryLength))
	}
	o := queryOptions{timeout: metricstore.MaxTimeout, limit: limit(faults, "limit", in.GetLimit())}
	if in.GetTimeout() != nil {
		o.timeout = min(in.GetTimeout().AsDuration(), metricstore.MaxTimeout)
		if o.timeout <= 0 {
			faults.Add("timeout", fmt.Sprintf("%v, want more than 0s", o.timeout))
		}
	}
	if o.lookback = in.GetLookback().AsDuration(); o.lookback < 0 || o.lookback > maxLookback {
		faults.Add("lookback", fmt.Sprintf("%v, want 0s to %v", o.lookback, maxLookback))
	}
	return o
}

// limit of a list; 0 stands for the most there may be.
func limit(faults *rpc.Violations, field string, n int32) int {
	if n < 0 || n > maxListed {
		faults.Add(field, fmt.Sprintf("%d, want 1 to %d", n, maxListed))
	}
	if n == 0 {
		return maxListed
	}
	return int(n)
}

// run evaluates a query and gives its result as a message.
func (v *seriesServer) run(ctx context.Context, o queryOptions, prepare func(context.Context) (promql.Query, error)) (*anomalyv1.QueryResult, error) {
	done, err := v.use()
	if err != nil {
		return nil, err
	}
	defer done()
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
	return answer(query.String(), result, o.limit)
}

// use keeps the store open until done is called.
func (v *seriesServer) use() (done func(), err error) {
	v.s.reads.RLock()
	if err := v.s.Ready(); err != nil {
		v.s.reads.RUnlock()
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return v.s.reads.RUnlock, nil
}

// codeOf tells apart why the library could not evaluate a query.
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
	case errors.As(err, &samples):
		return codes.ResourceExhausted
	case errors.As(err, &storage):
		return codes.Internal
	}
	return codes.FailedPrecondition
}

// selected are the parameters of the lists, read.
func (v *seriesServer) selected(in *anomalyv1.Selection, least int) (metricstore.Selection, error) {
	var faults rpc.Violations
	out := metricstore.Selection{Limit: limit(&faults, "selection.limit", in.GetLimit())}
	if n := len(in.GetSelectors()); n < least || n > maxSelectors {
		faults.Add("selection.selectors", fmt.Sprintf("%d, want %d to %d", n, least, maxSelectors))
	}
	var err error
	out.Matchers, err = v.s.store.Select(in.GetSelectors())
	faults.Check("selection.selectors", err)
	out.Start, out.End = between(&faults, in.GetStartTime(), in.GetEndTime())
	return out, faults.Err()
}

// between reads [start, end], which may be one instant, as Prometheus has it; zero times are open.
func between(faults *rpc.Violations, start, end *timestamppb.Timestamp) (from, to time.Time) {
	if start != nil && end != nil && start.AsTime().Equal(end.AsTime()) {
		from, _ = span(faults, start, nil)
		return from, from
	}
	return span(faults, start, end)
}

func (v *seriesServer) ListSeries(ctx context.Context, in *anomalyv1.ListSeriesRequest) (*anomalyv1.ListSeriesResponse, error) {
	done, err := v.use()
	if err != nil {
		return nil, err
	}
	defer done()
	of, err := v.selected(in.GetSelection(), 1)
	if err != nil {
		return nil, err
	}
	found, warnings, err := v.s.store.Series(ctx, of)
	if err != nil {
		return nil, status.Error(codeOf(err), err.Error())
	}
	out := &anomalyv1.ListSeriesResponse{Warnings: warnings}
	for _, ls := range found {
		out.Series = append(out.Series, &anomalyv1.LabelSet{Labels: ls.Map()})
	}
	return out, nil
}

func (v *seriesServer) ListLabelNames(ctx context.Context, in *anomalyv1.ListLabelNamesRequest) (*anomalyv1.ListLabelNamesResponse, error) {
	done, err := v.use()
	if err != nil {
		return nil, err
	}
	defer done()
	of, err := v.selected(in.GetSelection(), 0)
	if err != nil {
		return nil, err
	}
	names, warnings, err := v.s.store.LabelNames(ctx, of)
	if err != nil {
		return nil, status.Error(codeOf(err), err.Error())
	}
	return &anomalyv1.ListLabelNamesResponse{Names: names, Warnings: warnings}, nil
}

func (v *seriesServer) ListLabelValues(ctx context.Context, in *anomalyv1.ListLabelValuesRequest) (*anomalyv1.ListLabelValuesResponse, error) {
	done, err := v.use()
	if err != nil {
		return nil, err
	}
	defer done()
	if in.GetLabel() == "" {
		return nil, rpc.InvalidArgument("label", "empty, want the name of a label")
	}
	of, err := v.selected(in.GetSelection(), 0)
	if err != nil {
		return nil, err
	}
	values, warnings, err := v.s.store.LabelValues(ctx, in.GetLabel(), of)
	if err != nil {
		return nil, status.Error(codeOf(err), err.Error())
	}
	return &anomalyv1.ListLabelValuesResponse{Values: values, Warnings: warnings}, nil
}

func (v *seriesServer) ListMetadata(_ context.Context, in *anomalyv1.ListMetadataRequest) (*anomalyv1.ListMetadataResponse, error) {
	var faults rpc.Violations
	most := limit(&faults, "limit", in.GetLimit())
	if err := faults.Err(); err != nil {
		return nil, err
	}
	out := new(anomalyv1.ListMetadataResponse)
	for _, f := range v.s.store.Families(in.GetMetric(), most) {
		out.Metrics = append(out.Metrics, &anomalyv1.MetricMetadata{Name: f.Name, Type: string(f.Type), Unit: f.Unit, Help: f.Help})
	}
	return out, nil
}

func (v *seriesServer) QueryExemplars(ctx context.Context, in *anomalyv1.QueryExemplarsRequest) (*anomalyv1.QueryExemplarsResponse, error) {
	done, err := v.use()
	if err != nil {
		return nil, err
	}
	defer done()
	var faults rpc.Violations
	from, to := between(&faults, in.GetStartTime(), in.GetEndTime())
	query, err := v.s.store.Parse(in.GetQuery())
	faults.Check("query", err)
	if err := faults.Err(); err != nil {
		return nil, err
	}
	found, err := v.s.store.Exemplars(ctx, query, from, to)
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

func (v *seriesServer) FormatQuery(_ context.Context, in *anomalyv1.FormatQueryRequest) (*anomalyv1.FormatQueryResponse, error) {
	expr, err := v.s.store.Parse(in.GetQuery())
	if err != nil {
		return nil, rpc.InvalidArgument("query", err.Error())
	}
	return &anomalyv1.FormatQueryResponse{Query: expr.Pretty(0)}, nil
}

func (v *seriesServer) WriteMetrics(ctx context.Context, in *anomalyv1.WriteMetricsRequest) (*anomalyv1.WriteMetricsResponse, error) {
	request := pmetricotlp.NewExportRequest()
	if err := request.UnmarshalProto(in.GetMetrics()); err != nil {
		return nil, rpc.InvalidArgument("metrics", err.Error())
	}
	tally, err := v.s.record(ctx, request.Metrics(), v.s.deps.Now())
	switch {
	case errors.Is(err, ErrStopped):
		return nil, status.Error(codes.Unavailable, err.Error())
	case err != nil:
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &anomalyv1.WriteMetricsResponse{Stored: uint32(tally.Stored), Refused: uint32(tally.Late + tally.Over + tally.Invalid)}, nil
}
