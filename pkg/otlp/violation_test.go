package otlp_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
)

func TestViolationsByLevel(t *testing.T) {
	log := func(change func(*logsv1.LogRecord)) proto.Message {
		r := lowDisk()
		change(r)
		return logsOf(r)
	}
	span := func(change func(*tracev1.Span)) proto.Message {
		m := oneBadSpan(change)
		g := m.ResourceSpans[0].ScopeSpans[0]
		g.Spans = g.Spans[1:2]
		return m
	}
	for name, c := range map[string]struct {
		signal      otlp.Signal
		m           proto.Message
		fields, all otlp.Violation
	}{
		"valid span":                {otlp.SignalTraces, span(func(*tracev1.Span) {}), 0, 0},
		"no trace id":               {otlp.SignalTraces, span(func(s *tracev1.Span) { s.TraceId = nil }), otlp.ViolationTraceID, otlp.ViolationTraceID},
		"a zero span id":            {otlp.SignalTraces, span(func(s *tracev1.Span) { s.SpanId = make([]byte, 8) }), otlp.ViolationSpanID, otlp.ViolationSpanID},
		"a long parent id":          {otlp.SignalTraces, span(func(s *tracev1.Span) { s.ParentSpanId = make([]byte, 9) }), otlp.ViolationParentID, otlp.ViolationParentID},
		"a name":                    {otlp.SignalTraces, span(func(s *tracev1.Span) { s.Name = bad }), otlp.ViolationUTF8, otlp.ViolationUTF8},
		"a trace state":             {otlp.SignalTraces, span(func(s *tracev1.Span) { s.TraceState = bad }), otlp.ViolationUTF8, otlp.ViolationUTF8},
		"event name":                {otlp.SignalTraces, span(func(s *tracev1.Span) { s.Events[0].Name = bad }), 0, otlp.ViolationUTF8},
		"deeply nested value":       {otlp.SignalTraces, span(func(s *tracev1.Span) { s.Attributes[0].Value = nested(65) }), 0, otlp.ViolationDepth},
		"an end before the start":   {otlp.SignalTraces, span(func(s *tracev1.Span) { s.EndTimeUnixNano = 1 }), 0, 0},
		"a link without ids":        {otlp.SignalTraces, span(func(s *tracev1.Span) { s.Links = []*tracev1.Span_Link{{}} }), 0, 0},
		"valid log record":          {otlp.SignalLogs, log(func(*logsv1.LogRecord) {}), 0, 0},
		"a log without ids":         {otlp.SignalLogs, log(func(r *logsv1.LogRecord) { r.TraceId, r.SpanId = nil, make([]byte, 8) }), 0, 0},
		"a short trace id of a log": {otlp.SignalLogs, log(func(r *logsv1.LogRecord) { r.TraceId = r.TraceId[:5] }), otlp.ViolationTraceID, otlp.ViolationTraceID},
		"a long span id of a log":   {otlp.SignalLogs, log(func(r *logsv1.LogRecord) { r.SpanId = r.TraceId }), otlp.ViolationSpanID, otlp.ViolationSpanID},
		"an event name":             {otlp.SignalLogs, log(func(r *logsv1.LogRecord) { r.EventName = bad }), otlp.ViolationUTF8, otlp.ViolationUTF8},
		"a body":                    {otlp.SignalLogs, log(func(r *logsv1.LogRecord) { r.Body = text("", bad).Value }), 0, otlp.ViolationUTF8},
		"deeply nested body":        {otlp.SignalLogs, log(func(r *logsv1.LogRecord) { r.Body = nested(65) }), 0, otlp.ViolationDepth},
		"too many attributes":       {otlp.SignalLogs, log(func(r *logsv1.LogRecord) { r.Attributes = make([]*commonv1.KeyValue, otlp.MaxElements+1) }), 0, otlp.ViolationCount},
	} {
		t.Run(name, func(t *testing.T) {
			b := encodeInvalidUTF8(t, c.m)
			for level, want := range []otlp.Violation{0, c.fields, c.all} {
				got, err := violations(c.signal, b, otlp.Level(level))
				require.NoError(t, err)
				require.Equal(t, []otlp.Violation{want}, got, "level %d", level)
			}
			var r otlp.Request
			err := r.Scan(c.signal, b, nil)
			requireSameViolations(t, &r, err)
		})
	}
}

func TestHeaderViolationsRequireLevelAll(t *testing.T) {
	m := oneBadSpan(func(s *tracev1.Span) { s.TraceId = nil })
	group := m.ResourceSpans[0]
	group.ScopeSpans = append(group.ScopeSpans, proto.CloneOf(group.ScopeSpans[0]))
	found := func(level otlp.Level) []otlp.Violation {
		got, err := violations(otlp.SignalTraces, encodeInvalidUTF8(t, m), level)
		require.NoError(t, err)
		return got
	}
	group.ScopeSpans[0].Scope.Name = bad
	require.Equal(t, []otlp.Violation{0, otlp.ViolationTraceID, 0, 0, otlp.ViolationTraceID, 0}, found(otlp.LevelFields))
	require.Equal(t, []otlp.Violation{otlp.ViolationUTF8, otlp.ViolationTraceID, otlp.ViolationUTF8, 0, otlp.ViolationTraceID, 0}, found(otlp.LevelAll))

	group.ScopeSpans[0].SchemaUrl = bad
	group.Resource.Attributes[0].Value = nested(65)
	require.Equal(t, bytes.Repeat([]byte{byte(otlp.ViolationDepth)}, 6), asBytes(found(otlp.LevelAll)))
}

func asBytes(violations []otlp.Violation) (out []byte) {
	for _, f := range violations {
		out = append(out, byte(f))
	}
	return out
}

func TestNestedWireErrorsRequireLevelAll(t *testing.T) {
	attribute := wrap([]byte("\x0a\x100123456789abcdef\x12\x0801234567\x4a\x02\x0a\x05"), 2, 2, 1)
	for level, want := range []string{"", "", "resource_spans[0].scope_spans[0].spans[0].attributes[0].key: length runs past the end of the message at byte 36"} {
		_, err := violations(otlp.SignalTraces, attribute, otlp.Level(level))
		if want == "" {
			require.NoError(t, err)
			continue
		}
		require.EqualError(t, err, want)
	}
}
