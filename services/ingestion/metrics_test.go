package ingestion

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

// traceMetric is signalMetric for traces.
func traceMetric(t *testing.T, from sdkmetric.Reader, name string, attrs ...string) int64 {
	return signalMetric(t, from, "traces", name, attrs...)
}

// signalMetric is metricValue with a signal attribute.
func signalMetric(t *testing.T, from sdkmetric.Reader, signal, name string, attrs ...string) int64 {
	return metricValue(t, from, name, append([]string{"signal", signal}, attrs...)...)
}

// metricValue returns the value, or histogram count, of the series with the given attributes.
func metricValue(t *testing.T, from sdkmetric.Reader, name string, attrs ...string) int64 {
	var want []attribute.KeyValue
	for i := 0; i < len(attrs); i += 2 {
		want = append(want, attribute.String(attrs[i], attrs[i+1]))
	}

	set := attribute.NewSet(want...)
	var all metricdata.ResourceMetrics
	require.NoError(t, from.Collect(t.Context(), &all))

	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			if m.Name != "triflow.ingestion."+name {
				continue
			}

			switch data := m.Data.(type) {
			case metricdata.Sum[int64]:
				for _, p := range data.DataPoints {
					if p.Attributes.Equals(&set) {
						return p.Value
					}
				}
			case metricdata.Gauge[int64]:
				for _, p := range data.DataPoints {
					if p.Attributes.Equals(&set) {
						return p.Value
					}
				}
			case metricdata.Histogram[float64]:
				for _, p := range data.DataPoints {
					if p.Attributes.Equals(&set) {
						return int64(p.Count)
					}
				}
			}
		}
	}
	return 0
}

func TestMetricsMatchLedger(t *testing.T) {
	t.Parallel()

	to := ingesttest.NewSink()
	close(to.Open)

	reader := sdkmetric.NewManualReader()
	meter := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")
	r := startWith(t, smallConfig(), t.TempDir(), to, meter)
	r.RequireServing(t)
	invalid := ingesttest.Request(t, ingesttest.Span(1), &tracev1.Span{TraceId: []byte{1}}, &tracev1.Span{TraceId: []byte{1}})
	_, err := r.Export(t, invalid)
	require.NoError(t, err)
	<-to.Got

	_, err = r.Export(t, []byte{0xff})
	require.Error(t, err)
	_, err = r.Export(t, make([]byte, r.cfg.MaxBytes+1))
	require.Error(t, err)

	for _, method := range []string{http.MethodGet, http.MethodPut} {
		r.Do(t, method, "/v1/traces", typeJSON, "", nil)
	}

	release := ingesttest.ExhaustMemory(t, r.admission)
	_, err = r.Export(t, invalid)
	require.Error(t, err)
	release()
	r.receiver.Drain()
	r.Do(t, http.MethodPost, "/v1/traces", typeProtobuf, "", invalid)

	want := map[string]uint64{"trace_id": 2, "malformed": 1, "too_large": 1, "unsupported": 2, "overload": 1, "draining": 1}
	require.Eventually(t, func() bool { // a push is counted after the sink has the batch
		return traceMetric(t, reader, "dispatch.pushed") == 3
	}, 10*time.Second, time.Millisecond)
	l := traceLedger(t, r.Service)
	got := map[string]uint64{}
	for _, c := range l.GetRejected() {
		got[c.GetReason()] = c.GetItems()
		require.EqualValues(t, c.GetItems(), traceMetric(t, reader, "rejected", "reason", c.GetReason()))
	}
	require.Equal(t, want, got)
	require.EqualValues(t, 9, l.GetRequests())
	require.EqualValues(t, 9, traceMetric(t, reader, "requests"))
	require.EqualValues(t, 3, traceMetric(t, reader, "accepted"))
	require.EqualValues(t, l.GetWalBytes(), traceMetric(t, reader, "wal.size"))
	require.Zero(t, traceMetric(t, reader, "wal.corrupt"))

	for _, c := range []struct {
		transport, code string
		count           int64
	}{
		{"grpc", "OK", 2},
		{"grpc", "InvalidArgument", 1},
		{"grpc", "ResourceExhausted", 1},
		{"grpc", "Unavailable", 1},
		{"http", "OK", 1},
		{"http", "Unimplemented", 2},
		{"http", "Unavailable", 1},
	} {
		require.Equal(t, c.count, traceMetric(t, reader, "request.duration", "transport", c.transport, "code", c.code), c)
	}
}
