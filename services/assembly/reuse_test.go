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
)

const hour = 3_600_000 // ms

// traceByID returns a trace that must exist.
func (b *bench) stored(t id.Trace) *assemblyv1.GetTraceResponse {
	got, err := b.server.GetTrace(b.t.(*testing.T).Context(), &assemblyv1.GetTraceRequest{TraceId: t.String()})
	require.NoError(b.t, err)
	return got
}

func TestReusedIDIsStoredSeparately(t *testing.T) {
	b := newBench(t)
	defer b.close()
	first := traceOf(1)
	second, third := successor(first), successor(successor(first))
	for n, at := range []int{0, 2, 4} { // span IDs repeat too
		b.push(uint64(n+1), shopAt(1, at*hour)...)
		b.wait(3 * time.Second)
		b.clock.advance(2 * time.Hour)
	}
	for n, late := range []*tracev1.Span{span(1, 9, 3, "of the first", internal, 50, 60), span(1, 9, 3, "of the second", internal, 2*hour+30, 2*hour+40)} {
		b.push(uint64(n+9), from("cart", late))
		b.wait(31 * time.Second)
	}

	for k, trace := range []id.Trace{first, second, third} {
		got := b.stored(trace)
		require.Len(t, got.GetSpanNotes(), []int{5, 5, 4}[k])
		require.Equal(t, t0().Add(2*time.Duration(k)*time.Hour), got.GetSummary().GetStartTime().AsTime())
		require.LessOrEqual(t, got.GetSummary().GetDuration().AsDuration(), 100*time.Millisecond)
		require.Equal(t, trace[:], got.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()[0].GetTraceId())
		require.NotEmpty(t, got.GetAnomalies())
		require.Equal(t, assemblyv1.ControlPattern_CONTROL_PATTERN_CONFLICT, got.GetAnomalies()[0].GetPattern())
	}
	require.Equal(t, first.String(), b.stored(second).GetSummary().GetReusedTraceId())
	require.Contains(t, b.stored(first).GetAnomalies()[0].GetDetail(), "stored as "+second.String())
	require.Equal(t, []string{"reused_trace_id front→front GET / ×2"}, b.faults())
	require.Equal(t, threshold.OfTrace(first), threshold.OfTrace(second), "the derived ID keeps the randomness")
	require.Equal(t, uint64(3), b.balanced().GetTracesKept())
	b.crash()
	require.Len(t, b.stored(third).GetSpanNotes(), 4)
}

func TestConnectedTraceSurvivesLongGap(t *testing.T) {
	for name, change := range map[string]func(s *tracev1.Span){
		"root arrives last":     func(s *tracev1.Span) { s.SpanId = []byte{0, 0, 0, 0, 0, 0, 0, 77} },
		"parent across the gap": func(s *tracev1.Span) { s.ParentSpanId = []byte{0, 0, 0, 0, 0, 0, 0, 1} },
		"link across the gap": func(s *tracev1.Span) {
			s.Links = []*tracev1.Span_Link{{TraceId: s.GetTraceId(), SpanId: []byte{0, 0, 0, 0, 0, 0, 0, 1}}}
		},
	} {
		b := newBench(t)
		b.push(1, from("job", span(1, 1, 0, "begin", internal, 0, 10), span(1, 2, 77, "step", internal, 20, 30)))
		b.wait(3 * time.Second)
		b.clock.advance(3 * time.Hour)
		next := span(1, 50, 0, "go on", internal, 3*hour, 3*hour+10)
		change(next)
		b.push(2, from("job", next))
		b.wait(31 * time.Second)
		require.Len(t, b.stored(traceOf(1)).GetSpanNotes(), 3, name)
		require.Empty(t, b.stored(traceOf(1)).GetSummary().GetReusedTraceId(), name)
		b.close()
	}
}

func TestReuseDetectionIsLinear(t *testing.T) {
	b := newBench(t)
	defer b.close()
	spans := []*tracev1.Span{span(1, 1, 0, "first", internal, 0, 1)}
	for n := range uint64(20_000) { // a quadratic algorithm would take minutes
		spans = append(spans, span(1, n+2, 1, "again", internal, 2*hour*int(n+1), 2*hour*int(n+1)+1))
	}
	spans = append(spans, span(1, 1<<20, 0, "last", internal, 2*hour*20_001, 2*hour*20_001+1))
	b.push(1, from("job", spans...))
	b.wait(3 * time.Second)
	require.Empty(t, b.faults())
}

func TestReusedIDInOneBatchIsOnlyReported(t *testing.T) {
	b := newBench(t)
	defer b.close()
	b.push(1, from("front", span(1, 1, 0, "GET /", serving, 0, 10)), from("cart", span(1, 2, 0, "GET", serving, 2*hour, 2*hour+10)))
	b.wait(3 * time.Second)
	got := b.stored(traceOf(1))
	require.Len(t, got.GetSpanNotes(), 2)
	require.Contains(t, got.GetAnomalies()[0].GetDetail(), "front GET / and cart GET share a trace ID but are unconnected and started 2h0m0s apart")
	require.Equal(t, []string{"reused_trace_id front→cart GET ×1"}, b.faults())
}

func TestConflictingCopiesResolveDeterministically(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := newBench(t)
		defer b.close()
		one, two := span(1, 1, 0, "GET", serving, 0, 80), span(1, 1, 0, "GET", serving, 0, 80)
		two.Name = "PUT"
		begun := proto.CloneOf(one)
		begun.EndTimeUnixNano = 0
		for n, k := range rapid.Permutation([]int{0, 1, 2, 3}).Draw(t, "order") {
			b.push(uint64(n+1), from("front", []*tracev1.Span{one, one, two, begun}[k]))
		}
		b.wait(3 * time.Second)
		got, err := b.trace(1)
		require.NoError(t, err)
		require.Equal(t, "PUT", got.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()[0].GetName())
		l := b.balanced()
		require.Equal(t, uint64(3), l.GetDuplicates())
		require.GreaterOrEqual(t, l.GetConflictingCopies(), uint64(1))
		require.LessOrEqual(t, l.GetConflictingCopies(), uint64(2))
	})
}
