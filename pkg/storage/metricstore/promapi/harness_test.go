package promapi

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/pdata/pmetric"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp/metricdata/metricdatatest"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

var begin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

type harness struct {
	store *metricstore.Store
	t     *testing.T
}

func newHarness(t *testing.T) harness {
	store, err := metricstore.Open(metricstore.Options{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Retention: 24 * time.Hour, MaxBytes: 1 << 30, MaxSeries: 100,
	})
	require.NoError(t, err)
	t.Cleanup(func() { store.Close() })
	return harness{store, t}
}

// get serves a request such as "query?query=up".
func (h harness) get(request string) (*anomalyv1.QueryPrometheusResponse, error) {
	endpoint, parameters, _ := strings.Cut(request, "?")
	return Serve(h.t.Context(), h.store, begin, &anomalyv1.QueryPrometheusRequest{Endpoint: endpoint, Parameters: parameters})
}

// data returns the data of the response to a request that must succeed.
func (h harness) data(request string) string {
	out, err := h.get(request)
	require.NoError(h.t, err, request)
	return string(out.GetData())
}

// push writes metrics of the service "pay".
func (h harness) push(position uint64, metrics ...*metricsv1.Metric) {
	payload, err := proto.Marshal(&metricsv1.MetricsData{ResourceMetrics: []*metricsv1.ResourceMetrics{{ScopeMetrics: []*metricsv1.ScopeMetrics{{Metrics: metrics}}}}})
	require.NoError(h.t, err)
	request, err := new(pmetric.ProtoUnmarshaler).UnmarshalMetrics(payload)
	require.NoError(h.t, err)
	request.ResourceMetrics().At(0).Resource().Attributes().PutStr("service.name", "pay")
	_, err = h.store.Write(h.t.Context(), metricstore.Batch{Metrics: metricdatatest.FromPdata(request), Received: begin, Sender: "a", Position: position})
	require.NoError(h.t, err)
}

func gauge(name string, at time.Time, value float64) *metricsv1.Metric {
	return &metricsv1.Metric{Name: name, Data: &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: []*metricsv1.NumberDataPoint{
		{TimeUnixNano: uint64(at.UnixNano()), Value: &metricsv1.NumberDataPoint_AsDouble{AsDouble: value}},
	}}}}
}

func counter(name string, at time.Time, value int64) *metricsv1.Metric {
	return &metricsv1.Metric{Name: name, Data: &metricsv1.Metric_Sum{Sum: &metricsv1.Sum{
		IsMonotonic: true, AggregationTemporality: metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE,
		DataPoints: []*metricsv1.NumberDataPoint{
			{TimeUnixNano: uint64(at.UnixNano()), Value: &metricsv1.NumberDataPoint_AsInt{AsInt: value}},
		},
	}}}
}
