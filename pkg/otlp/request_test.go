package otlp_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	collectorlogsv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	collectormetricsv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
)

// wrap nests b in length-delimited fields, innermost first.
func wrap(b []byte, fields ...protowire.Number) []byte {
	for _, f := range fields {
		b = protowire.AppendBytes(protowire.AppendTag(nil, f, protowire.BytesType), b)
	}
	return b
}

func nested(depth int) *commonv1.AnyValue {
	v := &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: 1}}
	for range depth - 1 {
		v = &commonv1.AnyValue{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: &commonv1.ArrayValue{Values: []*commonv1.AnyValue{v}}}}
	}
	return v
}

// oneBadSpan returns a request of three spans, with change applied to the second.
func oneBadSpan(change func(*tracev1.Span)) *collectorv1.ExportTraceServiceRequest {
	m := checkout()
	spans := m.ResourceSpans[0].ScopeSpans[0]
	invalid := proto.CloneOf(spans.Spans[0])
	change(invalid)
	spans.Spans = []*tracev1.Span{spans.Spans[0], invalid, spans.Spans[0]}
	return m
}

func TestRejectsOnlyInvalidSpan(t *testing.T) {
	for name, c := range map[string]struct {
		change    func(*tracev1.Span)
		violation otlp.Violation
		path      string
		text      string
	}{
		"no trace id":    {func(s *tracev1.Span) { s.TraceId = nil }, otlp.ViolationTraceID, ".trace_id", "missing, want 16 bytes"},
		"short trace id": {func(s *tracev1.Span) { s.TraceId = s.TraceId[:7] }, otlp.ViolationTraceID, ".trace_id", "7 bytes, want 16"},
		"zero trace id":  {func(s *tracev1.Span) { s.TraceId = make([]byte, 16) }, otlp.ViolationTraceID, ".trace_id", "all zero, want a valid ID"},
		"no span id":     {func(s *tracev1.Span) { s.SpanId = nil }, otlp.ViolationSpanID, ".span_id", "missing, want 8 bytes"},
		"long span id":   {func(s *tracev1.Span) { s.SpanId = make([]byte, 9) }, otlp.ViolationSpanID, ".span_id", "9 bytes, want 8"},
		"zero span id":   {func(s *tracev1.Span) { s.SpanId = make([]byte, 8) }, otlp.ViolationSpanID, ".span_id", "all zero, want a valid ID"},
		"long parent id": {func(s *tracev1.Span) { s.ParentSpanId = make([]byte, 16) }, otlp.ViolationParentID, ".parent_span_id", "16 bytes, want 8"},
		"deep value":     {func(s *tracev1.Span) { s.Attributes[0].Value = nested(otlp.MaxDepth + 1) }, otlp.ViolationDepth, ".attributes[0].value", "values nested deeper than 64"},
		"many events":    {func(s *tracev1.Span) { s.Events = make([]*tracev1.Span_Event, otlp.MaxElements+1); fill(s.Events) }, otlp.ViolationCount, ".events[16384]", "more than 16384 elements"},
	} {
		t.Run(name, func(t *testing.T) {
			var r otlp.Request
			require.NoError(t, r.Scan(otlp.SignalTraces, encode(t, oneBadSpan(c.change)), nil))
			require.Equal(t, []int{3, 1}, []int{r.Items, r.Rejected})

			path := "resource_spans[0].scope_spans[0].spans[1]" + c.path
			if c.violation == otlp.ViolationCount {
				path = "resource_spans[0].scope_spans[0].spans[1].events[16382]" // after two attributes
			}
			require.Equal(t, []otlp.Rejection{{Violation: c.violation, Items: 1, Path: path, Text: c.text}}, withoutRanges(r.Rejections()))

			want := oneBadSpan(c.change)
			spans := want.ResourceSpans[0].ScopeSpans[0]
			spans.Spans = append(spans.Spans[:1], spans.Spans[2:]...)
			requireMessage(t, want, r.Sanitized())
		})
	}
}

// withoutRanges clears Rejection.Item.
func withoutRanges(rejections []otlp.Rejection) []otlp.Rejection {
	for i := range rejections {
		rejections[i].Item = otlp.Range{}
	}
	return rejections
}

func fill(events []*tracev1.Span_Event) {
	for i := range events {
		events[i] = &tracev1.Span_Event{}
	}
}

func requireMessage(t *testing.T, want proto.Message, b []byte) {
	t.Helper()

	got := want.ProtoReflect().New().Interface()
	require.NoError(t, proto.Unmarshal(b, got))
	require.True(t, proto.Equal(want, got), "want %v\ngot %v", want, got)
}

func TestAcceptsUnusualValidSpans(t *testing.T) {
	for name, change := range map[string]func(*tracev1.Span){
		"a root":                   func(s *tracev1.Span) { s.ParentSpanId = nil },
		"the end before the start": func(s *tracev1.Span) { s.EndTimeUnixNano = s.StartTimeUnixNano - 1 },
		"no times":                 func(s *tracev1.Span) { s.StartTimeUnixNano, s.EndTimeUnixNano = 0, 0 },
		"unknown enum value":       func(s *tracev1.Span) { s.Kind = 99 },
		"an unknown field":         func(s *tracev1.Span) { s.ProtoReflect().SetUnknown(wrap([]byte("new"), 99)) },
		"maximum depth":            func(s *tracev1.Span) { s.Attributes[0].Value = nested(otlp.MaxDepth) },
		"non-ASCII key":            func(s *tracev1.Span) { s.Attributes[0].Key = "größe" },
	} {
		t.Run(name, func(t *testing.T) {
			b := encode(t, oneBadSpan(change))
			var r otlp.Request
			require.NoError(t, r.Scan(otlp.SignalTraces, b, nil))
			require.Equal(t, []int{3, 0}, []int{r.Items, r.Rejected})
			require.Equal(t, b, r.Sanitized())
		})
	}
}

func TestLogAndMetricViolationPaths(t *testing.T) {
	for name, c := range map[string]struct {
		signal     otlp.Signal
		body       []byte
		path, text string
	}{
		"the first of two trace ids": {
			otlp.SignalLogs, wrap(append(wrap(wrap([]byte("abc"), 9), 2), wrap(wrap([]byte("abcd"), 9), 2)...), 2, 1),
			"resource_logs[0].scope_logs[0].log_records[0].trace_id", "3 bytes, want 16",
		},
		"a value in a map in a body": {
			otlp.SignalLogs, encode(t, logsOf(&logsv1.LogRecord{}, &logsv1.LogRecord{Body: mapOf(nested(64))})),
			"resource_logs[0].scope_logs[0].log_records[1].body", "values nested deeper than 64",
		},
		"an exemplar": {
			otlp.SignalMetrics, encode(t, metricsOf(&metricsv1.Metric{Name: "m", Data: &metricsv1.Metric_Sum{Sum: &metricsv1.Sum{DataPoints: []*metricsv1.NumberDataPoint{
				{}, {Exemplars: []*metricsv1.Exemplar{{}, {FilteredAttributes: []*commonv1.KeyValue{{}, {Value: nested(65)}}}}},
			}}}})),
			"resource_metrics[0].scope_metrics[0].metrics[0].sum.data_points[1].exemplars[1].filtered_attributes[1].value", `metric "m": values nested deeper than 64`,
		},
		"metric metadata": {
			otlp.SignalMetrics, encode(t, metricsOf(&metricsv1.Metric{}, &metricsv1.Metric{
				Name: "m", Metadata: []*commonv1.KeyValue{{Value: nested(65)}}, Data: &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: []*metricsv1.NumberDataPoint{{}}}},
			})),
			"resource_metrics[0].scope_metrics[0].metrics[1].metadata[0].value", `metric "m": values nested deeper than 64`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var r otlp.Request
			require.NoError(t, r.Scan(c.signal, c.body, nil))
			require.Equal(t, []string{c.path, c.text}, []string{r.Rejections()[0].Path, r.Rejections()[0].Text})
		})
	}
}

// mapOf returns a map that contains v.
func mapOf(v *commonv1.AnyValue) *commonv1.AnyValue {
	return &commonv1.AnyValue{Value: &commonv1.AnyValue_KvlistValue{KvlistValue: &commonv1.KeyValueList{Values: []*commonv1.KeyValue{{Key: "k", Value: v}}}}}
}

func TestFastPathRespectsMaxDepth(t *testing.T) {
	for depth, rejected := range map[int]int{otlp.MaxDepth: 0, otlp.MaxDepth + 1: 1} {
		v := text("", "leaf").Value
		for range depth - 1 {
			v = mapOf(v)
		}

		body := encode(t, logsOf(&logsv1.LogRecord{Body: v}))
		var r otlp.Request
		require.NoError(t, r.Scan(otlp.SignalLogs, body, nil))
		require.Equal(t, rejected, r.Rejected)
		_, err := otlp.AppendJSON(nil, otlp.SignalLogs, r.Sanitized())
		require.NoError(t, err)
	}
}

func TestMalformedRequestErrors(t *testing.T) {
	good := encode(t, checkout())
	for _, c := range []struct {
		name string
		body []byte
		err  string
	}{
		{"truncated", good[:len(good)-9], "resource_spans[0]: length runs past the end of the message at byte 0"},
		{"trailing garbage", append(good[:len(good):len(good)], 0xff), "truncated or overlong varint at byte"},
		{"a field number of zero", []byte{0x02, 0x00}, "field number must be between 1 and 536870911 at byte 0"},
		{"invalid wire type", []byte{0x0f}, "resource_spans[0]: invalid wire type at byte 0"},
		{"a group that is not closed", []byte{0x9b, 0x06}, "field 99: unterminated group at byte 0"},
		{"a length inside of a span", wrap([]byte{0x0a, 0x7f}, 2, 2, 1), "resource_spans[0].scope_spans[0].spans[0].trace_id: length runs past the end of the message at byte 6"},
		{"a length inside of an attribute", wrap([]byte{0x12, 0x01, 0x0a}, 9, 2, 2, 1), "resource_spans[0].scope_spans[0].spans[0].attributes[0].value.string_value: truncated or overlong varint at byte 10"},
		{"two resources", wrap([]byte{0x0a, 0x00, 0x0a, 0x00}, 1), "resource_spans[0].resource: field given twice at byte 4"},
		{"text", []byte("hello"), "field 13: invalid wire type at byte 2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var r otlp.Request
			err := r.Scan(otlp.SignalTraces, c.body, nil)
			require.ErrorContains(t, err, c.err)
			var m *otlp.MalformedError
			require.ErrorAs(t, err, &m)
		})
	}
}

func TestRejectsOnlyInvalidLogRecords(t *testing.T) {
	m := &collectorlogsv1.ExportLogsServiceRequest{ResourceLogs: []*logsv1.ResourceLogs{{ScopeLogs: []*logsv1.ScopeLogs{{
		LogRecords: []*logsv1.LogRecord{
			{Body: nested(3)},
			{TraceId: []byte("short")},
			{TraceId: make([]byte, 16), SpanId: make([]byte, 8)},
			{TraceId: []byte("0123456789abcdef"), SpanId: []byte("0123")},
			{Body: nested(otlp.MaxDepth + 1)},
		},
	}}}}}
	var r otlp.Request
	require.NoError(t, r.Scan(otlp.SignalLogs, encode(t, m), nil))
	require.Equal(t, []int{5, 3}, []int{r.Items, r.Rejected})
	require.Equal(t, []otlp.Rejection{
		{Violation: otlp.ViolationTraceID, Items: 1, Path: "resource_logs[0].scope_logs[0].log_records[1].trace_id", Text: "5 bytes, want 16"},
		{Violation: otlp.ViolationSpanID, Items: 1, Path: "resource_logs[0].scope_logs[0].log_records[3].span_id", Text: "4 bytes, want 8"},
		{Violation: otlp.ViolationDepth, Items: 1, Path: "resource_logs[0].scope_logs[0].log_records[4].body", Text: "values nested deeper than 64"},
	}, withoutRanges(r.Rejections()))

	records := m.ResourceLogs[0].ScopeLogs[0]
	records.LogRecords = []*logsv1.LogRecord{records.LogRecords[0], records.LogRecords[2]}
	requireMessage(t, m, r.Sanitized())
}

func TestRejectsOnlyInvalidDataPoints(t *testing.T) {
	gauge := &metricsv1.Metric{Name: "lb.limit", Data: &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{
		DataPoints: []*metricsv1.NumberDataPoint{{}, {Attributes: []*commonv1.KeyValue{{Key: "a", Value: nested(65)}}}, {}},
	}}}
	points := &metricsv1.Histogram{DataPoints: []*metricsv1.HistogramDataPoint{
		{Count: 3, BucketCounts: []uint64{1, 1, 1}, ExplicitBounds: []float64{0.1, 1}},
		{Count: 3, BucketCounts: []uint64{1, 2}, ExplicitBounds: []float64{0.1, 1}},
		{Count: 7},
		{Count: 4, BucketCounts: []uint64{4}},
	}}
	m := &collectormetricsv1.ExportMetricsServiceRequest{ResourceMetrics: []*metricsv1.ResourceMetrics{{ScopeMetrics: []*metricsv1.ScopeMetrics{{
		Metrics: []*metricsv1.Metric{gauge, {Name: "lb.wait", Data: &metricsv1.Metric_Histogram{Histogram: points}}, {Name: "empty"}},
	}}}}}
	var r otlp.Request
	require.NoError(t, r.Scan(otlp.SignalMetrics, encode(t, m), nil))
	require.Equal(t, []int{7, 2}, []int{r.Items, r.Rejected})
	require.Equal(t, []otlp.Rejection{
		{Violation: otlp.ViolationDepth, Items: 1, Path: "resource_metrics[0].scope_metrics[0].metrics[0].gauge.data_points[1].attributes[0].value", Text: `metric "lb.limit": values nested deeper than 64`},
		{
			Violation: otlp.ViolationBuckets, Items: 1, Path: "resource_metrics[0].scope_metrics[0].metrics[1].histogram.data_points[1].bucket_counts",
			Text: `metric "lb.wait": 2 bucket counts, want 3 for 2 bounds`,
		},
	}, withoutRanges(r.Rejections()))

	gauge.GetGauge().DataPoints = gauge.GetGauge().DataPoints[:2]
	gauge.GetGauge().DataPoints[1] = &metricsv1.NumberDataPoint{}
	points.DataPoints = append(points.DataPoints[:1], points.DataPoints[2:]...)
	requireMessage(t, m, r.Sanitized())
}

func TestScanDoesNotAllocate(t *testing.T) {
	bodies := [][]byte{traceLoad(t, 512), logLoad(t, 512), metricLoad(t, 512)}
	var r otlp.Request
	var traces otlp.Traces
	var logs otlp.Logs
	seen := 0
	require.Zero(t, testing.AllocsPerRun(20, func() {
		for s, b := range bodies {
			_ = r.Scan(otlp.Signal(s), b, nil)
		}

		for level := otlp.LevelFraming; level <= otlp.LevelAll; level++ {
			_, _ = traces.Scan(bodies[0], level), logs.Scan(bodies[1], level)
		}

		for i := range traces.Spans {
			traces.SpanAttr(&traces.Spans[i], "http.route")
		}

		for i := range logs.Records {
			for key := range logs.RecordAttrs(&logs.Records[i]) {
				seen += len(key)
			}
		}
	}))
	require.Equal(t, []int{512, 512, 512}, []int{len(traces.Spans), len(logs.Records), r.Items})
}
