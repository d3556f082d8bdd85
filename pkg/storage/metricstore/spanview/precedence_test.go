package spanview

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"

	"github.com/triflow/triflow/internal/testing/incrementstest"
	"github.com/triflow/triflow/pkg/otlp/metricdata/metricdatatest"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// receiveCounter stores one point of a connector's counter at an offset from start.
func receiveCounter(t *testing.T, store *metricstore.Store, name string, at time.Duration, value int64, attributes map[string]any) {
	metrics := pmetric.NewMetrics()
	resource := metrics.ResourceMetrics().AppendEmpty()
	resource.Resource().Attributes().PutStr("service.name", "api")

	metric := resource.ScopeMetrics().AppendEmpty().Metrics().AppendEmpty()
	metric.SetName(name)
	metric.SetEmptySum().SetIsMonotonic(true)
	metric.Sum().SetAggregationTemporality(pmetric.AggregationTemporalityCumulative)

	point := metric.Sum().DataPoints().AppendEmpty()
	point.SetTimestamp(pcommon.NewTimestampFromTime(start.Add(at)))
	point.SetIntValue(value)
	require.NoError(t, point.Attributes().FromRaw(attributes))

	_, err := store.Write(t.Context(), metricstore.Batch{Metrics: metricdatatest.FromPdata(metrics), Received: start.Add(at)})
	require.NoError(t, err)
}

func TestConnectorSeriesReplaceComputedSeries(t *testing.T) {
	const at = 5 * time.Minute

	store := openStore(t) // api calls db once a minute

	spans := func(service string, count float64) *anomalyv1.IncrementSeries {
		return &anomalyv1.IncrementSeries{
			Name: spanseries.Spans, Labels: map[string]string{spanseries.Service: service, spanseries.SpanKind: "SPAN_KIND_SERVER"},
			Increments: []*anomalyv1.Increment{{Time: start.Add(at).UnixMilli(), Count: count, Distribution: &anomalyv1.Distribution{ZeroCount: count}}},
		}
	}
	require.NoError(t, store.AddIncrements(t.Context(), &anomalyv1.AddIncrementsRequest{
		Source: "test", Sequence: 2, Series: incrementstest.Encode([]*anomalyv1.IncrementSeries{spans("api", 10), spans("web", 7)}),
	}))

	receiveCounter(t, store, "traces.span.metrics.calls", at, 100, map[string]any{"http.route": "/pay"})
	receiveCounter(t, store, "traces.spanmetrics.calls", at, 200, nil)
	receiveCounter(t, store, "traces_service_graph_request_total", at, 50, map[string]any{"client": "api", "server": "postgres"})

	for _, tc := range []struct {
		query    string
		at       time.Duration
		want     float64
		wantInfo bool
	}{
		{query: `sum(traces_span_metrics_calls_total{service_name="api"})`, at: at, want: 100, wantInfo: true},
		{query: `sum(traces_span_metrics_calls_total)`, at: at, want: 100 + 7, wantInfo: true},
		{query: `sum(traces_span_metrics_calls_total{http_route="/pay"})`, at: at, want: 100},
		{query: `sum(traces_span_metrics_calls_total{job="triflow"})`, at: at, want: 10 + 7},
		{query: `sum(traces_spanmetrics_calls_total)`, at: at, want: 200 + 7, wantInfo: true},
		{query: `sum(traces_service_graph_request_total)`, at: at, want: 50, wantInfo: true},
		{query: `sum(traces_service_graph_request_total)`, at: 3 * time.Minute, want: 3},       // before the connector starts
		{query: `sum(traces_service_graph_request_total)`, at: 30 * time.Minute, want: 30 + 1}, // after it has stopped
	} {
		q, err := store.InstantQuery(t.Context(), tc.query, start.Add(tc.at), 0)
		require.NoError(t, err)

		result := q.Exec(t.Context())
		vector, err := result.Vector()
		require.NoError(t, err)
		require.Len(t, vector, 1, tc.query)
		require.Equal(t, tc.want, vector[0].F, tc.query)

		warnings, infos := result.Warnings.AsStrings(tc.query, 0, 0)
		require.Empty(t, warnings)
		require.Equal(t, tc.wantInfo, len(infos) == 1, "%s: %v", tc.query, infos)
		q.Close()
	}
}
