package assembly

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/pprof/profile"
	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func (h *harness) flame(req *assemblyv1.GetFlameGraphRequest) *assemblyv1.GetFlameGraphResponse {
	resp, err := h.server.GetFlameGraph(context.Background(), req)
	require.NoError(h.t, err)
	return resp
}

// fanOut returns a 100 ms request with two concurrent calls followed by a third.
func fanOut(trace uint64, length int) []*tracev1.ResourceSpans {
	return []*tracev1.ResourceSpans{
		ServiceSpans("front", NewSpan(trace, 1, 0, "GET", KindServer, 0, 100), NewSpan(trace, 2, 1, "a", KindClient, 10, 50), NewSpan(trace, 3, 1, "b", KindClient, 30, 70),
			NewSpan(trace, 4, 1, "c", KindClient, 80, 80+length)),
		ServiceSpans("back", NewSpan(trace, 5, 2, "a", KindServer, 20, 40)),
	}
}

func TestFlameGraph(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	for n := range uint64(3) {
		h.push(n+1, fanOut(n+1, 10)...)
	}
	h.push(4, fanOut(4, 15)...)
	h.wait(3 * time.Second)

	one := h.flame(&assemblyv1.GetFlameGraphRequest{TraceId: TraceID(1).String()})
	require.Equal(t, "GET", one.GetFrames()[0].GetOperation())
	require.Equal(t, 100*time.Millisecond, one.GetFrames()[0].GetTotal().AsDuration())
	require.Equal(t, 30*time.Millisecond, one.GetFrames()[0].GetSelf().AsDuration(), "before, between and after the calls")
	require.Equal(t, 15*time.Millisecond, one.GetFrames()[1].GetTransit().AsDuration())

	all := h.flame(&assemblyv1.GetFlameGraphRequest{Traces: &assemblyv1.SearchTracesRequest{Service: "front"}})
	require.Equal(t, []any{uint32(4), false, 400 * time.Millisecond}, []any{all.GetTraces(), all.GetMore(), all.GetFrames()[0].GetTotal().AsDuration()})

	some := h.flame(&assemblyv1.GetFlameGraphRequest{MaxTraces: 2})
	require.Equal(t, []any{uint32(2), true}, []any{some.GetTraces(), some.GetMore()})

	against := h.flame(&assemblyv1.GetFlameGraphRequest{TraceId: TraceID(4).String(), Base: &assemblyv1.SearchTracesRequest{}})
	last := against.GetFrames()[len(against.GetFrames())-1]
	require.Equal(t, "c", last.GetOperation())
	require.Equal(t, 15*time.Millisecond, last.GetSelf().AsDuration())
	require.Equal(t, 11250*time.Microsecond, last.GetBaseSelf().AsDuration())

	for format, begins := range map[assemblyv1.FlameFormat]string{
		assemblyv1.FlameFormat_FLAME_FORMAT_FOLDED:     "front GET 30000000\n",
		assemblyv1.FlameFormat_FLAME_FORMAT_SVG:        "<svg ",
		assemblyv1.FlameFormat_FLAME_FORMAT_SPEEDSCOPE: `{"$schema":`,
	} {
		file := h.flame(&assemblyv1.GetFlameGraphRequest{TraceId: TraceID(1).String(), Format: format})
		require.True(t, strings.HasPrefix(string(file.GetFile()), begins), string(file.GetFile()))
		require.NotEmpty(t, file.GetMediaType())
		require.Empty(t, file.GetFrames())
	}

	file := h.flame(&assemblyv1.GetFlameGraphRequest{Format: assemblyv1.FlameFormat_FLAME_FORMAT_PPROF})
	p, err := profile.Parse(bytes.NewReader(file.GetFile()))
	require.NoError(t, err)
	require.NotEmpty(t, p.Sample)
}

func TestFlameGraphValidatesRequest(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	_, err := h.server.GetFlameGraph(context.Background(), &assemblyv1.GetFlameGraphRequest{
		Traces: &assemblyv1.SearchTracesRequest{Status: 9}, Base: &assemblyv1.SearchTracesRequest{Attribute: []string{"x"}}, MaxTraces: 9999, Format: 17,
	})
	require.Equal(t, codes.InvalidArgument, status.Code(err))

	for _, field := range []string{"traces.status", "base.attribute[0]", "max_traces: must be between 1 and 5000, got 9999", "format: must be"} {
		require.ErrorContains(t, err, field)
	}

	_, err = h.server.GetFlameGraph(context.Background(), &assemblyv1.GetFlameGraphRequest{TraceId: TraceID(9).String()})
	require.Equal(t, codes.NotFound, status.Code(err))
	require.Empty(t, h.flame(&assemblyv1.GetFlameGraphRequest{Base: &assemblyv1.SearchTracesRequest{}}).GetFrames())
}

func TestExecutionOrder(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	spans := fanOut(1, 10)
	consumer := NewSpan(1, 6, 0xdead, "mail", tracev1.Span_SPAN_KIND_CONSUMER, 120, 130)
	consumer.Links = []*tracev1.Span_Link{{TraceId: spans[0].GetScopeSpans()[0].GetSpans()[0].GetTraceId(), SpanId: spans[0].GetScopeSpans()[0].GetSpans()[3].GetSpanId()}}
	h.push(1, append(spans, ServiceSpans("mail", consumer))...)
	h.wait(3 * time.Second)

	request := func(span, other string) (*assemblyv1.GetExecutionOrderResponse, error) {
		return h.server.GetExecutionOrder(context.Background(),
			&assemblyv1.GetExecutionOrderRequest{TraceId: TraceID(1).String(), SpanId: span, OtherSpanId: other})
	}
	name := func(n int) string { return fmt.Sprintf("%016x", n) }
	resp, err := request("", "")
	require.NoError(t, err)
	require.Len(t, resp.GetSections(), 3)
	require.Equal(t, []any{assemblyv1.SectionShape_SECTION_SHAPE_PARALLEL, true, 2},
		[]any{resp.GetSections()[0].GetShape(), resp.GetSections()[0].GetDistributed(), len(resp.GetSections()[0].GetSpanIds())})
	require.Equal(t, "GET", resp.GetOperations()[0].GetOperation())
	require.Len(t, resp.GetViolations(), 1)
	var busy []string
	for _, s := range resp.GetServices() {
		require.Equal(t, uint32(1), s.GetMaxConcurrency())
		require.InDelta(t, s.GetMeanConcurrency(), s.GetUtilisation(), 1e-9, "one request each")
		busy = append(busy, fmt.Sprintf("%s %d %v %.3f %.3f", s.GetService(), s.GetRequests(), s.GetP90().AsDuration(), s.GetRate(), s.GetUtilisation()))
	}
	require.Equal(t, []string{"front 1 100ms 7.692 0.769", "back 1 20ms 7.692 0.154", "mail 1 10ms 7.692 0.077"}, busy, "over 130 ms")

	for _, c := range []struct {
		span, other int
		want        assemblyv1.SpanRelation
	}{
		{5, 4, assemblyv1.SpanRelation_SPAN_RELATION_BEFORE},
		{4, 5, assemblyv1.SpanRelation_SPAN_RELATION_AFTER},
		{5, 3, assemblyv1.SpanRelation_SPAN_RELATION_CONCURRENT},
		{5, 6, assemblyv1.SpanRelation_SPAN_RELATION_BEFORE}, // by the link
	} {
		resp, err := request(name(c.span), name(c.other))
		require.NoError(t, err)
		require.Equal(t, c.want, resp.GetRelation(), c)
	}

	_, err = request(name(5), "")
	require.ErrorContains(t, err, "other_span_id")
	_, err = request("00000000000000ff", name(5))
	require.Equal(t, codes.NotFound, status.Code(err))
}

func TestExecutionOrderOfEvents(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	root := NewSpan(1, 1, 0, "GET", tracev1.Span_SPAN_KIND_SERVER, 0, 100)
	at := func(ms uint64) *tracev1.Span_Event {
		return &tracev1.Span_Event{TimeUnixNano: root.GetStartTimeUnixNano() + ms*1e6}
	}
	root.Events = []*tracev1.Span_Event{at(5), at(15), at(50), {}}
	child := NewSpan(1, 2, 1, "ask", tracev1.Span_SPAN_KIND_CLIENT, 10, 30)
	child.Events = []*tracev1.Span_Event{at(20)}
	h.push(1, ServiceSpans("shop", root, child, NewSpan(1, 3, 1, "then", tracev1.Span_SPAN_KIND_INTERNAL, 40, 60)))
	h.wait(3 * time.Second)

	request := func(one, other string, event, otherEvent *uint32) (assemblyv1.SpanRelation, error) {
		resp, err := h.server.GetExecutionOrder(t.Context(), &assemblyv1.GetExecutionOrderRequest{
			TraceId: TraceID(1).String(), SpanId: "000000000000000" + one, OtherSpanId: "000000000000000" + other, Event: event, OtherEvent: otherEvent,
		})
		return resp.GetRelation(), err
	}
	const before, after, concurrent = assemblyv1.SpanRelation_SPAN_RELATION_BEFORE, assemblyv1.SpanRelation_SPAN_RELATION_AFTER, assemblyv1.SpanRelation_SPAN_RELATION_CONCURRENT
	for _, c := range []struct {
		name              string
		one, other        string
		event, otherEvent *uint32
		want              assemblyv1.SpanRelation
	}{
		{"before a later child", "1", "2", proto.Uint32(0), nil, before},
		{"concurrent with the start of a running child", "1", "2", proto.Uint32(1), nil, concurrent},
		{"concurrent with an event of a running child", "1", "2", proto.Uint32(1), proto.Uint32(0), concurrent},
		{"after an event of a finished child", "1", "2", proto.Uint32(2), proto.Uint32(0), after},
		{"before a later call", "2", "3", proto.Uint32(0), nil, before},
		{"after an earlier event of the same span", "1", "1", proto.Uint32(2), proto.Uint32(0), after},
	} {
		got, err := request(c.one, c.other, c.event, c.otherEvent)
		require.NoError(t, err)
		require.Equal(t, c.want, got, c.name)
	}

	_, err := request("1", "2", proto.Uint32(4), nil)
	require.ErrorContains(t, err, "event: index 4 is out of range: span 0000000000000001 has 4 events")
	_, err = request("2", "1", nil, proto.Uint32(3))
	require.ErrorContains(t, err, "other_event: event 3 has no timestamp")
}
