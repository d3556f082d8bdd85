package jaeger

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
)

func write(t require.TestingT, trace []*tracev1.ResourceSpans, warnings map[string][]string) string {
	var out strings.Builder
	require.NoError(t, Write(&out, trace, warnings))
	return out.String()
}

func attribute(key string, value *commonv1.AnyValue) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: value}
}

func stringValue(s string) *commonv1.AnyValue {
	return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: s}}
}

func TestWrite(t *testing.T) {
	resource := func() *resourcev1.Resource {
		return &resourcev1.Resource{Attributes: []*commonv1.KeyValue{attribute("service.name", stringValue("cart")), attribute("host.name", stringValue("a<b"))}}
	}
	id := func(b byte, size int) []byte { return append(make([]byte, size-1), b) }
	server := &tracev1.Span{
		TraceId: id(1, 16), SpanId: id(2, 8), ParentSpanId: id(3, 8), Name: "add", Kind: tracev1.Span_SPAN_KIND_SERVER, Flags: 0x101,
		StartTimeUnixNano: 1485467191639875999, EndTimeUnixNano: 1485467191639881000, TraceState: "ot=th:c",
		Status: &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: "no"},
		Attributes: []*commonv1.KeyValue{
			attribute("n", &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: 23456}}),
			attribute("far", &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: 9223372036854775222}}),
			attribute("t", &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: 72.5}}),
			attribute("nan", &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: math.NaN()}}),
			attribute("b", &commonv1.AnyValue{Value: &commonv1.AnyValue_BoolValue{BoolValue: true}}),
			attribute("blob", &commonv1.AnyValue{Value: &commonv1.AnyValue_BytesValue{BytesValue: []byte{0, 0, 48, 57}}}),
			attribute("list", &commonv1.AnyValue{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: &commonv1.ArrayValue{Values: []*commonv1.AnyValue{stringValue("x"), stringValue("y")}}}}),
			attribute("none", nil),
		},
		Links: []*tracev1.Span_Link{{TraceId: bytes.Repeat([]byte{0xff}, 16), SpanId: id(4, 8)}},
		Events: []*tracev1.Span_Event{{TimeUnixNano: 1485467191639876000, Name: "retry", Attributes: []*commonv1.KeyValue{
			attribute("x", stringValue("y")),
		}}},
	}
	bare := &tracev1.Span{TraceId: id(1, 16), SpanId: id(5, 8), StartTimeUnixNano: 2000, EndTimeUnixNano: 1000}
	got := write(t, []*tracev1.ResourceSpans{
		{Resource: resource(), ScopeSpans: []*tracev1.ScopeSpans{{Scope: &commonv1.InstrumentationScope{Name: "lib", Version: "1"}, Spans: []*tracev1.Span{server}}}},
		{Resource: resource(), ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{bare}}}},
		{ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{bare}}}},
	}, map[string][]string{"0000000000000005": {"ends before it starts"}})
	bareJSON := `{"traceID": "0000000000000001", "spanID": "0000000000000005", "operationName": "", "references": [], "startTime": 2, "duration": 0,
		"tags": [], "logs": [], "processID": "%s", "warnings": ["ends before it starts"]}`
	require.JSONEq(t, `{"traceID": "0000000000000001", "spans": [{
		"traceID": "0000000000000001", "spanID": "0000000000000002", "flags": 1, "operationName": "add",
		"references": [
			{"refType": "CHILD_OF", "traceID": "0000000000000001", "spanID": "0000000000000003"},
			{"refType": "FOLLOWS_FROM", "traceID": "ffffffffffffffffffffffffffffffff", "spanID": "0000000000000004"}],
		"startTime": 1485467191639875, "duration": 5,
		"tags": [
			{"key": "n", "type": "int64", "value": 23456},
			{"key": "far", "type": "int64", "value": "9223372036854775222"},
			{"key": "t", "type": "float64", "value": 72.5},
			{"key": "nan", "type": "float64", "value": "NaN"},
			{"key": "b", "type": "bool", "value": true},
			{"key": "blob", "type": "binary", "value": "AAAwOQ=="},
			{"key": "list", "type": "string", "value": "[\"x\",\"y\"]"},
			{"key": "none", "type": "string", "value": ""},
			{"key": "span.kind", "type": "string", "value": "server"},
			{"key": "otel.status_code", "type": "string", "value": "ERROR"},
			{"key": "error", "type": "bool", "value": true},
			{"key": "otel.status_description", "type": "string", "value": "no"},
			{"key": "w3c.tracestate", "type": "string", "value": "ot=th:c"},
			{"key": "otel.scope.name", "type": "string", "value": "lib"},
			{"key": "otel.scope.version", "type": "string", "value": "1"}],
		"logs": [{"timestamp": 1485467191639876, "fields": [
			{"key": "event", "type": "string", "value": "retry"}, {"key": "x", "type": "string", "value": "y"}]}],
		"processID": "p1", "warnings": null},
		`+fmt.Sprintf(bareJSON, "p1")+","+fmt.Sprintf(bareJSON, "p2")+`],
		"processes": {"p1": {"serviceName": "cart", "tags": [{"key": "host.name", "type": "string", "value": "a<b"}]},
			"p2": {"serviceName": "unknown_service", "tags": []}}, "warnings": null}`, got)
	require.JSONEq(t, `{"traceID": "", "spans": [], "processes": {}, "warnings": null}`, write(t, nil, nil))
}

// Fields that Jaeger can represent survive a round trip, with microsecond precision.
func TestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		trace := traces(t)
		got, err := Read([]byte("[" + write(t, trace, nil) + "]"))
		require.NoError(t, err)

		want := &tracev1.TracesData{ResourceSpans: trace}
		require.True(t, proto.Equal(want, got), "want %v\ngot %v", want, got)
	})
}

// traces generates a trace with one or two resources and scopes.
func traces(t *rapid.T) []*tracev1.ResourceSpans {
	traceID := append([]byte{byte(rapid.IntRange(0, 1).Draw(t, "wide"))}, rapid.SliceOfN(rapid.Byte(), 15, 15).Draw(t, "trace")...)
	var all []*tracev1.ResourceSpans
	number := uint64(0)
	for r := range rapid.IntRange(1, 2).Draw(t, "resources") {
		in := &tracev1.ResourceSpans{Resource: &resourcev1.Resource{Attributes: append(attributesOf(t), attribute("service.name", stringValue(fmt.Sprint("s", r))))}}
		for s := range rapid.IntRange(1, 2).Draw(t, "scopes") {
			scope := new(tracev1.ScopeSpans)
			if s > 0 {
				scope.Scope = &commonv1.InstrumentationScope{Name: "lib", Version: rapid.StringN(0, 3, -1).Draw(t, "version")}
			}

			for range rapid.IntRange(1, 3).Draw(t, "spans") {
				number++
				scope.Spans = append(scope.Spans, spanOf(t, traceID, number))
			}

			in.ScopeSpans = append(in.ScopeSpans, scope)
		}

		all = append(all, in)
	}
	return all
}

func spanOf(t *rapid.T, traceID []byte, number uint64) *tracev1.Span {
	start := rapid.Uint64Range(1, 1<<60/1000).Draw(t, "start") * 1000
	s := &tracev1.Span{
		TraceId: traceID, SpanId: binary.BigEndian.AppendUint64(nil, number), Name: rapid.String().Draw(t, "name"),
		Kind: tracev1.Span_SpanKind(rapid.IntRange(1, 5).Draw(t, "kind")), Flags: rapid.Uint32Range(0, 1).Draw(t, "flags"),
		StartTimeUnixNano: start, EndTimeUnixNano: start + rapid.Uint64Range(0, 1<<40).Draw(t, "duration")*1000,
		Status:     &tracev1.Status{Code: tracev1.Status_StatusCode(rapid.IntRange(0, 2).Draw(t, "status")), Message: rapid.StringN(0, 3, -1).Draw(t, "message")},
		TraceState: rapid.SampledFrom([]string{"", "ot=th:8"}).Draw(t, "state"), Attributes: attributesOf(t),
	}
	if number > 1 {
		s.ParentSpanId = binary.BigEndian.AppendUint64(nil, rapid.Uint64Range(1, number-1).Draw(t, "parent"))
		for range rapid.IntRange(0, 2).Draw(t, "links") {
			link := &tracev1.Span_Link{TraceId: traceID, SpanId: binary.BigEndian.AppendUint64(nil, 77)}
			if rapid.Bool().Draw(t, "child") {
				link.Attributes = []*commonv1.KeyValue{attribute("opentracing.ref_type", stringValue("child_of"))}
			}

			s.Links = append(s.Links, link)
		}
	}

	for range rapid.IntRange(0, 2).Draw(t, "events") {
		s.Events = append(s.Events, &tracev1.Span_Event{
			TimeUnixNano: start, Name: rapid.StringN(1, 4, -1).Draw(t, "event"), Attributes: attributesOf(t),
		})
	}
	return s
}

func attributesOf(t *rapid.T) []*commonv1.KeyValue {
	var all []*commonv1.KeyValue
	for i := range rapid.IntRange(0, 3).Draw(t, "attributes") {
		var v *commonv1.AnyValue
		switch rapid.IntRange(0, 4).Draw(t, "type") {
		case 0:
			v = stringValue(rapid.String().Draw(t, "text"))
		case 1:
			v = &commonv1.AnyValue{Value: &commonv1.AnyValue_BoolValue{BoolValue: rapid.Bool().Draw(t, "bool")}}
		case 2:
			v = &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: rapid.Int64().Draw(t, "int")}}
		case 3:
			v = &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: rapid.Float64().Draw(t, "double")}}
		case 4:
			v = &commonv1.AnyValue{Value: &commonv1.AnyValue_BytesValue{BytesValue: rapid.SliceOfN(rapid.Byte(), 1, 4).Draw(t, "bytes")}}
		}

		all = append(all, attribute("event"[:5-i]+"x", v))
	}
	return all
}

func FuzzRead(f *testing.F) {
	f.Add([]byte(`[{"spans":[{"traceID":"1","spanID":"2","references":[{"refType":"CHILD_OF","traceID":"1","spanID":"3"}],"tags":[{"key":"a","value":{"b":1}}],"logs":[{"fields":[{"key":"event"}]}]}]}]`))
	f.Fuzz(func(t *testing.T, text []byte) {
		data, err := Read(text)
		if err != nil {
			return
		}

		_, err = proto.Marshal(data)
		require.NoError(t, err)
		require.NoError(t, Write(io.Discard, data.GetResourceSpans(), nil))
	})
}

func BenchmarkWriteLargeTrace(b *testing.B) {
	s := &tracev1.Span{
		TraceId: bytes.Repeat([]byte{1}, 16), SpanId: bytes.Repeat([]byte{2}, 8), ParentSpanId: bytes.Repeat([]byte{3}, 8), Name: "GET /cart",
		Kind: 2, StartTimeUnixNano: 1485467191639875999, EndTimeUnixNano: 1485467191639881000,
	}
	for i := range 10 {
		s.Attributes = append(s.Attributes, attribute(fmt.Sprint("http.request.header.", i), stringValue("application/json")))
	}

	spans := make([]*tracev1.Span, 100_000)
	for i := range spans {
		spans[i] = s
	}

	trace := []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: spans}}}}
	b.ReportAllocs()

	for b.Loop() {
		require.NoError(b, Write(io.Discard, trace, nil))
	}
}
