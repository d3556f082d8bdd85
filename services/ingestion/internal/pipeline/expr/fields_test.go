package expr_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/expr"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// requireTrue checks that the conditions are true for the first item of a request.
func requireTrue(t *testing.T, s otlp.Signal, m proto.Message, conditions ...string) {
	payload, err := proto.Marshal(m)
	require.NoError(t, err)
	var b record.Batch
	require.NoError(t, b.Parse(s, payload))
	var r expr.Record
	r.Bind(&b, b.Items[0], "acme")
	env, err := expr.NewEnv()
	require.NoError(t, err)
	for _, text := range conditions {
		p, err := env.Condition(s, expr.Items, text)
		require.NoError(t, err, text)
		matched, _, err := p.EvalBool(&r)
		require.NoError(t, err, text)
		require.True(t, matched, text)
	}
}

func TestLogRecordFields(t *testing.T) {
	requireTrue(t, otlp.SignalLogs, &logsv1.LogsData{ResourceLogs: []*logsv1.ResourceLogs{{ScopeLogs: []*logsv1.ScopeLogs{{LogRecords: []*logsv1.LogRecord{{
		TimeUnixNano: 1e9, ObservedTimeUnixNano: 2e9, SeverityNumber: 17, SeverityText: "ERROR", EventName: "e",
		TraceId: []byte{1, 2}, SpanId: []byte{3}, Attributes: []*commonv1.KeyValue{pair("a", "x"), pair("b", "y")},
		Body: &commonv1.AnyValue{Value: &commonv1.AnyValue_KvlistValue{KvlistValue: &commonv1.KeyValueList{Values: []*commonv1.KeyValue{pair("k", "v")}}}},
	}}}}}}},
		`item.time == timestamp("1970-01-01T00:00:01Z")`, `item.observed_time > item.time`, `item.severity == 17`,
		`item.severity_text == "ERROR"`, `item.event_name == "e"`, `item.trace_id == "0102" && item.span_id == "03"`,
		`item.body.k == "v"`, `item.body == {"k": "v"}`, `item.body != {"k": "w"}`, `size(attributes) == 2 && size(item.body) == 1`,
		`attributes == item.attributes`, `type(attributes) == map`)
}

func TestParseJSON(t *testing.T) {
	body := func(text string) proto.Message {
		return &logsv1.LogsData{ResourceLogs: []*logsv1.ResourceLogs{{ScopeLogs: []*logsv1.ScopeLogs{{LogRecords: []*logsv1.LogRecord{{
			Body: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: text}},
		}}}}}}}
	}
	requireTrue(t, otlp.SignalLogs, body(` {"b": [1, 2.5, "x", true, null, {}], "a": {"c": "d"}, "big": 9223372036854775808} `),
		`item.body.parseJSON().b == [1, 2.5, "x", true, null, {}]`, `item.body.parseJSON().a.c == "d"`, `item.body.parseJSON().big == 9223372036854775808.0`,
		`item.body.parseJSON().map(k, k) == ["b", "a", "big"]`, `type(item.body.parseJSON().b[0]) == int`)
	requireTrue(t, otlp.SignalLogs, body(`3`), `item.body.parseJSON() == 3`)
	for text, wantErr := range map[string]string{
		`{"a": 1`: "EOF", `{} x`: "unexpected trailing data", ``: "EOF", strings.Repeat("[", 1000): "nested deeper than", `"` + strings.Repeat("x", expr.MaxValueBytes) + `"`: "want at most 65536",
	} {
		payload, err := proto.Marshal(body(text))
		require.NoError(t, err)
		var b record.Batch
		require.NoError(t, b.Parse(otlp.SignalLogs, payload))
		var r expr.Record
		r.Bind(&b, b.Items[0], "")
		env, err := expr.NewEnv()
		require.NoError(t, err)
		p, err := env.Value(otlp.SignalLogs, expr.Items, `item.body.parseJSON()`, nil)
		require.NoError(t, err)
		_, _, err = p.Eval(&r)
		require.ErrorContains(t, err, wantErr)
	}
}

func TestDataPointFields(t *testing.T) {
	request := func(m *metricsv1.Metric) proto.Message {
		m.Name, m.Unit, m.Description = "n", "s", "d"
		return &metricsv1.MetricsData{ResourceMetrics: []*metricsv1.ResourceMetrics{{ScopeMetrics: []*metricsv1.ScopeMetrics{{Metrics: []*metricsv1.Metric{m}}}}}}
	}
	requireTrue(t, otlp.SignalMetrics, request(&metricsv1.Metric{Data: &metricsv1.Metric_Sum{Sum: &metricsv1.Sum{
		IsMonotonic: true, AggregationTemporality: 2,
		DataPoints: []*metricsv1.NumberDataPoint{{StartTimeUnixNano: 1, TimeUnixNano: 2, Value: &metricsv1.NumberDataPoint_AsInt{AsInt: -3}}},
	}}}), `item.name + item.unit + item.description == "nsd"`, `item.type == "sum" && item.monotonic`, `item.temporality == "cumulative"`,
		`item.value == -3.0 && item.count == 0`, `item.start < item.time`)
	requireTrue(t, otlp.SignalMetrics, request(&metricsv1.Metric{Data: &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{
		DataPoints: []*metricsv1.NumberDataPoint{{Value: &metricsv1.NumberDataPoint_AsDouble{AsDouble: 1.5}}},
	}}}), `item.type == "gauge" && !item.monotonic && item.value == 1.5 && item.temporality == "unspecified"`)
	requireTrue(t, otlp.SignalMetrics, request(&metricsv1.Metric{Data: &metricsv1.Metric_Histogram{Histogram: &metricsv1.Histogram{
		AggregationTemporality: 1, DataPoints: []*metricsv1.HistogramDataPoint{{Count: 4}},
	}}}), `item.type == "histogram" && item.count == 4 && item.value == 0.0 && item.temporality == "delta"`)
	requireTrue(t, otlp.SignalMetrics, request(&metricsv1.Metric{Data: &metricsv1.Metric_ExponentialHistogram{ExponentialHistogram: &metricsv1.ExponentialHistogram{
		DataPoints: []*metricsv1.ExponentialHistogramDataPoint{{Count: 5}},
	}}}), `item.type == "exponential_histogram" && item.count == 5`)
	requireTrue(t, otlp.SignalMetrics, request(&metricsv1.Metric{Data: &metricsv1.Metric_Summary{Summary: &metricsv1.Summary{
		DataPoints: []*metricsv1.SummaryDataPoint{{Count: 6}},
	}}}), `item.type == "summary" && item.count == 6`)
}
