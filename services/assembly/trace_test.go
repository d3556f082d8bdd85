package assembly

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// noteOf finds the note of a span by the last digit of its ID.
func noteOf(t require.TestingT, got *assemblyv1.GetTraceResponse, digit string) *assemblyv1.SpanNote {
	at := slices.IndexFunc(got.GetSpanNotes(), func(n *assemblyv1.SpanNote) bool { return n.GetSpanId()[15:] == digit })
	require.GreaterOrEqual(t, at, 0)
	return got.GetSpanNotes()[at]
}

// invalidTimesTrace has spans with reversed times, no end, no times and an ingestion flag.
func invalidTimesTrace() *tracev1.ResourceSpans {
	endless, timeless := NewSpan(1, 3, 1, "endless", KindInternal, 20, 0), NewSpan(1, 4, 1, "timeless", KindInternal, 0, 0)
	endless.EndTimeUnixNano, timeless.StartTimeUnixNano, timeless.EndTimeUnixNano = 0, 0, 0
	reversed := NewSpan(1, 2, 1, "reversed", KindInternal, 50, 50)
	reversed.EndTimeUnixNano--
	marked := WithAttrs(NewSpan(1, 5, 1, "marked", KindInternal, 1, 2), StringAttr(otlp.QualityKey, otlp.QualityInvalidUTF8))
	return ServiceSpans("pay", NewSpan(1, 1, 0, "charge", KindServer, 0, 100), reversed, endless, timeless, marked)
}

func TestInvalidTimestampsAreFlagged(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	received := h.clock.read()
	h.push(1, invalidTimesTrace())

	check := func(got *assemblyv1.GetTraceResponse) {
		require.Empty(t, noteOf(t, got, "1").GetQualityFlags())
		require.Equal(t, []string{"end_before_start"}, noteOf(t, got, "2").GetQualityFlags())
		require.Zero(t, noteOf(t, got, "2").GetDuration().AsDuration())
		require.Equal(t, []string{"missing_end"}, noteOf(t, got, "3").GetQualityFlags())
		require.Equal(t, BaseTime().Add(20*time.Millisecond), noteOf(t, got, "3").GetEventTime().AsTime())
		require.Equal(t, []string{"missing_start", "missing_end"}, noteOf(t, got, "4").GetQualityFlags())
		require.Equal(t, received, noteOf(t, got, "4").GetEventTime().AsTime())
		require.Equal(t, []string{otlp.QualityInvalidUTF8}, noteOf(t, got, "5").GetQualityFlags())

		for _, n := range got.GetSpanNotes() {
			require.Equal(t, received, n.GetReceiveTime().AsTime())
		}
	}
	open, err := h.trace(1)
	require.NoError(t, err)
	check(open)
	h.wait(3 * time.Second)
	h.crash()
	stored, err := h.trace(1)
	require.NoError(t, err)
	check(stored)
}

func TestUntimedTraceStartsAtReceiveTime(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	s := NewSpan(1, 1, 0, "timeless", KindServer, 0, 0)
	s.StartTimeUnixNano, s.EndTimeUnixNano = 0, 0
	received := h.clock.read()
	h.push(1, ServiceSpans("pay", s))
	h.wait(3 * time.Second)
	got, err := h.trace(1)
	require.NoError(t, err, "a start in 1970 would expire immediately")
	require.Equal(t, received, got.GetSummary().GetStartTime().AsTime())
}

func TestFinishedCopyReplacesUnfinished(t *testing.T) {
	h := newHarness(t).withMetricStore(t)
	defer h.close()

	begun, ended := NewSpan(1, 1, 0, "GET", KindServer, 0, 0), NewSpan(1, 1, 0, "GET", KindServer, 0, 80)
	begun.EndTimeUnixNano = 0
	h.push(1, ServiceSpans("front", begun))
	h.push(2, ServiceSpans("front", ended))
	h.push(3, ServiceSpans("front", begun))
	h.wait(3 * time.Second)
	got, err := h.trace(1)
	require.NoError(t, err)
	require.Len(t, got.GetSpanNotes(), 1)
	require.Equal(t, 80*time.Millisecond, got.GetSummary().GetDuration().AsDuration())
	require.Equal(t, uint64(2), h.checkLedger().GetDuplicates())
	svc, err := h.server.GetService(context.Background(), &assemblyv1.GetServiceRequest{Service: "front"})
	require.NoError(t, err)
	require.Equal(t, uint64(1), svc.GetService().GetRed().GetRequests())
}

func TestSpanIdentityIncludesService(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ServiceSpans("front", NewSpan(1, 1, 0, "a", 0, 0, 100)), ServiceSpans("back", NewSpan(1, 1, 0, "b", 0, 20, 80)))
	h.wait(3 * time.Second)
	got, err := h.trace(1)
	require.NoError(t, err)
	require.Len(t, got.GetSpanNotes(), 2)
	require.Zero(t, h.checkLedger().GetDuplicates())
}

func TestLateSpansCompleteTrace(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	parts := ShopTrace(1)
	check := func(phase assemblyv1.TracePhase, state assemblyv1.TraceState, missing uint32, completeness float64) {
		got, err := h.trace(1)
		require.NoError(t, err)

		s := got.GetSummary()
		require.Equal(t, phase, s.GetPhase())
		require.Equal(t, state, s.GetState())
		require.Equal(t, missing, s.GetMissingSpanCount())
		require.Equal(t, completeness, s.GetCompleteness())
		require.Len(t, got.GetMissingParentIds(), int(missing))
	}
	h.push(1, ServiceSpans("front", NewSpan(1, 1, 0, "GET /", KindServer, 0, 100)), parts[1])
	check(assemblyv1.TracePhase_TRACE_PHASE_OPEN, assemblyv1.TraceState_TRACE_STATE_OPEN, 1, 0.75)
	h.wait(3 * time.Second)
	check(assemblyv1.TracePhase_TRACE_PHASE_SETTLED, assemblyv1.TraceState_TRACE_STATE_INCOMPLETE, 1, 0.75)
	h.push(2, parts[0])
	h.wait(31 * time.Second)
	check(assemblyv1.TracePhase_TRACE_PHASE_AMENDED, assemblyv1.TraceState_TRACE_STATE_COMPLETE, 0, 1)
}

func TestCyclicTraceLacksRoot(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ServiceSpans("a", NewSpan(1, 1, 3, "x", KindInternal, 2, 3), NewSpan(1, 2, 1, "y", KindInternal, 1, 9), NewSpan(1, 3, 2, "z", KindInternal, 1, 9)))
	got, err := h.trace(1)
	require.NoError(t, err)
	require.Equal(t, uint32(1), got.GetSummary().GetMissingSpanCount())
	require.Equal(t, 0.75, got.GetSummary().GetCompleteness())
	require.Len(t, got.GetCycles(), 1)

	want := []string{"0000000000000002", "0000000000000003", "0000000000000001"}
	require.Equal(t, want, got.GetCycles()[0].GetSpanIds())
	require.Equal(t, assemblyv1.SpanPlace_SPAN_PLACE_CYCLE_CUT, noteOf(t, got, "2").GetPlace())
	require.Len(t, got.GetAnomalies(), 1)
	require.Equal(t, want, got.GetAnomalies()[0].GetSpanIds())
	require.Equal(t, "a y is part of a parent cycle of 3 spans", got.GetAnomalies()[0].GetDetail())
}

func TestLiveReadDeduplicatesFragments(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	h.sampler.down = true
	h.push(1, ShopTrace(1)...)
	h.clock.advance(3 * time.Second)
	require.ErrorIs(t, h.flusher.Flush(context.Background()), errDown)
	h.push(2, ShopTrace(1)...) // reopens the waiting trace
	got, err := h.trace(1)
	require.NoError(t, err)
	require.Len(t, got.GetSpanNotes(), 4)

	for name, n := range spansOf(got) {
		require.Equal(t, 1, n, name)
	}
}

// sentSpan is a span with the service that sends it.
type sentSpan struct {
	service string
	span    *tracev1.Span
}

// drawSent generates spans from small ranges, so that duplicates, ties and orphans are common.
func drawSent(t *rapid.T) []sentSpan {
	var all []sentSpan
	for range rapid.IntRange(1, 20).Draw(t, "n") {
		s := NewSpan(1, rapid.Uint64Range(1, 9).Draw(t, "id"), rapid.Uint64Range(0, 11).Draw(t, "parent"), "op",
			tracev1.Span_SpanKind(rapid.IntRange(0, 5).Draw(t, "kind")), rapid.IntRange(0, 3).Draw(t, "start"), rapid.IntRange(0, 5).Draw(t, "end"))
		s.Name = fmt.Sprintf("op %d", rapid.IntRange(0, 1).Draw(t, "name"))
		if rapid.IntRange(0, 4).Draw(t, "no start") == 0 {
			s.StartTimeUnixNano = 0
		}
		if rapid.IntRange(0, 4).Draw(t, "no end") == 0 {
			s.EndTimeUnixNano = 0
		}

		one := sentSpan{rapid.SampledFrom([]string{"a", "b"}).Draw(t, "service"), s}
		all = append(all, slices.Repeat([]sentSpan{one}, rapid.SampledFrom([]int{1, 1, 2}).Draw(t, "copies"))...)
	}
	return all
}

// assemble pushes spans in random batches and checks that the trace reads the same before and after
// the flush.
func assemble(t *rapid.T, all []sentSpan) *assemblyv1.GetTraceResponse {
	h := newHarness(t)
	defer h.close()

	distinct := map[string]bool{}
	for position := uint64(1); len(all) > 0; position++ {
		n := rapid.IntRange(1, len(all)).Draw(t, "batch")
		var batch []*tracev1.ResourceSpans
		for _, s := range all[:n] {
			batch = append(batch, ServiceSpans(s.service, s.span))
			distinct[spanIdentity(s.service, s.span)] = true
		}
		h.push(position, batch...)

		all = all[n:]
	}

	open, err := h.trace(1)
	require.NoError(t, err)
	h.wait(35 * time.Second)
	flushed, err := h.trace(1)
	require.NoError(t, err)
	require.Equal(t, canonicalForm(open), canonicalForm(flushed))
	require.Len(t, spansOf(flushed), len(distinct))
	require.Len(t, flushed.GetSpanNotes(), len(distinct))
	require.Equal(t, uint64(len(distinct)), h.checkLedger().GetKept())
	return flushed
}

// canonicalForm formats a trace independently of span order, receive times and flush state.
func canonicalForm(got *assemblyv1.GetTraceResponse) []string {
	got = proto.CloneOf(got)
	var spans []*tracev1.Span
	for _, r := range got.GetResourceSpans() {
		for _, scope := range r.GetScopeSpans() {
			spans = append(spans, scope.GetSpans()...)
		}
	}

	names := make([]string, len(spans))
	for i, s := range spans {
		names[i] = spanIdentity(got.GetSpanNotes()[i].GetService(), s)
	}

	descriptions := make(map[string]string)
	for i, n := range got.GetSpanNotes() {
		if n.Parent != nil {
			descriptions[names[i]] = "under " + names[n.GetParent()]
		}

		n.Parent, n.ReceiveTime = nil, nil
		if spans[i].GetStartTimeUnixNano() == 0 && spans[i].GetEndTimeUnixNano() == 0 {
			n.EventTime = nil
		}

		spans[i].TraceState = "" // flushing adds the threshold
		descriptions[names[i]] += fmt.Sprint(" ", n, spans[i])
	}
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(descriptions)) {
		lines = append(lines, name+descriptions[name])
	}

	s := got.GetSummary()
	s.Phase, s.State, s.IncompleteReason, s.Policy, s.AdjustedCount, s.SettleTime, s.ConflictingCopies = 0, 0, "", "", 0, nil, 0
	if s.GetStartTime().AsTime().After(BaseTime().Add(time.Second)) {
		s.StartTime = new(timestamppb.Timestamp) // the receive time
	}
	return append(lines, fmt.Sprint(s), fmt.Sprint(got.GetFindings()), fmt.Sprint(got.GetCycles()), fmt.Sprint(got.GetMissingParentIds()),
		fmt.Sprint(got.GetAnomalies()))
}

func TestTraceIsIndependentOfArrivalOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sent := drawSent(t)
		want := canonicalForm(assemble(t, sent))
		require.Equal(t, want, canonicalForm(assemble(t, rapid.Permutation(sent).Draw(t, "order"))))
	})
}

// criticalPath returns the critical path of trace number n.
func (h *harness) criticalPath(n uint64) *assemblyv1.GetCriticalPathResponse {
	p, err := h.server.GetCriticalPath(context.Background(), &assemblyv1.GetCriticalPathRequest{TraceId: TraceID(n).String()})
	require.NoError(h.t, err)
	return p
}

func TestMalformedTreeIsServedWithFindings(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ServiceSpans("maze",
		NewSpan(1, 1, 0, "root-a", KindServer, 0, 100), NewSpan(1, 2, 0, "root-b", KindInternal, 10, 60), NewSpan(1, 3, 1, "child", KindInternal, 5, 50),
		NewSpan(1, 4, 4, "self", KindInternal, 6, 8), NewSpan(1, 5, 6, "x", KindInternal, 20, 30), NewSpan(1, 6, 5, "y", KindInternal, 21, 29),
		NewSpan(1, 7, 5, "z", KindInternal, 22, 23), NewSpan(1, 8, 0xdead, "orphan", KindInternal, 40, 45)))
	h.wait(3 * time.Second)
	got, err := h.trace(1)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 8)
	var kinds []string
	for _, f := range got.GetFindings() {
		kinds = append(kinds, f.GetSpanId()[12:]+" "+f.GetKind().String()[len("FINDING_KIND_"):])
	}
	require.Equal(t, []string{"0004 CYCLE", "0002 SEVERAL_ROOTS", "0005 CYCLE", "0006 CYCLE", "0008 ORPHAN"}, kinds)

	p := h.criticalPath(1)
	require.Equal(t, assemblyv1.CriticalPathStatus_CRITICAL_PATH_STATUS_PARTIAL, p.GetStatus())
	require.Equal(t, "1 span has a missing parent; 2 root spans are not linked; 3 spans form parent cycles", p.GetReason())
}

func TestArbitrarySpansYieldValidResponses(t *testing.T) {
	shared := newHarness(t).withMetricStore(t)
	defer shared.close()
	rapid.Check(t, func(t *rapid.T) {
		h := newHarness(t)
		h.anomaly.store = shared.anomaly.store
		defer h.close()

		instant := rapid.OneOf(rapid.Uint64(), rapid.Just(uint64(0)), rapid.Map(rapid.Uint64Range(0, 100), func(ms uint64) uint64 {
			return uint64(BaseTime().UnixNano()) + ms*1e6
		}))
		var spans []*tracev1.Span
		for i := range rapid.IntRange(1, 20).Draw(t, "n") {
			s := NewSpan(1, uint64(i+1), rapid.Uint64Range(0, 25).Draw(t, "parent"), "op", tracev1.Span_SpanKind(rapid.IntRange(0, 7).Draw(t, "kind")), 0, 0)
			s.StartTimeUnixNano, s.EndTimeUnixNano = instant.Draw(t, "start"), instant.Draw(t, "end")
			spans = append(spans, s)
		}

		cut := rapid.IntRange(0, len(spans)).Draw(t, "cut")
		h.push(1, ServiceSpans("a", spans[:cut]...), ServiceSpans("b", spans[cut:]...))
		open, err := h.trace(1)
		require.NoError(t, err)
		h.wait(35 * time.Second)
		got, err := h.trace(1)
		require.NoError(t, err)
		require.Len(t, spansOf(got), len(spans))
		require.Equal(t, open.GetFindings(), got.GetFindings())

		graph, err := h.server.GetGraph(context.Background(), &assemblyv1.GetGraphRequest{})
		require.NoError(t, err)

		p := h.criticalPath(1)
		for _, s := range p.GetSegments() {
			require.Positive(t, s.GetDuration().AsDuration())
		}

		for _, s := range graph.GetServices() {
			// A service without a span in the range is listed, without a time, if it is an end of a call.
			isEnd := func(e *assemblyv1.Edge) bool { return e.GetClientId() == s.GetId() || e.GetServerId() == s.GetId() }
			if s.GetLastSeenTime() != nil || !slices.ContainsFunc(graph.GetEdges(), isEnd) {
				require.NoError(t, s.GetLastSeenTime().CheckValid())
			}
		}

		_, err = protojson.Marshal(p)
		require.NoError(t, err)
		_, err = protojson.Marshal(got)
		require.NoError(t, err)
	})
}
