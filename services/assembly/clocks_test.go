package assembly

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// skewedTrace is ShopTraceAt with the clock of cart's host one second behind.
func skewedTrace(trace uint64, ms int) []*tracev1.ResourceSpans {
	parts := ShopTraceAt(trace, ms)
	parts[1].Resource.Attributes = append(parts[1].Resource.Attributes, StringAttr("host.name", "node-7"))
	for _, s := range parts[1].GetScopeSpans()[0].GetSpans() {
		s.StartTimeUnixNano -= 1e9
		s.EndTimeUnixNano -= 1e9
	}
	return parts
}

func TestVisitCorrectsClockSkew(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	for n := range uint64(12) {
		h.push(n+1, skewedTrace(n+1, 1000*int(n))...)
		h.wait(time.Second)
	}
	h.wait(3 * time.Second)
	found, err := h.querier.Select(t.Context(), tracestore.Query{From: BaseTime().Add(6 * time.Second)}, 100, nil)
	require.NoError(t, err)
	require.NotEmpty(t, found.Traces)
	all, err := h.querier.Visit(t.Context(), found.Traces, func(_ int, tv *model.TraceView) {
		require.Equal(t, 100*time.Millisecond, time.Duration(tv.Tree.End-tv.Tree.Start))
	})
	require.NoError(t, err)
	require.True(t, all)
}

func TestClockSkewIsEstimatedAndCorrected(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	got := func(trace uint64) *assemblyv1.GetTraceResponse {
		got, err := h.trace(trace)
		require.NoError(t, err)
		return got
	}
	h.push(1, skewedTrace(1, 0)...)

	for range 2 { // live, then stored
		first := got(1).GetSummary()
		require.Equal(t, assemblyv1.ClockStatus_CLOCK_STATUS_ESTIMATED, first.GetClocks()[1].GetStatus())
		require.Equal(t, 100*time.Millisecond, first.GetDuration().AsDuration())
		require.Equal(t, BaseTime().Add(20*time.Millisecond), noteOf(t, got(1), "3").GetCorrectedStartTime().AsTime())
		h.wait(3 * time.Second)
	}

	for n := range uint64(8) {
		h.push(n+2, skewedTrace(n+2, 1000*int(n+1))...)
		h.wait(time.Second)
	}
	h.wait(3 * time.Second)

	check := func(g *assemblyv1.GetTraceResponse) {
		require.Len(t, g.GetSummary().GetClocks(), 2)
		require.Equal(t, "front", g.GetSummary().GetClocks()[0].GetHost())
		server := noteOf(t, g, "3")
		require.Equal(t, "node-7", server.GetHost())
		require.Equal(t, 100*time.Millisecond, g.GetSummary().GetDuration().AsDuration())
		start := g.GetSummary().GetStartTime().AsTime().Add(20 * time.Millisecond)
		require.WithinDuration(t, start, server.GetCorrectedStartTime().AsTime(), server.GetClockUncertainty().AsDuration())
		require.InDelta(t, 10*time.Millisecond, server.GetClockUncertainty().AsDuration(), 1e6, "half of the network time")
		require.Zero(t, noteOf(t, g, "1").GetClockUncertainty().AsDuration())
		require.Equal(t, "3", g.GetFindings()[0].GetSpanId()[15:])
		require.Equal(t, assemblyv1.FindingKind_FINDING_KIND_STARTS_BEFORE_PARENT, g.GetFindings()[0].GetKind())
		require.True(t, g.GetFindings()[0].GetExplainedByClocks())
	}
	check(got(9))

	path, err := h.server.GetCriticalPath(t.Context(), &assemblyv1.GetCriticalPathRequest{TraceId: TraceID(9).String()})
	require.NoError(t, err)
	require.Equal(t, assemblyv1.CriticalPathStatus_CRITICAL_PATH_STATUS_COMPLETE, path.GetStatus(), path.GetReason())
	var length time.Duration
	for _, s := range path.GetSegments() {
		require.NotEmpty(t, s.GetSpanId())
		length += s.GetDuration().AsDuration()
	}
	require.Equal(t, 100*time.Millisecond, length, "the corrected path has no gaps")
	h.push(20, skewedTrace(20, 12_000)...)
	check(got(20))
	h.wait(3 * time.Second)

	list := func(reference string) (*assemblyv1.ListClockOffsetsResponse, error) {
		return h.server.ListClockOffsets(context.Background(), &assemblyv1.ListClockOffsetsRequest{Reference: reference})
	}
	resp, err := list("")
	require.NoError(t, err)
	require.Equal(t, "front", resp.GetReference())
	node := resp.GetClocks()[1]
	require.Equal(t, "node-7", node.GetHost())
	require.Equal(t, uint64(10), node.GetCalls())
	require.Equal(t, assemblyv1.ClockStatus_CLOCK_STATUS_KNOWN, node.GetStatus())
	require.LessOrEqual(t, node.GetLower().AsDuration(), -time.Second)
	require.GreaterOrEqual(t, node.GetUpper().AsDuration(), -time.Second)

	resp, err = list("node-7")
	require.NoError(t, err)
	require.GreaterOrEqual(t, resp.GetClocks()[0].GetUpper().AsDuration(), time.Second)

	_, err = list("elsewhere")
	require.Equal(t, codes.NotFound, status.Code(err))

	h.crash()
	check(got(9))

	resp, err = list("")
	require.NoError(t, err)
	require.Empty(t, resp.GetClocks(), "estimates are not persisted")
}

func TestOrderAcrossTracesUsesLinksAndMessages(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	attrs := []*commonv1.KeyValue{StringAttr("messaging.system", "kafka"), StringAttr("messaging.message.id", "m1")}
	h.push(1, ServiceSpans("front", NewSpan(1, 1, 0, "GET /", KindServer, 0, 90), WithAttrs(NewSpan(1, 2, 1, "publish", KindProducer, 10, 11), attrs...), NewSpan(1, 3, 1, "then", KindInternal, 20, 30)))
	linked := NewSpan(3, 6, 0, "audit", KindInternal, 500, 510)
	linked.Links = []*tracev1.Span_Link{{TraceId: NewSpan(1, 1, 0, "", 0, 0, 0).GetTraceId(), SpanId: NewSpan(1, 3, 0, "", 0, 0, 0).GetSpanId()}}
	h.push(2, ServiceSpans("mail", WithAttrs(NewSpan(2, 4, 0, "take", KindConsumer, 200, 210), attrs...), NewSpan(2, 5, 4, "render", KindInternal, 201, 205)), ServiceSpans("audit", linked))

	relation := func(x string, trace uint64, y string) assemblyv1.SpanRelation {
		resp, err := h.server.GetExecutionOrder(t.Context(), &assemblyv1.GetExecutionOrderRequest{
			TraceId: TraceID(1).String(), SpanId: "000000000000000" + x, OtherSpanId: "000000000000000" + y, OtherTraceId: TraceID(trace).String(),
		})
		require.NoError(t, err)
		return resp.GetRelation()
	}
	require.Equal(t, assemblyv1.SpanRelation_SPAN_RELATION_BEFORE, relation("1", 2, "5"))
	require.Equal(t, assemblyv1.SpanRelation_SPAN_RELATION_CONCURRENT, relation("3", 2, "5"), "unrelated to the message")
	require.Equal(t, assemblyv1.SpanRelation_SPAN_RELATION_BEFORE, relation("3", 3, "6"))
	_, err := h.server.GetExecutionOrder(t.Context(), &assemblyv1.GetExecutionOrderRequest{TraceId: TraceID(1).String(), SpanId: "1", OtherTraceId: "1"})
	require.ErrorContains(t, err, "other_trace_id")
}

func TestOrderAcrossHostsRequiresClockOffsets(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	publish := WithAttrs(NewSpan(1, 2, 1, "publish", KindProducer, 10, 11), StringAttr("messaging.system", "kafka"), StringAttr("messaging.message.id", "m1"))
	take := WithAttrs(NewSpan(1, 3, 0, "take", KindConsumer, 200, 210), StringAttr("messaging.system", "kafka"), StringAttr("messaging.message.id", "m1"))
	h.push(1, ServiceSpans("front", NewSpan(1, 1, 0, "GET /", KindServer, 0, 300), publish), ServiceSpans("mail", take),
		ServiceSpans("price", NewSpan(1, 4, 1, "first", KindInternal, 20, 30)), ServiceSpans("price", NewSpan(1, 5, 1, "then", KindInternal, 40, 50)), ServiceSpans("tax", NewSpan(1, 6, 1, "other", KindInternal, 60, 70)))

	relation := func(x, y string) assemblyv1.SpanRelation {
		resp, err := h.server.GetExecutionOrder(context.Background(), &assemblyv1.GetExecutionOrderRequest{
			TraceId: TraceID(1).String(), SpanId: "000000000000000" + x, OtherSpanId: "000000000000000" + y,
		})
		require.NoError(t, err)
		return resp.GetRelation()
	}
	require.Equal(t, assemblyv1.SpanRelation_SPAN_RELATION_BEFORE, relation("2", "3"), "ordered by the message")
	require.Equal(t, assemblyv1.SpanRelation_SPAN_RELATION_AFTER, relation("6", "1"))
	require.Equal(t, assemblyv1.SpanRelation_SPAN_RELATION_CONCURRENT, relation("5", "6"), "clock offsets are unknown")
}

func TestLinkToUnknownTraceIsReported(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ShopTrace(1)...)
	h.wait(3 * time.Second)
	h.push(2, ShopTrace(2)...)

	batch := NewSpan(3, 1, 0, "batch", KindInternal, 0, 10)
	for _, n := range []uint64{1, 2, 3, 99, 99} { // stored, live, itself, and unknown twice
		target := TraceID(n)
		batch.Links = append(batch.Links, &tracev1.Span_Link{TraceId: target[:], SpanId: batch.GetSpanId()})
	}
	h.push(3, ServiceSpans("worker", batch))
	got, err := h.trace(3)
	require.NoError(t, err)
	require.Len(t, got.GetFindings(), 1)
	require.Equal(t, assemblyv1.FindingKind_FINDING_KIND_MISSING_LINKED_TRACE, got.GetFindings()[0].GetKind())
	require.Equal(t, "worker batch: linked trace "+TraceID(99).String()+" was never seen", got.GetFindings()[0].GetDetail())
}

// Summaries and spans are two sources of the same counts. Both use the times that the spans report.
func TestTimeBucketsAgreeUnderClockSkew(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, skewedTrace(1, 5000)...)
	h.wait(3 * time.Second)

	buckets := func(keys ...tracestore.GroupKey) map[string]float64 {
		by := tracestore.Grouping{Keys: append([]tracestore.GroupKey{{Field: tracestore.ByTime}}, keys...), Step: time.Second}
		table, err := h.store.Aggregate(t.Context(), tracestore.Query{Tenant: tenant.Default}, by)
		require.NoError(t, err)

		rows, _ := table.Top(10)
		counts := map[string]float64{}
		for _, r := range rows {
			counts[strings.TrimRight(r.Key, "\x00")] = r.Count
		}
		return counts
	}
	fromSpans := buckets(tracestore.GroupKey{Field: tracestore.BySpan, Attribute: "absent"})
	require.Len(t, fromSpans, 2)
	require.Equal(t, fromSpans, buckets())
}
