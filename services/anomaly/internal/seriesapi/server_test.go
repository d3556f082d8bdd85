package seriesapi

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/stretchr/testify/require"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// latency returns a cumulative histogram with n observations in each of (1, 2] and (2, 4].
func latency(at time.Time, n uint64) *metricsv1.Metric {
	return &metricsv1.Metric{Name: "latency", Unit: "s", Data: &metricsv1.Metric_ExponentialHistogram{ExponentialHistogram: &metricsv1.ExponentialHistogram{
		AggregationTemporality: metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE,
		DataPoints: []*metricsv1.ExponentialHistogramDataPoint{{
			TimeUnixNano: uint64(at.UnixNano()), Count: 2 * n, Sum: new(float64(4 * n)),
			Positive: &metricsv1.ExponentialHistogramDataPoint_Buckets{BucketCounts: []uint64{n, n}},
		}},
	}}}
}

// The reference is promqltest's storage and engine, loaded with the same series.
func TestQueriesMatchPrometheus(t *testing.T) {
	const load = `
load 1m
  up{job="pay",service_name="pay"} 1x20 0x20 _x5 1x15
  orders_total{job="pay",service_name="pay"} 0+60x30 0+30x30
  latency_seconds{job="pay",service_name="pay"} {{schema:0 count:2 sum:4 offset:1 buckets:[1 1]}}+{{schema:0 count:2 sum:4 offset:1 buckets:[1 1]}}x60
`
	reference, engine := promqltest.LoadedStorage(t, load), promqltest.NewTestEngine(t, false, 5*time.Minute, 1_000_000)
	defer func() { require.NoError(t, reference.Close()) }()
	r := newHarness(t)
	zero := time.Unix(0, 1) // a zero timestamp means unset
	for i := range 61 {
		at := zero.Add(time.Duration(i) * time.Minute)
		metrics := []*metricsv1.Metric{latency(at, uint64(i+1))}
		orders, up := int64(i)*60, 1.0
		if i > 30 {
			orders = int64(i-31) * 30
		}
		metrics = append(metrics, counter("orders", at, orders))
		switch {
		case i > 20 && i <= 41:
			up = 0
		case i > 41 && i <= 46:
			up = -1
		}
		if up >= 0 {
			metrics = append(metrics, gauge("up", at, up))
		}
		r.push(uint64(i+1), metrics...)
	}
	at := zero.Add(58 * time.Minute)
	for _, query := range []string{
		"up", "up == 0", "absent(up)", "absent(nothing)", "1 / 0", "-1 / 0", "0 / 0", `"text"`, "time()", "vector(3)", "nothing",
		"orders_total", "orders_total[5m]", "rate(orders_total[5m])", "increase(orders_total[40m])", "resets(orders_total[1h])",
		"sum by (job) (rate(orders_total[2m])) / on (job) up", "avg_over_time(up[30m])", "max_over_time(rate(orders_total[5m])[1h:1m])",
		"latency_seconds", "latency_seconds[2m]", "histogram_quantile(0.9, rate(latency_seconds[10m]))", "histogram_avg(latency_seconds)",
		"histogram_fraction(0, 2, latency_seconds)", "orders_total offset 30m", "orders_total @ 600", "predict_linear(orders_total[10m], 3600)",
		`label_replace(up, "to", "$1", "job", "(.*)")`, "count_values(\"v\", up)", "orders_total and latency_seconds", "orders_total + latency_seconds",
	} {
		want, err := engine.NewInstantQuery(t.Context(), reference, nil, query, at)
		require.NoError(t, err)
		got, err := r.Query(t.Context(), &anomalyv1.QueryRequest{Query: query, Time: timestamppb.New(at)})
		require.NoError(t, err, query)
		require.Equal(t, linesOf(want.Exec(t.Context()).Value), linesOfMessage(got.GetResult()), query)
		want.Close()
		if strings.HasSuffix(query, "m]") || strings.HasPrefix(query, `"`) {
			continue // valid only as an instant query
		}
		want, err = engine.NewRangeQuery(t.Context(), reference, nil, query, zero, at, 90*time.Second)
		require.NoError(t, err)
		all, err := r.QueryRange(t.Context(), &anomalyv1.QueryRangeRequest{
			Query: query, StartTime: timestamppb.New(zero), EndTime: timestamppb.New(at), Step: durationpb.New(90 * time.Second),
		})
		require.NoError(t, err, query)
		require.Equal(t, linesOf(want.Exec(t.Context()).Value), linesOfMessage(all.GetResult()), query)
		want.Close()
	}
}

// linesOf formats each sample as one line.
func linesOf(v any) (lines []string) {
	float := func(ls labels.Labels, t int64, f float64) { lines = append(lines, fmt.Sprint(ls.Map(), t, f)) }
	distribution := func(ls labels.Labels, t int64, h *histogram.FloatHistogram) {
		line := fmt.Sprint(ls.Map(), t, h.Count, h.Sum)
		for it := h.AllBucketIterator(); it.Next(); {
			if b := it.At(); b.Count != 0 {
				line += fmt.Sprint(" ", b.LowerInclusive, b.Lower, b.Upper, b.UpperInclusive, b.Count)
			}
		}
		lines = append(lines, line)
	}
	switch v := v.(type) {
	case promql.String:
		lines = append(lines, v.V)
	case promql.Scalar:
		float(labels.EmptyLabels(), v.T, v.V)
	case promql.Vector:
		for _, s := range v {
			if s.H != nil {
				distribution(s.Metric, s.T, s.H)
			} else {
				float(s.Metric, s.T, s.F)
			}
		}
	case promql.Matrix:
		for _, s := range v {
			for _, p := range s.Floats {
				float(s.Metric, p.T, p.F)
			}
			for _, p := range s.Histograms {
				distribution(s.Metric, p.T, p.H)
			}
		}
	}
	slices.Sort(lines)
	return lines
}

func linesOfMessage(in *anomalyv1.QueryResult) (lines []string) {
	if in.GetType() == anomalyv1.ResultType_RESULT_TYPE_STRING {
		return []string{in.GetText()}
	}
	for _, s := range in.GetSeries() {
		ls := s.GetLabels()
		if ls == nil {
			ls = map[string]string{}
		}
		for i, t := range s.GetTimes() {
			lines = append(lines, fmt.Sprint(ls, t, s.GetValues()[i]))
		}
		for _, h := range s.GetHistograms() {
			line := fmt.Sprint(ls, h.GetTime(), h.GetCount(), h.GetSum())
			for _, b := range h.GetBuckets() {
				line += fmt.Sprint(" ", b.GetLowerInclusive(), b.GetLower(), b.GetUpper(), b.GetUpperInclusive(), b.GetCount())
			}
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return lines
}

func TestListsAcceptInstantRange(t *testing.T) {
	r := newHarness(t)
	r.push(1, gauge("up", begin, 1))
	at := timestamppb.New(begin)
	selection := &anomalyv1.Selection{Selectors: []string{"up"}, StartTime: at, EndTime: at}
	found, err := r.ListSeries(t.Context(), &anomalyv1.ListSeriesRequest{Selection: selection})
	require.NoError(t, err)
	require.Len(t, found.GetSeries(), 1)
	names, err := r.ListLabelNames(t.Context(), &anomalyv1.ListLabelNamesRequest{Selection: selection})
	require.NoError(t, err)
	require.Contains(t, names.GetNames(), "job")
	_, err = r.QueryExemplars(t.Context(), &anomalyv1.QueryExemplarsRequest{Query: "up", StartTime: at, EndTime: at})
	require.NoError(t, err)
	_, err = r.QueryExemplars(t.Context(), &anomalyv1.QueryExemplarsRequest{Query: "up", StartTime: at, EndTime: timestamppb.New(begin.Add(-1))})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
}

func TestQueryErrors(t *testing.T) {
	r := newHarness(t)
	ranged := func(step time.Duration, length time.Duration) *anomalyv1.QueryRangeRequest {
		return &anomalyv1.QueryRangeRequest{
			Query: "up", StartTime: timestamppb.New(begin), EndTime: timestamppb.New(begin.Add(length)), Step: durationpb.New(step),
		}
	}
	for text, call := range map[string]func() error{
		"query: 1:4: parse error: ": func() error {
			_, err := r.Query(t.Context(), &anomalyv1.QueryRequest{Query: "up{"})
			return err
		},
		"query: must be 1 to 100000 bytes, got 0": func() error { _, err := r.Query(t.Context(), &anomalyv1.QueryRequest{}); return err },
		"timeout: must be positive, got 0s": func() error {
			_, err := r.Query(t.Context(), &anomalyv1.QueryRequest{Query: "up", Timeout: durationpb.New(0)})
			return err
		},
		"step: must be at least 1ms, got 0s": func() error { _, err := r.QueryRange(t.Context(), ranged(0, time.Hour)); return err },
		"step: 1s results in 86400 steps": func() error {
			_, err := r.QueryRange(t.Context(), ranged(time.Second, 24*time.Hour))
			return err
		},
		"end_time: must not be before start_time": func() error {
			_, err := r.QueryRange(t.Context(), ranged(time.Second, -time.Hour))
			return err
		},
		"selection.selectors: must have 1 to 100 entries, got 0": func() error { _, err := r.ListSeries(t.Context(), &anomalyv1.ListSeriesRequest{}); return err },
		"source: must not be empty": func() error {
			_, err := r.AddIncrements(t.Context(), &anomalyv1.AddIncrementsRequest{})
			return err
		},
		"step: must be a positive multiple of 5s, got 7s": func() error {
			_, err := r.ReadIncrements(t.Context(), &anomalyv1.ReadIncrementsRequest{
				Selectors: []string{"up"}, StartTime: timestamppb.New(begin), EndTime: timestamppb.New(begin), Step: durationpb.New(7 * time.Second),
			})
			return err
		},
		"label: must not be empty": func() error {
			_, err := r.ListLabelValues(t.Context(), &anomalyv1.ListLabelValuesRequest{})
			return err
		},
	} {
		err := call()
		require.Equal(t, codes.InvalidArgument, status.Code(err), text)
		require.ErrorContains(t, err, text)
	}
	_, err := r.Query(t.Context(), &anomalyv1.QueryRequest{Query: "up + on() group_left() vector(1) + 2 ^ 3", Timeout: durationpb.New(1)})
	require.Equal(t, codes.DeadlineExceeded, status.Code(err))
	require.NoError(t, r.store.Close())
	_, err = r.Query(t.Context(), &anomalyv1.QueryRequest{Query: "up"})
	require.Equal(t, codes.Unavailable, status.Code(err))
}

func TestOversizedResultIsRejected(t *testing.T) {
	long := promql.Series{Floats: make([]promql.FPoint, maxResultValues/2+1)}
	_, err := toQueryResult("", &promql.Result{Value: promql.Matrix{long, long}}, math.MaxInt)
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	got, err := toQueryResult("", &promql.Result{Value: promql.Matrix{long, long}}, 1)
	require.NoError(t, err)
	require.Len(t, got.GetSeries(), 1)
	require.Equal(t, []string{"results truncated due to limit"}, got.GetWarnings())
}

func TestLedgerBalances(t *testing.T) {
	r := newHarness(t)
	r.push(1, gauge("up", begin, 1), gauge("up", begin, 1), gauge("up", begin.Add(time.Hour), 1))
	l, err := r.GetLedger(t.Context(), &anomalyv1.GetLedgerRequest{})
	require.NoError(t, err)
	require.Equal(t, []uint64{3, 1, 1}, []uint64{l.GetReceived(), l.GetStored(), l.GetDuplicates()})
	require.Equal(t, map[string]uint64{"future_timestamp": 1}, l.GetDiscarded())
}
