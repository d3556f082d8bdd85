package pipeline_test

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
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
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
)

// TestDocumentedTransforms runs the example in docs/how-to/pipelines.md and compiles each
// operation in its table.
func TestDocumentedTransforms(t *testing.T) {
	type pairs = []*commonv1.KeyValue
	guide, err := os.ReadFile("../../../../docs/how-to/pipelines.md")
	require.NoError(t, err)
	_, section, found := strings.Cut(string(guide), "## Transforming telemetry\n")
	require.True(t, found)
	operations := regexp.MustCompile("(?m)^\\| `(.+?)` \\| .* \\| (lossless|lossy|enriching) \\|$").FindAllStringSubmatch(section, -1)
	require.Len(t, operations, 8)
	for _, o := range operations {
		s := otlp.SignalTraces
		if strings.Contains(o[1], "item.body") {
			s = otlp.SignalLogs
		}
		_, edges := load(t, stages(s, "{transform: {"+strings.ReplaceAll(o[1], "TRIFLOW_SALT", "SALT")+"}}")).Graph()
		i := slices.IndexFunc(edges, func(e *ingestionv1.FlowEdge) bool { return e.GetFrom() == "pipeline/p/0" })
		require.Equal(t, "FLOW_EFFECT_"+strings.ToUpper(o[2]), edges[i].GetEffect().String(), o[1])
	}
	_, example, _ := strings.Cut(section, "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	set := load(t, example)
	for s, c := range map[otlp.Signal][2]proto.Message{
		otlp.SignalTraces: {
			&tracev1.TracesData{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{{
				TraceId: make([]byte, 16), Name: "GET /users/17", Status: &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: "not found"},
				Attributes: pairs{pair("http.method", text("GET")), pair("http.response.status_code", number(404)), pair("q", text("longer than sixteen"))},
				Events:     []*tracev1.Span_Event{{Name: "debug"}, {Name: "exception", Attributes: pairs{pair("exception.stacktrace", text("main"))}}},
			}}}}}}},
			&tracev1.TracesData{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{{
				TraceId: make([]byte, 16), Name: "GET /users/{id}", Status: &tracev1.Status{}, DroppedEventsCount: 1,
				Attributes: pairs{pair("http.request.method", text("GET")), pair("http.response.status_code", number(404)), pair("q", text("longer than sixt"))},
				Events:     []*tracev1.Span_Event{{Name: "exception", DroppedAttributesCount: 1}},
			}}}}}}},
		},
		otlp.SignalLogs: {
			&logsv1.LogsData{ResourceLogs: []*logsv1.ResourceLogs{{ScopeLogs: []*logsv1.ScopeLogs{{LogRecords: []*logsv1.LogRecord{
				{Body: text("ERROR order=a17 refused")}, {Body: text(`{"trace_id":"01010101010101010101010101010101"}`)},
			}}}}}},
			&logsv1.LogsData{ResourceLogs: []*logsv1.ResourceLogs{{ScopeLogs: []*logsv1.ScopeLogs{{LogRecords: []*logsv1.LogRecord{
				{Body: text("ERROR order=a17 refused"), SeverityNumber: 17, SeverityText: "ERROR", Attributes: pairs{pair("order", text("a17"))}},
				{
					Body: text(`{"trace_id":"01010101010101010101010101010101"}`), TraceId: bytes.Repeat([]byte{1}, 16),
					Attributes: pairs{pair("trace_id", text("01010101010101010101010101010101"))},
				},
			}}}}}},
		},
		otlp.SignalMetrics: {
			&metricsv1.MetricsData{ResourceMetrics: []*metricsv1.ResourceMetrics{{
				Resource: &resourcev1.Resource{Attributes: pairs{pair("service.name", text("cart")), pair("pid", number(1))}},
				ScopeMetrics: []*metricsv1.ScopeMetrics{{Metrics: []*metricsv1.Metric{{
					Name: "latency", Data: &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: []*metricsv1.NumberDataPoint{{}}}},
				}}}},
			}}},
			&metricsv1.MetricsData{ResourceMetrics: []*metricsv1.ResourceMetrics{{
				Resource: &resourcev1.Resource{Attributes: pairs{pair("service.name", text("cart")), pair("team", text("shop"))}, DroppedAttributesCount: 1},
				ScopeMetrics: []*metricsv1.ScopeMetrics{{Metrics: []*metricsv1.Metric{{
					Name: "http.server.latency", Unit: "ms", Data: &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: []*metricsv1.NumberDataPoint{{}}}},
				}}}},
			}}},
		},
	} {
		out := runValid(t, set, s, encode(t, c[0]))
		got := decode(t, s, part(out, pipeline.DefaultDestination).Payload)
		require.True(t, proto.Equal(c[1], got), "%v", got)
	}
}

// TestDocumentedCollectorEquivalents runs each stage in the guide's table on one log record.
func TestDocumentedCollectorEquivalents(t *testing.T) {
	guide, err := os.ReadFile("../../../../docs/how-to/pipelines.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(guide), "### Collector processor equivalents\n")
	section, _, _ = strings.Cut(section, "\n## ")
	got := map[string][]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| (`.+`.*) \\| `(.+)` \\|$").FindAllStringSubmatch(section, -1) {
		in := &logsv1.LogsData{ResourceLogs: []*logsv1.ResourceLogs{{
			Resource: &resourcev1.Resource{Attributes: []*commonv1.KeyValue{pair("host.name", text("a"))}},
			ScopeLogs: []*logsv1.ScopeLogs{{LogRecords: []*logsv1.LogRecord{{Body: text(`{"order":7}`), Attributes: []*commonv1.KeyValue{
				pair("env", text("dev")), pair("url.path", text("/users/17")), pair("retries", text("5")),
				pair("card", text("no 4111111111111111")), pair("db.password", text("x")),
			}}}}},
		}}}
		out := runValid(t, load(t, stages(otlp.SignalLogs, "{"+row[2]+"}")), otlp.SignalLogs, encode(t, in))
		before, after := attributesOf(in), []string(nil)
		for _, p := range out.Parts {
			after = attributesOf(decode(t, otlp.SignalLogs, p.Payload).(*logsv1.LogsData))
		}
		got[strings.ReplaceAll(row[1], "`", "")] = append(without(before, after, "-"), without(after, before, "+")...)
	}
	require.Equal(t, map[string][]string{
		"attributes: insert":                   {"+team=shop"},
		"attributes: update":                   {"-env=dev", "+env=prod"},
		"attributes: upsert":                   {"-env=dev", "+env=prod"},
		"attributes: extract":                  {"+user=17"},
		"attributes: convert":                  {"-retries=5", "+retries=int 5"},
		"resource: upsert":                     {"+resource env=prod"},
		"transform: merge_maps with ParseJSON": {"+order=int 7"},
		"transform: replace_pattern":           {"-url.path=/users/17", "+url.path=/users/{id}"},
		"transform: set from the resource":     {"+host=a"},
		"redaction: allowed_keys":              {"-retries=5", "-card=no 4111111111111111", "-db.password=x"},
		"redaction: blocked_values":            {"-card=no 4111111111111111", "+card=***"},
		"redaction: blocked_key_patterns":      {"-db.password=x", "+db.password=***"},
		"filter: log_record":                   {"-resource host.name=a", "-env=dev", "-url.path=/users/17", "-retries=5", "-card=no 4111111111111111", "-db.password=x"},
	}, got)
}

// attributesOf lists the attributes of the first resource and of its first log record.
func attributesOf(m *logsv1.LogsData) (all []string) {
	list := func(level string, pairs []*commonv1.KeyValue) {
		for _, kv := range pairs {
			value := kv.Value.GetStringValue()
			if n, ok := kv.Value.Value.(*commonv1.AnyValue_IntValue); ok {
				value = fmt.Sprint("int ", n.IntValue)
			}
			all = append(all, level+kv.Key+"="+value)
		}
	}
	list("resource ", m.ResourceLogs[0].Resource.Attributes)
	list("", m.ResourceLogs[0].ScopeLogs[0].LogRecords[0].Attributes)
	return all
}

// without returns the elements of all that are not in others, prefixed with sign.
func without(all, others []string, sign string) (left []string) {
	for _, a := range all {
		if !slices.Contains(others, a) {
			left = append(left, sign+a)
		}
	}
	return left
}
