package receiver

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	logscollectorv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	metricscollectorv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

func logRequest(change func(*logsv1.LogRecord)) proto.Message {
	l := &logsv1.LogRecord{Body: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: "GET /cart"}}}
	change(l)
	return &logscollectorv1.ExportLogsServiceRequest{ResourceLogs: []*logsv1.ResourceLogs{{ScopeLogs: []*logsv1.ScopeLogs{{LogRecords: []*logsv1.LogRecord{l}}}}}}
}

func pointRequest(p *metricsv1.HistogramDataPoint) proto.Message {
	m := &metricsv1.Metric{Name: "latency", Data: &metricsv1.Metric_Histogram{Histogram: &metricsv1.Histogram{DataPoints: []*metricsv1.HistogramDataPoint{p}}}}
	return &metricscollectorv1.ExportMetricsServiceRequest{ResourceMetrics: []*metricsv1.ResourceMetrics{{ScopeMetrics: []*metricsv1.ScopeMetrics{{Metrics: []*metricsv1.Metric{m}}}}}}
}

func negativeDeltaRequest() proto.Message {
	m := &metricsv1.Metric{Name: "orders", Data: &metricsv1.Metric_Sum{Sum: &metricsv1.Sum{
		IsMonotonic: true, AggregationTemporality: metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA,
		DataPoints: []*metricsv1.NumberDataPoint{{Value: &metricsv1.NumberDataPoint_AsInt{AsInt: -3}}},
	}}}
	return &metricscollectorv1.ExportMetricsServiceRequest{ResourceMetrics: []*metricsv1.ResourceMetrics{{ScopeMetrics: []*metricsv1.ScopeMetrics{{Metrics: []*metricsv1.Metric{m}}}}}}
}

func nestedValue(levels int) *commonv1.AnyValue {
	v := &commonv1.AnyValue{}
	for range levels {
		v = &commonv1.AnyValue{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: &commonv1.ArrayValue{Values: []*commonv1.AnyValue{v}}}}
	}
	return v
}

func TestInvalidLogsAndPointsAreRejectedIndividually(t *testing.T) {
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := start(t, smallConfig(), sink)
	w := ingesttest.NewRawClient(t, r.Client)
	for _, c := range []struct {
		name          string
		signal        otlp.Signal
		m             proto.Message
		reason, field string
	}{
		{"short trace id", otlp.SignalLogs, logRequest(func(l *logsv1.LogRecord) { l.TraceId = []byte{1, 2, 3, 4, 5, 6, 7} }), "trace_id", "resource_logs[0].scope_logs[0].log_records[0].trace_id"},
		{"long span id", otlp.SignalLogs, logRequest(func(l *logsv1.LogRecord) { l.SpanId = make([]byte, 9) }), "span_id", "resource_logs[0].scope_logs[0].log_records[0].span_id"},
		{"deep body", otlp.SignalLogs, logRequest(func(l *logsv1.LogRecord) { l.Body = nestedValue(70) }), "depth", "resource_logs[0].scope_logs[0].log_records[0]"},
		{"too few buckets", otlp.SignalMetrics, pointRequest(&metricsv1.HistogramDataPoint{ExplicitBounds: []float64{1, 2}, BucketCounts: []uint64{1}}), "buckets", "resource_metrics[0].scope_metrics[0].metrics[0].histogram.data_points[0]"},
		{"point in 2116", otlp.SignalMetrics, pointRequest(&metricsv1.HistogramDataPoint{TimeUnixNano: 1 << 62}), "future_timestamp", "data_points[0].time_unix_nano"},
		{"negative delta", otlp.SignalMetrics, negativeDeltaRequest(), "negative_delta", "sum.data_points[0].as_int"},
		{"deep attribute", otlp.SignalMetrics, pointRequest(&metricsv1.HistogramDataPoint{Attributes: []*commonv1.KeyValue{{Key: "a", Value: nestedValue(70)}}}), "depth", "resource_metrics[0].scope_metrics[0].metrics[0].histogram.data_points[0]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			b, err := proto.Marshal(c.m)
			require.NoError(t, err)
			code, text := w.Send(t, ingesttest.ExportMethods[c.signal], "", ingesttest.Frame(0, b))
			require.Equal(t, codes.OK, code, text)
			resp, text := r.Do(t, http.MethodPost, "/v1/"+c.signal.String(), typeProtobuf, "gzip", ingesttest.Gzip(t, b))
			require.Equal(t, http.StatusOK, resp.StatusCode, text)
			require.Contains(t, text, c.field)
			require.EqualValues(t, 2, r.signals[c.signal].counts.total.rejected[c.reason])
			clear(r.signals[c.signal].counts.total.rejected)
			require.Zero(t, r.signals[c.signal].queue.WAL().Stats().Records, "no valid items to store")
		})
	}
}

func TestMalformedRequestsOfAllSignals(t *testing.T) {
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := start(t, smallConfig(), sink)
	w := ingesttest.NewRawClient(t, r.Client)
	for signal, m := range map[otlp.Signal]proto.Message{
		otlp.SignalTraces: nil, otlp.SignalLogs: logRequest(func(*logsv1.LogRecord) {}), otlp.SignalMetrics: pointRequest(&metricsv1.HistogramDataPoint{Count: 1}),
	} {
		good, js := ingesttest.Request(t, ingesttest.Span(1)), []byte(`{"resourceSpans":[]}`)
		if m != nil {
			var err error
			good, err = proto.Marshal(m)
			require.NoError(t, err)
			js, err = protojson.Marshal(m)
			require.NoError(t, err)
		}

		large := make([]byte, r.cfg.MaxBytes+1)
		for _, c := range []struct {
			name, kind string
			body       []byte
			grpc       codes.Code
			http       int
		}{
			{"good", typeProtobuf, good, codes.OK, 200},
			{"truncated", typeProtobuf, good[:len(good)-1], codes.InvalidArgument, 400},
			{"trailing garbage", typeProtobuf, append(bytes.Clone(good), 0xff), codes.InvalidArgument, 400},
			{"bad nested length", typeProtobuf, []byte{10, 4, 18, 2, 18, 9}, codes.InvalidArgument, 400},
			{"text", typeProtobuf, []byte("hello"), codes.InvalidArgument, 400},
			{"large", typeProtobuf, large, codes.ResourceExhausted, 413},
			{"JSON truncated", typeJSON, js[:len(js)-1], codes.InvalidArgument, 400},
			{"JSON array", typeJSON, []byte(`[]`), codes.InvalidArgument, 400},
			{"large JSON", typeJSON, large, codes.ResourceExhausted, 413},
		} {
			t.Run(signal.String()+" "+c.name, func(t *testing.T) {
				if c.kind == typeProtobuf {
					code, text := w.Send(t, ingesttest.ExportMethods[signal], "", ingesttest.Frame(0, c.body))
					require.Equal(t, c.grpc, code, text)
				}

				for encoding, body := range map[string][]byte{"": c.body, "gzip": ingesttest.Gzip(t, c.body)} {
					resp, text := r.Do(t, http.MethodPost, "/v1/"+signal.String(), c.kind, encoding, body)
					require.Equal(t, c.http, resp.StatusCode, text)
				}
			})
		}
	}
	require.Zero(t, r.deps.Admission.InFlightBytes())
}

func TestSizeLimitAppliesAfterTranscoding(t *testing.T) {
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := start(t, smallConfig(), sink)
	for numbers, code := range map[int]int{r.cfg.MaxBytes / 20: 200, r.cfg.MaxBytes / 8: 413} {
		list := strings.Repeat("0,", numbers)
		js := `{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"histogram":{"dataPoints":[{"bucketCounts":[` + list + `0],"explicitBounds":[` + strings.TrimSuffix(list, ",") + `]}]}}]}]}]}`
		require.Less(t, len(js), r.cfg.MaxBytes)
		resp, text := r.Do(t, http.MethodPost, "/v1/metrics", typeJSON, "", []byte(js))
		require.Equal(t, code, resp.StatusCode, text)
	}
	require.Zero(t, r.deps.Admission.InFlightBytes())
}

func TestChunkedBody(t *testing.T) {
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := start(t, smallConfig(), sink)
	send := func(b []byte) int {
		// Hiding the reader's type forces chunked encoding.
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, r.URL+"/v1/traces", struct{ *strings.Reader }{strings.NewReader(string(b))})
		require.NoError(t, err)
		require.Zero(t, req.ContentLength)
		req.Header.Set("Content-Type", typeProtobuf)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	require.Equal(t, http.StatusOK, send(ingesttest.Request(t, ingesttest.Span(1), ingesttest.Span(2))))
	require.Equal(t, 2, (<-sink.Got).Items)
	require.Equal(t, http.StatusBadRequest, send(ingesttest.Request(t, ingesttest.Span(1))[1:]))
	require.Equal(t, http.StatusRequestEntityTooLarge, send(make([]byte, r.cfg.MaxBytes+1)))
	require.Equal(t, http.StatusOK, send(nil))
	require.Zero(t, r.deps.Admission.InFlightBytes())
}
