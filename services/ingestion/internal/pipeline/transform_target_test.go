package pipeline_test

import (
	"bytes"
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

// document is a typical JSON log line.
const document = `{"level":"warn","ts":"2026-01-01T00:00:00.5Z","trace":"abababababababababababababababab","span":"0101010101010101","cart":{"items":[1,null]}}`

func TestTransformTargets(t *testing.T) {
	type pairs = []*commonv1.KeyValue
	span := func(change func(*tracev1.Span)) proto.Message {
		s := &tracev1.Span{
			TraceId: make([]byte, 16), Name: "GET /users/17/carts/0b2f4e6a-1111-4222-8333-444455556666?x=1",
			Events: []*tracev1.Span_Event{{Name: "Retry", Attributes: pairs{pair("n", number(1))}}, {Name: "debug"}},
			Links:  []*tracev1.Span_Link{{TraceId: []byte{1}, Attributes: pairs{pair("x", text("y"))}}},
		}
		change(s)
		return &tracev1.TracesData{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Scope: &commonv1.InstrumentationScope{Name: "lib"}, Spans: []*tracev1.Span{s}}}}}}
	}
	record := func(change func(*logsv1.LogRecord)) proto.Message {
		r := &logsv1.LogRecord{SeverityText: "WARNING", Body: text("user ann logged in"), Attributes: pairs{pair("level", text("error"))}}
		change(r)
		return &logsv1.LogsData{ResourceLogs: []*logsv1.ResourceLogs{{ScopeLogs: []*logsv1.ScopeLogs{{LogRecords: []*logsv1.LogRecord{r}}}}}}
	}
	metric := func(change func(*metricsv1.Metric)) proto.Message {
		m := &metricsv1.Metric{Name: "http.server.duration", Unit: "ms", Data: &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: []*metricsv1.NumberDataPoint{{TimeUnixNano: 1}, {TimeUnixNano: 2}}}}}
		change(m)
		return &metricsv1.MetricsData{ResourceMetrics: []*metricsv1.ResourceMetrics{{Resource: &resourcev1.Resource{}, ScopeMetrics: []*metricsv1.ScopeMetrics{{Metrics: []*metricsv1.Metric{m}}}}}}
	}
	for stage, c := range map[string]struct {
		signal   otlp.Signal
		in, want proto.Message
	}{
		`transform: {fields: {name: 'item.name.replaceAll(r"/([0-9a-f-]{36}|\d+)", "/{id}").extract("^[^?]*")'}}`: {
			otlp.SignalTraces, span(func(*tracev1.Span) {}), span(func(s *tracev1.Span) { s.Name = "GET /users/{id}/carts/{id}" }),
		},
		`transform: {fields: {kind: '"server"', status: 'item.name.contains("users") ? "error" : "ok"', status_message: 'tenant'}}`: {
			otlp.SignalTraces, span(func(*tracev1.Span) {}), span(func(s *tracev1.Span) {
				s.Kind, s.Status = tracev1.Span_SPAN_KIND_SERVER, &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: "acme"}
			}),
		},
		`transform: {on: events, when: 'event.name == "Retry" && item.name.startsWith("GET")', set: {n: 'event.attributes["n"] + 1'}, fields: {name: 'event.name.lower()'}}`: {
			otlp.SignalTraces, span(func(*tracev1.Span) {}), span(func(s *tracev1.Span) { s.Events[0].Name, s.Events[0].Attributes[0] = "retry", pair("n", number(2)) }),
		},
		`transform: {on: links, when: 'link.trace_id == "01"', delete: ["*"]}`: {
			otlp.SignalTraces, span(func(*tracev1.Span) {}), span(func(s *tracev1.Span) { s.Links[0].Attributes, s.Links[0].DroppedAttributesCount = nil, 1 }),
		},
		`filter: {on: events, drop: 'event.name == "debug"'}`: {
			otlp.SignalTraces, span(func(s *tracev1.Span) { s.DroppedEventsCount = 2 }),
			span(func(s *tracev1.Span) { s.Events, s.DroppedEventsCount = s.Events[:1], 3 }),
		},
		`filter: {on: links, keep: 'link.attributes["x"] == "z"'}`: {
			otlp.SignalTraces, span(func(*tracev1.Span) {}), span(func(s *tracev1.Span) { s.Links, s.DroppedLinksCount = nil, 1 }),
		},
		`transform: {on: scope, when: 'scope.name == "lib"', set: {tenant: tenant}, fields: {version: '"2"'}}`: {
			otlp.SignalTraces, span(func(*tracev1.Span) {}), func() proto.Message {
				m := span(func(*tracev1.Span) {})
				scope := m.(*tracev1.TracesData).ResourceSpans[0].ScopeSpans[0].Scope
				scope.Version, scope.Attributes = "2", pairs{pair("tenant", text("acme"))}
				return m
			}(),
		},
		`transform: {fields: {severity: 'attributes["level"] == "error" ? 17 : 9', severity_text: '"ERROR"', body: 'item.body.truncate(8)'}}`: {
			otlp.SignalLogs, record(func(*logsv1.LogRecord) {}), record(func(r *logsv1.LogRecord) {
				r.SeverityNumber, r.SeverityText, r.Body = logsv1.SeverityNumber_SEVERITY_NUMBER_ERROR, "ERROR", text("user ann")
			}),
		},
		`transform: {merge: 'item.body.parseJSON()', set: {level: 'item.severity_text.upper()'}, fields: {
			time: 'timestamp(item.body.parseJSON().ts)', trace_id: 'item.body.parseJSON().trace', span_id: 'item.body.parseJSON().span'}}`: {
			otlp.SignalLogs, record(func(r *logsv1.LogRecord) { r.Body = text(document) }), record(func(r *logsv1.LogRecord) {
				r.Body, r.TimeUnixNano, r.TraceId, r.SpanId = text(document), 1767225600_500000000, bytes.Repeat([]byte{0xab}, 16), bytes.Repeat([]byte{1}, 8)
				r.Attributes = pairs{
					pair("level", text("WARNING")), pair("ts", text("2026-01-01T00:00:00.5Z")), pair("trace", text(strings.Repeat("ab", 16))),
					pair("span", text(strings.Repeat("01", 8))), pair("cart", kvlist(pair("items", list(number(1), &commonv1.AnyValue{})))),
				}
			}),
		},
		`transform: {on: metric, when: 'metric.type == "gauge"', fields: {name: '"http.server." + metric.name.extract("[a-z]+$")', unit: '"s"', description: '"how long"'}}`: {
			otlp.SignalMetrics, metric(func(*metricsv1.Metric) {}), metric(func(m *metricsv1.Metric) { m.Name, m.Unit, m.Description = "http.server.duration", "s", "how long" }),
		},
	} {
		out := runValid(t, load(t, stages(c.signal, "{"+stage+"}")), c.signal, encode(t, c.in))
		got := decode(t, c.signal, part(out, pipeline.DefaultDestination).Payload)
		require.True(t, proto.Equal(c.want, got), "%s: %v", stage, got)
		require.Zero(t, out.Failed, stage)
	}
}

func TestInvalidSpanFieldValueIsSkipped(t *testing.T) {
	s := otlp.SignalTraces
	for stage, failed := range map[string]int{
		`fields: {kind: '"sever"'}`: 1, `fields: {name: 'attributes["x"]'}`: 1, `fields: {name: 'item.name.extract("b")'}`: 1,
		`fields: {status: '"okay"', name: '"a"'}`: 1,
	} {
		in := message(s, nil, item{Name: "a"})
		out := runValid(t, load(t, stages(s, "{transform: {"+stage+"}}")), s, encode(t, in))
		require.Equal(t, encode(t, in), part(out, pipeline.DefaultDestination).Payload, stage)
		require.Equal(t, failed, out.Failed, stage)
	}
}

func TestInvalidLogFieldValueIsSkipped(t *testing.T) {
	s := otlp.SignalLogs
	in := message(s, nil, item{Name: "a"})
	for _, stage := range []string{
		`merge: '"[1]".parseJSON()'`, `merge: '"{".parseJSON()'`, `merge: '"{} {}".parseJSON()'`, `set: {a: '"{\"a\":1e999}".parseJSON()'}`,
		`fields: {time: 'timestamp("1969-12-31T23:59:59Z")'}`, `fields: {time: 'timestamp("2263-01-01T00:00:00Z")'}`,
		`fields: {trace_id: '"abc"'}`, `fields: {trace_id: '"0000000000000001"'}`, `fields: {span_id: '"0000000000000000"'}`, `fields: {span_id: 'item.body.parseJSON()'}`,
	} {
		out := runValid(t, load(t, stages(s, "{transform: {"+stage+"}}")), s, encode(t, in))
		require.Equal(t, encode(t, in), part(out, pipeline.DefaultDestination).Payload, stage)
		require.Equal(t, 1, out.Failed, stage)
	}
}

func TestLimitBeforeHashDropsItems(t *testing.T) {
	s := otlp.SignalTraces
	in := message(s, nil, item{"a", []*commonv1.KeyValue{pair("user", text("ann"))}}, item{Name: "b"})
	for stage, dropped := range map[string]int{`{transform: {hash: {keys: [user], salt_env: SALT}}}`: 2, `{transform: {truncate: {bytes: 1}}}`: 0} {
		text := "pipelines: [{name: p, signal: traces, limits: {max_steps: 1}, stages: [" + stage + "]}]"
		out := runValid(t, load(t, text), s, encode(t, in))
		require.Equal(t, dropped, out.Dropped[pipeline.OverLimit], stage)
		require.Equal(t, 2-dropped, out.Overrun, stage)
	}
}

func TestTransformEffect(t *testing.T) {
	for stage, effect := range map[string]ingestionv1.FlowEffect{
		`rename: {a: b}`:                        ingestionv1.FlowEffect_FLOW_EFFECT_LOSSLESS,
		`set: {a: '1'}`:                         ingestionv1.FlowEffect_FLOW_EFFECT_ENRICHING,
		`set: {a: '1'}, delete: [b]`:            ingestionv1.FlowEffect_FLOW_EFFECT_LOSSY,
		`keep: [b]`:                             ingestionv1.FlowEffect_FLOW_EFFECT_LOSSY,
		`hash: {keys: [b], salt_env: SALT}`:     ingestionv1.FlowEffect_FLOW_EFFECT_LOSSY,
		`truncate: {bytes: 3}, set: {a: '1'}`:   ingestionv1.FlowEffect_FLOW_EFFECT_LOSSY,
		`fields: {name: '"x"'}, rename: {a: b}`: ingestionv1.FlowEffect_FLOW_EFFECT_LOSSY,
	} {
		_, edges := load(t, stages(otlp.SignalTraces, "{transform: {"+stage+"}}")).Graph()
		found := false
		for _, e := range edges {
			if e.GetFrom() == "pipeline/p/0" {
				found = true
				require.Equal(t, effect, e.GetEffect(), stage)
			}
		}
		require.True(t, found)
	}
}
