package otlp_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
)

func text(key, value string) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: value}}}
}

func integer(key string, value int64) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: value}}}
}

func checkout() *collectorv1.ExportTraceServiceRequest {
	return &collectorv1.ExportTraceServiceRequest{ResourceSpans: []*tracev1.ResourceSpans{{
		Resource:  &resourcev1.Resource{Attributes: []*commonv1.KeyValue{integer("process.pid", 7), text("service.name", "cart")}},
		SchemaUrl: "https://opentelemetry.io/schemas/1.27.0",
		ScopeSpans: []*tracev1.ScopeSpans{{
			Scope: &commonv1.InstrumentationScope{Name: "http"},
			Spans: []*tracev1.Span{{
				TraceId: []byte("0123456789abcdef"), SpanId: []byte("01234567"), ParentSpanId: []byte("abcdefgh"),
				TraceState: "ot=th:8", Name: "GET /cart", Kind: tracev1.Span_SPAN_KIND_SERVER, Flags: 257,
				StartTimeUnixNano: 1767225600000000123, EndTimeUnixNano: 1767225600250000457,
				Attributes: []*commonv1.KeyValue{text("http.route", "/cart"), integer("http.response.status_code", 500)},
				Events:     []*tracev1.Span_Event{{Name: "exception"}},
				Status:     &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: "boom"},
			}},
		}},
	}, {}}}
}

func encode(t testing.TB, m proto.Message) []byte {
	t.Helper()

	b, err := proto.Marshal(m)
	require.NoError(t, err)
	return b
}

func TestTracesScan(t *testing.T) {
	var view otlp.Traces
	require.NoError(t, view.Scan(encode(t, checkout()), otlp.LevelFields))

	require.Len(t, view.Spans, 1)
	require.Len(t, view.Resources, 2)
	s := &view.Spans[0]
	require.Equal(t, otlp.Violation(0), s.Violation)
	require.Equal(t, id.Trace([]byte("0123456789abcdef")), s.Trace)
	require.Equal(t, id.Span([]byte("01234567")), s.ID)
	require.Equal(t, id.Span([]byte("abcdefgh")), s.Parent)
	require.Equal(t, uint64(250000334), s.End-s.Start)
	require.Equal(t, "GET /cart", view.Text(s.Name))
	require.Equal(t, "ot=th:8", view.Text(s.TraceState))
	require.Equal(t, otlp.KindServer, s.Kind)
	require.Equal(t, otlp.StatusError, s.Status)
	require.Equal(t, "boom", view.StatusMessage(s))
	require.Equal(t, uint32(257), s.Flags)
	require.Equal(t, []uint32{2, 1, 0}, []uint32{s.Attrs, s.Events, s.Links})
	require.Equal(t, "cart", view.Service(s.Resource))
	require.Equal(t, otlp.UnknownService, view.Service(1))
	require.Equal(t, "http", view.ScopeName(s.Scope))

	code, ok := view.SpanAttr(s, "http.response.status_code")
	require.True(t, ok)
	require.Equal(t, "500", code.Text())

	_, ok = view.SpanAttr(s, "http.method")
	require.False(t, ok)
}

func TestWriterReplacesTraceState(t *testing.T) {
	for _, previous := range []string{"", "a=b", strings.Repeat("a=b,", 100)} {
		result := &collectorv1.ExportTraceServiceRequest{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{
			{TraceId: bytes.Repeat([]byte{1}, 16), SpanId: bytes.Repeat([]byte{2}, 8), TraceState: previous, Name: "GET", EndTimeUnixNano: 7},
		}}}}}}
		b, err := proto.Marshal(result)
		require.NoError(t, err)
		var v otlp.Traces
		require.NoError(t, v.Scan(b, otlp.LevelAll))
		var w otlp.Writer
		w.AddSpanWithTraceState(&v, &v.Spans[0], []byte("ot=th:8"))
		var got collectorv1.ExportTraceServiceRequest
		written := bytes.Clone(w.Bytes())
		require.NoError(t, proto.Unmarshal(written, &got))

		result.ResourceSpans[0].ScopeSpans[0].Spans[0].TraceState = "ot=th:8"
		require.True(t, proto.Equal(result, &got), "%v", &got)
		require.Len(t, written, proto.Size(result))
	}
}

func TestEventLinkAndScopeAttributes(t *testing.T) {
	attrs := func(key, value string) []*commonv1.KeyValue { return []*commonv1.KeyValue{text(key, value)} }
	b, err := proto.Marshal(&collectorv1.ExportTraceServiceRequest{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{
		Scope: &commonv1.InstrumentationScope{Name: "net", Attributes: attrs("a", "scope")},
		Spans: []*tracev1.Span{{
			Attributes: attrs("a", "span"), Events: []*tracev1.Span_Event{{Name: "first", TimeUnixNano: 7}, {Name: "second", Attributes: attrs("a", "event")}},
			Links: []*tracev1.Span_Link{{Attributes: attrs("a", "link")}},
		}},
	}}}}})
	require.NoError(t, err)
	var v otlp.Traces
	require.NoError(t, v.Scan(b, otlp.LevelFraming))
	var found []string
	for e := range v.Events(&v.Spans[0]) {
		value, _ := v.EventOrLinkAttr(e, "a")
		found = append(found, v.Text(e.Name), value.Text())
		require.Equal(t, e.Time != 0, value.Text() == "")
	}

	for l := range v.Links(&v.Spans[0]) {
		for key, value := range v.EventOrLinkAttrs(l) {
			found = append(found, string(key), value.Text())
		}
	}

	value, ok := v.ScopeAttr(0, "a")
	require.True(t, ok)
	require.Equal(t, []string{"first", "", "second", "event", "a", "link", "scope"}, append(found, value.Text()))
}
