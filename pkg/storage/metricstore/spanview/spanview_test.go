package spanview

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/incrementstest"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

var start = time.Unix(1_800_000_000, 0)

// openStore returns a store with one edge. A call of 1 s succeeds every minute for six hours, and
// one of 4 s fails in minutes 10 and 200.
func openStore(t *testing.T) *metricstore.Store {
	store, err := metricstore.Open(metricstore.Options{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Retention: time.Hour, MaxBytes: 1 << 30, MaxSeries: 100, View: New(Options{}),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })

	edge := func(failed string) *anomalyv1.IncrementSeries {
		return &anomalyv1.IncrementSeries{Name: spanseries.EdgeClient, Labels: map[string]string{
			spanseries.Client: "api,namespace=shop", spanseries.Server: "db", spanseries.ServerKind: "database", spanseries.Failed: failed,
		}}
	}
	call := func(minute int64, seconds float64, bucket int32) *anomalyv1.Increment {
		return &anomalyv1.Increment{
			Time: start.UnixMilli() + minute*60_000, Count: 1,
			Distribution: &anomalyv1.Distribution{Sum: seconds, BucketIndexes: []int32{bucket}, BucketCounts: []float64{1}},
		}
	}
	succeeded, failed := edge(""), edge(spanseries.True)

	for minute := range int64(360) {
		succeeded.Increments = append(succeeded.Increments, call(minute+1, 1, 0))
	}

	failed.Increments = []*anomalyv1.Increment{call(10, 4, 32), call(200, 4, 32)}
	series := incrementstest.Encode([]*anomalyv1.IncrementSeries{succeeded, failed})
	series[1].Exemplars = []*anomalyv1.SpanExemplar{{TraceId: []byte{0xab}, Value: 4, Time: start.UnixMilli()}}
	require.NoError(t, store.AddIncrements(t.Context(), &anomalyv1.AddIncrementsRequest{
		Source: "test", Sequence: 1, Series: series,
	}))
	return store
}

func TestViewsSumStoredSeries(t *testing.T) {
	store := openStore(t)
	for query, want := range map[string]float64{
		`traces_service_graph_request_total{client="api",client_service_namespace=~"sh.*"}`: 212,
		`traces_service_graph_request_total - traces_service_graph_request_failed_total`:    210,
		`traces_service_graph_request_failed_total offset 205m`:                             0,
		`traces_service_graph_request_server_seconds_sum`:                                   218,
		`traces_service_graph_request_client_seconds_bucket{le="0.5"}`:                      0,
		`traces_service_graph_request_client_seconds_bucket{le="1"}`:                        210,
		`traces_service_graph_request_client_seconds_bucket{le="+Inf"}`:                     212,
		`histogram_count(traces_service_graph_request_client_seconds)`:                      212,
		`count({__name__=~"traces_.*_client_seconds.*"})`:                                   18,
		`absent(traces_service_graph_request_total{client!="api"})`:                         1,
		// The stored series of failed calls is absent from minute 70 to 200.
		`traces_service_graph_request_total offset 1h`:                    151,
		`resets(traces_service_graph_request_total[4h])`:                  0,
		`resets(traces_service_graph_request_client_seconds[4h])`:         0,
		`round(increase(traces_service_graph_request_failed_total[30m]))`: 1,
	} {
		q, err := store.InstantQuery(t.Context(), query, start.Add(210*time.Minute), 0)
		require.NoError(t, err)
		vector, err := q.Exec(t.Context()).Vector()
		if assert.NoError(t, err) && assert.Len(t, vector, 1, query) {
			assert.Equal(t, want, vector[0].F, query)
		}
		q.Close()
	}
}

func TestLargeStepsKeepTheTotalsOfIdleSeries(t *testing.T) {
	r := metricstore.Range{Start: start.Add(5 * time.Minute), End: start.Add(6 * time.Hour), Step: 170 * time.Minute}
	q, err := openStore(t).RangeQuery(t.Context(), "traces_service_graph_request_total", r, 0)
	require.NoError(t, err)
	defer q.Close()

	matrix, err := q.Exec(t.Context()).Matrix()
	require.NoError(t, err)

	points := matrix[0].Floats
	assert.Equal(t, []float64{5, 175 + 1, 345 + 2}, []float64{points[0].F, points[1].F, points[2].F})
}

func TestViewsHaveLabelsMetadataAndExemplars(t *testing.T) {
	store, ctx := openStore(t), t.Context()
	const name = "traces_service_graph_request_total"
	names, _, err := store.LabelValues(ctx, "__name__", metricstore.Selection{Limit: 100})
	require.NoError(t, err)
	assert.Subset(t, names, []string{name, spanseries.EdgeClient})
	assert.NotContains(t, names, "traces_span_metrics_calls_total")

	matchers, err := store.ParseSelectors([]string{name})
	require.NoError(t, err)

	selection := metricstore.Selection{Matchers: matchers, Limit: 100}
	names, _, err = store.LabelNames(ctx, selection)
	require.NoError(t, err)
	assert.Equal(t, []string{"__name__", "client", "client_service_namespace", "job", "server"}, names)

	found, _, err := store.Series(ctx, selection)
	require.NoError(t, err)
	assert.Len(t, found, 1)
	assert.EqualValues(t, "counter", store.Families(ctx, name, 1)[0].Type)

	expr, err := store.Parse(`traces_service_graph_request_client_seconds_bucket{client="api"}`)
	require.NoError(t, err)
	exemplars, err := store.Exemplars(ctx, expr, time.Time{}, time.Time{})
	require.NoError(t, err)
	require.Len(t, exemplars, 1)
	assert.Equal(t, "4", exemplars[0].SeriesLabels.Get("le"))
}

func TestCollectorHistogram(t *testing.T) {
	store, err := metricstore.Open(metricstore.Options{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Retention: time.Hour, MaxBytes: 1 << 30, MaxSeries: 100,
		View: New(Options{CollectorHistogram: true}),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	// Ten spans each end in the native buckets of 31.25 ms, 1 s and (1.354 s, 1.414 s].
	series := incrementstest.Encode([]*anomalyv1.IncrementSeries{{
		Name:   spanseries.Spans,
		Labels: map[string]string{spanseries.Service: "api", spanseries.SpanName: "SELECT", spanseries.SpanKind: "SPAN_KIND_CLIENT"},
		Increments: []*anomalyv1.Increment{{Time: start.UnixMilli(), Count: 30, Distribution: &anomalyv1.Distribution{
			Sum: 24, BucketIndexes: []int32{-80, 0, 8}, BucketCounts: []float64{10, 10, 10},
		}}},
	}})
	series[0].Exemplars = []*anomalyv1.SpanExemplar{{TraceId: []byte{0xab}, Value: 0.03125, Time: start.UnixMilli()}}
	require.NoError(t, store.AddIncrements(t.Context(), &anomalyv1.AddIncrementsRequest{Source: "test", Sequence: 1, Series: series}))
	const name = "traces_span_metrics_duration_milliseconds"
	for query, want := range map[string]float64{
		name + `_count{service_name="api",span_name="SELECT",span_kind="SPAN_KIND_CLIENT"}`: 30,
		name + `_sum`:                                         24_000,
		name + `_bucket{le="10"}`:                             0,
		name + `_bucket{le="50"}`:                             10,
		name + `_bucket{le="800"}`:                            10,
		name + `_bucket{le="1000"}`:                           20,
		name + `_bucket{le="1400"}`:                           27.67,
		name + `_bucket{le="2000"}`:                           30,
		name + `_bucket{le="+Inf"}`:                           30,
		`count(` + name + `_bucket)`:                          17,
		`histogram_sum(traces_span_metrics_duration_seconds)`: 24,
	} {
		q, err := store.InstantQuery(t.Context(), query, start, 0)
		require.NoError(t, err)
		vector, err := q.Exec(t.Context()).Vector()
		if assert.NoError(t, err) && assert.Len(t, vector, 1, query) {
			assert.InDelta(t, want, vector[0].F, 0.01, query)
		}
		q.Close()
	}

	expr, err := store.Parse(name + "_bucket")
	require.NoError(t, err)
	exemplars, err := store.Exemplars(t.Context(), expr, time.Time{}, time.Time{})
	require.NoError(t, err)
	require.Len(t, exemplars, 1)
	assert.Equal(t, "50", exemplars[0].SeriesLabels.Get("le"))
	assert.Equal(t, 31.25, exemplars[0].Exemplars[0].Value)
}
