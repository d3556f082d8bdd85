package receiver

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	logsv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	tracesv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

func TestAllSignalsAndEncodings(t *testing.T) {
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := start(t, smallConfig(), sink)
	for _, c := range []struct {
		signal             handoffv1.Signal
		path, method, body string
		message            proto.Message
	}{
		{
			handoffv1.Signal_SIGNAL_TRACES, "/v1/traces", ingesttest.TraceExport,
			`{"resourceSpans":[{"scopeSpans":[{"spans":[{"traceId":"0102030405060708090a0b0c0d0e0f10","spanId":"0102030405060708","name":"a"}]}]}]}`,
			&tracesv1.ExportTraceServiceRequest{},
		},
		{
			handoffv1.Signal_SIGNAL_LOGS, "/v1/logs", ingesttest.ExportMethods[otlp.SignalLogs],
			`{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"body":{"stringValue":"a"}}]}]}]}`,
			&logsv1.ExportLogsServiceRequest{},
		},
		{
			handoffv1.Signal_SIGNAL_METRICS, "/v1/metrics", ingesttest.ExportMethods[otlp.SignalMetrics],
			`{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":"a","gauge":{"dataPoints":[{"asDouble":1.5}]}}]}]}]}`,
			&metricsv1.ExportMetricsServiceRequest{},
		},
	} {
		for _, encoding := range []string{"", "gzip", "zstd"} {
			body := []byte(c.body)
			if encoding != "" {
				body = ingesttest.Compress(t, encoding, body)
			}

			resp, text := r.Do(t, http.MethodPost, c.path, typeJSON, encoding, body)
			require.Equal(t, http.StatusOK, resp.StatusCode, text)
			require.Equal(t, "{}", text)

			b := <-sink.Got
			require.Equal(t, c.signal, b.Signal)
			require.Equal(t, 1, b.Items)
			require.NoError(t, proto.Unmarshal(b.Payload, c.message))

			var reply []byte
			require.NoError(t, r.Conn.Invoke(t.Context(), c.method, b.Payload, &reply, grpc.ForceCodecV2(ingesttest.RawCodec{})))
			require.Empty(t, reply)
			require.Equal(t, b.Payload, (<-sink.Got).Payload)
		}
	}
}

func TestSizeLimitIsExact(t *testing.T) {
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := start(t, smallConfig(), sink)
	good := ingesttest.Request(t, ingesttest.Span(1))
	filled := func(size int) []byte { // pads with an unknown field
		b := protowire.AppendTag(bytes.Clone(good), 99, protowire.BytesType)
		return protowire.AppendString(b, strings.Repeat("x", size-len(b)-3))
	}
	largest := filled(r.cfg.MaxBytes)
	require.Len(t, largest, r.cfg.MaxBytes)
	_, err := r.Export(t, largest)
	require.NoError(t, err)
	_, err = r.Export(t, filled(r.cfg.MaxBytes+1))
	require.Equal(t, codes.ResourceExhausted, status.Code(err))

	for size, code := range map[int]int{r.cfg.MaxBytes: 200, r.cfg.MaxBytes + 1: 413} {
		for encoding, compress := range map[string]func(testing.TB, []byte) []byte{"": func(_ testing.TB, b []byte) []byte { return b }, "gzip": ingesttest.Gzip} {
			resp, text := r.Do(t, http.MethodPost, "/v1/traces", typeProtobuf, encoding, compress(t, filled(size)))
			require.Equal(t, code, resp.StatusCode, text)
		}
	}
	require.EqualValues(t, 3, r.rejected(otlp.SignalTraces)[0].GetItems())
	require.Equal(t, "too_large", r.rejected(otlp.SignalTraces)[0].GetReason())
	require.Zero(t, r.deps.Admission.InFlightBytes())
}

func TestInvalidUTF8IsSanitized(t *testing.T) {
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := start(t, smallConfig(), sink)
	out, err := r.Export(t, bytes.Replace(ingesttest.Request(t, ingesttest.Span(1)), []byte("GET /cart"), []byte("GET /caf\xe9"), 1))
	require.NoError(t, err)
	var m tracesv1.ExportTraceServiceResponse
	require.NoError(t, proto.Unmarshal(out, &m))
	require.Zero(t, m.GetPartialSuccess().GetRejectedSpans())
	require.Contains(t, m.GetPartialSuccess().GetErrorMessage(), "UTF-8")
	var kept tracesv1.ExportTraceServiceRequest
	require.NoError(t, proto.Unmarshal((<-sink.Got).Payload, &kept))
	require.Equal(t, "GET /caf\ufffd", kept.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()[0].GetName())
}
