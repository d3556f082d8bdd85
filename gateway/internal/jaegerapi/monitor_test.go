package jaegerapi

import (
	"context"
	"encoding/json"
	"log/slog"
	"math"
	"net/http"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/otlp/metricdata/metricdatatest"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/metricstore/promapi"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// database implements Series on a real metric store.
type database struct{ *metricstore.Store }

func (d database) QueryPrometheus(ctx context.Context, in *anomalyv1.QueryPrometheusRequest, _ ...grpc.CallOption) (*anomalyv1.QueryPrometheusResponse, error) {
	return promapi.Serve(ctx, d.Store, now, in)
}

// spanMetrics stores 20 minutes of span metrics. Every second there are two calls of add (one
// fails), one of get and one database query, each taking 0.5 to 1 s. A connector reports the same
// calls under another job.
func spanMetrics(t *testing.T, until time.Time) database {
	store, err := metricstore.Open(metricstore.Options{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Retention: 24 * time.Hour, MaxBytes: 1 << 30, MaxSeries: 100,
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })

	since := until.Add(-20 * time.Minute)
	for at := since; !at.After(until); at = at.Add(time.Minute) {
		all := pmetric.NewMetrics()
		resource := all.ResourceMetrics().AppendEmpty()
		resource.Resource().Attributes().PutStr("service.name", "triflow")
		to := resource.ScopeMetrics().AppendEmpty().Metrics()
		calls, durations := to.AppendEmpty(), to.AppendEmpty()
		calls.SetName("traces.span.metrics.calls")
		calls.SetEmptySum().SetIsMonotonic(true)
		calls.Sum().SetAggregationTemporality(pmetric.AggregationTemporalityCumulative)
		durations.SetName("traces.span.metrics.duration")
		durations.SetUnit("s")
		durations.SetEmptyExponentialHistogram().SetAggregationTemporality(pmetric.AggregationTemporalityCumulative)

		n := uint64(at.Sub(since) / time.Second)
		for _, labels := range [][4]string{
			{"cart", "add", "SPAN_KIND_SERVER", "STATUS_CODE_UNSET"},
			{"cart", "add", "SPAN_KIND_SERVER", "STATUS_CODE_ERROR"},
			{"cart", "get", "SPAN_KIND_SERVER", "STATUS_CODE_UNSET"},
			{"cart", "SELECT", "SPAN_KIND_CLIENT", "STATUS_CODE_UNSET"},
		} {
			c, d := calls.Sum().DataPoints().AppendEmpty(), durations.ExponentialHistogram().DataPoints().AppendEmpty()
			c.SetIntValue(int64(n))
			d.SetCount(n)
			d.SetSum(0.75 * float64(n))
			d.Positive().SetOffset(-1)
			d.Positive().BucketCounts().FromRaw([]uint64{n})

			for i, name := range []string{"service.name", "span.name", "span.kind", "status.code"} {
				c.Attributes().PutStr(name, labels[i])
				d.Attributes().PutStr(name, labels[i])
			}
			c.SetTimestamp(pcommon.NewTimestampFromTime(at))
			d.SetTimestamp(c.Timestamp())
		}

		connector := all.ResourceMetrics().AppendEmpty()
		resource.CopyTo(connector)
		connector.Resource().Attributes().PutStr("service.name", "cart")

		_, err := store.Write(t.Context(), metricstore.Batch{Metrics: metricdatatest.FromPdata(all), Received: at})
		require.NoError(t, err)
	}
	return database{store}
}

// The parameters match those sent by Jaeger UI.
func TestMonitorMetrics(t *testing.T) {
	_, get := serveWith(t, spanMetrics(t, now))
	page := "service=cart&endTs=1767225700000&lookback=120000&ratePer=600000&spanKind=server&step=60000"
	type values map[string][]float64 // by operation or service

	for path, want := range map[string]struct {
		name string
		values
	}{
		"calls?" + page:                                     {"service_call_rate", values{"cart": {3, 3, 3}}},
		"calls?groupByOperation=true&" + page:               {"service_operation_call_rate", values{"add": {2, 2, 2}, "get": {1, 1, 1}}},
		"errors?" + page:                                    {"service_error_rate", values{"cart": {1. / 3, 1. / 3, 1. / 3}}},
		"errors?groupByOperation=true&" + page:              {"service_operation_error_rate", values{"add": {.5, .5, .5}, "get": {0, 0, 0}}},
		"latencies?quantile=1&" + page:                      {"service_latencies", values{"cart": {1000, 1000, 1000}}},
		"calls?service=cart&lookback=0&spanKind=client":     {"service_call_rate", values{"cart": {1}}},
		"calls?service=.*&lookback=0":                       {"service_call_rate", values{}},
		"calls?service=none&service=cart&lookback=0&step=1": {"service_call_rate", values{"cart": {3}}},
	} {
		code, body := get("/api/metrics/" + path)
		require.Equal(t, http.StatusOK, code, body)
		var got family
		require.NoError(t, json.Unmarshal([]byte(body), &got))
		require.Equal(t, []string{want.name, "GAUGE"}, []string{got.Name, got.Type}, path)
		require.NotNil(t, got.Metrics, "Jaeger UI requires a non-null list")
		require.Len(t, got.Metrics, len(want.values), path)

		for _, m := range got.Metrics {
			require.Equal(t, label{"service_name", "cart"}, m.Labels[0])
			var all []float64
			for _, p := range m.Points {
				var v float64
				require.NoError(t, json.Unmarshal(p.Value.Value, &v))
				all = append(all, v)
			}
			require.InDeltaSlice(t, want.values[m.Labels[len(m.Labels)-1].Value], all, 1e-6, path)
			require.Equal(t, now, m.Points[len(m.Points)-1].Time)
		}
	}

	_, body := get("/api/metrics/minstep")
	require.Contains(t, body, `"data":1,`)
}

func TestNaNIsEncodedAsString(t *testing.T) {
	text, err := json.Marshal(familyOf("service_error_rate", "errors", model.Matrix{
		{Metric: model.Metric{"service_name": "cart"}, Values: []model.SamplePair{
			{Timestamp: 1767225700000, Value: model.SampleValue(math.NaN())}, {Timestamp: 1767225700500, Value: 0.5},
		}},
	}))
	require.NoError(t, err)
	require.JSONEq(t, `{"name":"service_error_rate","type":"GAUGE","help":"errors","metrics":[{"labels":[{"name":"service_name","value":"cart"}],"metricPoints":[
		{"gaugeValue":{"doubleValue":"NaN"},"timestamp":"2026-01-01T00:01:40Z"},{"gaugeValue":{"doubleValue":0.5},"timestamp":"2026-01-01T00:01:40.5Z"}]}]}`, string(text))
}
