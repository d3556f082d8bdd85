package assembly

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

const hour = 3_600_000 // ms

// traceByID returns a trace that must exist.
func (h *harness) traceByID(t id.Trace) *assemblyv1.GetTraceResponse {
	got, err := h.server.GetTrace(h.t.(*testing.T).Context(), &assemblyv1.GetTraceRequest{TraceId: t.String()})
	require.NoError(h.t, err)
	return got
}

func TestReusedIDIsStoredSeparately(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	first := TraceID(1)
	second, third := model.SuccessorID(first), model.SuccessorID(model.SuccessorID(first))

	for n, at := range []int{0, 2, 4} { // span IDs repeat too
		h.push(uint64(n+1), ShopTraceAt(1, at*hour)...)
		h.wait(3 * time.Second)
		h.clock.advance(2 * time.Hour)
	}

	for n, late := range []*tracev1.Span{NewSpan(1, 9, 3, "of the first", KindInternal, 50, 60), NewSpan(1, 9, 3, "of the second", KindInternal, 2*hour+30, 2*hour+40)} {
		h.push(uint64(n+9), ServiceSpans("cart", late))
		h.wait(31 * time.Second)
	}

	for k, trace := range []id.Trace{first, second, third} {
		got := h.traceByID(trace)
		require.Len(t, got.GetSpanNotes(), []int{5, 5, 4}[k])
		require.Equal(t, BaseTime().Add(2*time.Duration(k)*time.Hour), got.GetSummary().GetStartTime().AsTime())
		require.LessOrEqual(t, got.GetSummary().GetDuration().AsDuration(), 100*time.Millisecond)
		require.Equal(t, trace[:], got.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()[0].GetTraceId())
		require.NotEmpty(t, got.GetAnomalies())
		require.Equal(t, assemblyv1.ControlPattern_CONTROL_PATTERN_CONFLICT, got.GetAnomalies()[0].GetPattern())
	}
	require.Equal(t, first.String(), h.traceByID(second).GetSummary().GetReusedTraceId())
	require.Contains(t, h.traceByID(first).GetAnomalies()[0].GetDetail(), "stored as "+second.String())
	require.Equal(t, []string{"reused_trace_id front→front GET / ×2"}, h.listFaults())
	require.Equal(t, threshold.TraceIDRandomness(first), threshold.TraceIDRandomness(second), "the derived ID keeps the randomness")
	require.Equal(t, uint64(3), h.checkLedger().GetTracesKept())
	h.crash()
	require.Len(t, h.traceByID(third).GetSpanNotes(), 4)
}

func TestConnectedTraceSurvivesLongGap(t *testing.T) {
	for name, change := range map[string]func(s *tracev1.Span){
		"root arrives last":     func(s *tracev1.Span) { s.SpanId = []byte{0, 0, 0, 0, 0, 0, 0, 77} },
		"parent across the gap": func(s *tracev1.Span) { s.ParentSpanId = []byte{0, 0, 0, 0, 0, 0, 0, 1} },
		"link across the gap": func(s *tracev1.Span) {
			s.Links = []*tracev1.Span_Link{{TraceId: s.GetTraceId(), SpanId: []byte{0, 0, 0, 0, 0, 0, 0, 1}}}
		},
	} {
		h := newHarness(t)
		h.push(1, ServiceSpans("job", NewSpan(1, 1, 0, "begin", KindInternal, 0, 10), NewSpan(1, 2, 77, "step", KindInternal, 20, 30)))
		h.wait(3 * time.Second)
		h.clock.advance(3 * time.Hour)

		next := NewSpan(1, 50, 0, "go on", KindInternal, 3*hour, 3*hour+10)
		change(next)
		h.push(2, ServiceSpans("job", next))
		h.wait(31 * time.Second)
		require.Len(t, h.traceByID(TraceID(1)).GetSpanNotes(), 3, name)
		require.Empty(t, h.traceByID(TraceID(1)).GetSummary().GetReusedTraceId(), name)
		h.close()
	}
}

func TestReuseDetectionIsLinear(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	spans := []*tracev1.Span{NewSpan(1, 1, 0, "first", KindInternal, 0, 1)}
	for n := range uint64(20_000) { // a quadratic algorithm would take minutes
		spans = append(spans, NewSpan(1, n+2, 1, "again", KindInternal, 2*hour*int(n+1), 2*hour*int(n+1)+1))
	}

	spans = append(spans, NewSpan(1, 1<<20, 0, "last", KindInternal, 2*hour*20_001, 2*hour*20_001+1))
	h.push(1, ServiceSpans("job", spans...))
	h.wait(3 * time.Second)
	require.Empty(t, h.listFaults())
}

func TestReusedIDInOneBatchIsOnlyReported(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ServiceSpans("front", NewSpan(1, 1, 0, "GET /", KindServer, 0, 10)), ServiceSpans("cart", NewSpan(1, 2, 0, "GET", KindServer, 2*hour, 2*hour+10)))
	h.wait(3 * time.Second)
	got := h.traceByID(TraceID(1))
	require.Len(t, got.GetSpanNotes(), 2)
	require.Contains(t, got.GetAnomalies()[0].GetDetail(), "front GET / and cart GET share a trace ID but are unconnected and started 2h0m0s apart")
	require.Equal(t, []string{"reused_trace_id front→cart GET ×1"}, h.listFaults())
}

func TestConflictingCopiesResolveDeterministically(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newHarness(t)
		defer h.close()

		one, two := NewSpan(1, 1, 0, "GET", KindServer, 0, 80), NewSpan(1, 1, 0, "GET", KindServer, 0, 80)
		two.Name = "PUT"
		begun := proto.CloneOf(one)
		begun.EndTimeUnixNano = 0
		for n, k := range rapid.Permutation([]int{0, 1, 2, 3}).Draw(t, "order") {
			h.push(uint64(n+1), ServiceSpans("front", []*tracev1.Span{one, one, two, begun}[k]))
		}
		h.wait(3 * time.Second)
		got, err := h.trace(1)
		require.NoError(t, err)
		require.Equal(t, "PUT", got.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()[0].GetName())

		l := h.checkLedger()
		require.Equal(t, uint64(3), l.GetDuplicates())
		require.GreaterOrEqual(t, l.GetConflictingCopies(), uint64(1))
		require.LessOrEqual(t, l.GetConflictingCopies(), uint64(2))
	})
}
