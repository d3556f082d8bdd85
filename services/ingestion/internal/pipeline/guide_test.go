package pipeline_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
)

// TestDocumentedTransforms runs the example in docs/how-to/pipelines.md.
func TestDocumentedTransforms(t *testing.T) {
	type pairs = []*commonv1.KeyValue
	guide, err := os.ReadFile("../../../../docs/how-to/pipelines.md")
	require.NoError(t, err)

	_, section, found := strings.Cut(string(guide), "## Transforming telemetry\n")
	require.True(t, found)

	_, example, _ := strings.Cut(section, "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	set := load(t, example)

	for s, c := range map[otlp.Signal][2]proto.Message{
		otlp.SignalTraces: {
			&tracev1.TracesData{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{{
				TraceId: traceID, SpanId: traceID[:8], Name: "GET /users/17", Status: &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR},
				Attributes: pairs{pair("http.method", text("GET")), pair("http.response.status_code", number(404)), pair("q", text("longer than sixteen"))},
				Events:     []*tracev1.Span_Event{{Name: "debug"}, {Name: "exception", Attributes: pairs{pair("exception.stacktrace", text("main"))}}},
			}}}}}}},
			&tracev1.TracesData{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{{
				TraceId: traceID, SpanId: traceID[:8], Name: "GET /users/{id}", Status: &tracev1.Status{}, DroppedEventsCount: 1,
				Attributes: pairs{pair("http.request.method", text("GET")), pair("http.response.status_code", number(404)), pair("q", text("longer than sixt"))},
				Events:     []*tracev1.Span_Event{{Name: "exception"}},
			}}}}}}},
		},
		otlp.SignalLogs: {
			&logsv1.LogsData{ResourceLogs: []*logsv1.ResourceLogs{{ScopeLogs: []*logsv1.ScopeLogs{{LogRecords: []*logsv1.LogRecord{
				{Body: text("ERROR order=a17 refused")}, {Body: text(`{"trace_id":"01010101010101010101010101010101"}`)},
			}}}}}},
			&logsv1.LogsData{ResourceLogs: []*logsv1.ResourceLogs{{ScopeLogs: []*logsv1.ScopeLogs{{LogRecords: []*logsv1.LogRecord{
				{Body: text("ERROR order=a17 refused"), SeverityNumber: 17},
				{
					Body:       text(`{"trace_id":"01010101010101010101010101010101"}`),
					Attributes: pairs{pair("trace_id", text("01010101010101010101010101010101"))},
				},
			}}}}}},
		},
		otlp.SignalMetrics: {
			&metricsv1.MetricsData{ResourceMetrics: []*metricsv1.ResourceMetrics{{
				Resource: &resourcev1.Resource{Attributes: pairs{pair("service.name", text("cart")), pair("pid", number(1))}},
				ScopeMetrics: []*metricsv1.ScopeMetrics{{Metrics: []*metricsv1.Metric{{
					Name: "latency", Data: &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: []*metricsv1.NumberDataPoint{{TimeUnixNano: 1}}}},
				}}}},
			}}},
			&metricsv1.MetricsData{ResourceMetrics: []*metricsv1.ResourceMetrics{{
				Resource: &resourcev1.Resource{Attributes: pairs{pair("service.name", text("cart"))}},
				ScopeMetrics: []*metricsv1.ScopeMetrics{{Metrics: []*metricsv1.Metric{{
					Name: "http.server.latency", Data: &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: []*metricsv1.NumberDataPoint{{TimeUnixNano: 1}}}},
				}}}},
			}}},
		},
	} {
		out := runValid(t, set, s, encode(t, c[0]))
		requireRequest(t, s, c[1], part(out, pipeline.DefaultDestination))
	}
}
