package assembly

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func (h *harness) trace(n uint64) (*assemblyv1.GetTraceResponse, error) {
	return h.server.GetTrace(context.Background(), &assemblyv1.GetTraceRequest{TraceId: TraceID(n).String()})
}

// traceStates returns the sorted tracestates of a trace.
func traceStates(resp *assemblyv1.GetTraceResponse) (states []string) {
	for _, r := range resp.GetResourceSpans() {
		for _, s := range r.GetScopeSpans() {
			for _, sp := range s.GetSpans() {
				states = append(states, sp.GetTraceState())
			}
		}
	}
	slices.Sort(states)
	return states
}

// spansOf counts the spans of a response by identity.
func spansOf(resp *assemblyv1.GetTraceResponse) map[string]int {
	n := make(map[string]int)
	for _, r := range resp.GetResourceSpans() {
		for _, s := range r.GetScopeSpans() {
			for _, sp := range s.GetSpans() {
				n[spanIdentity(r.GetResource().GetAttributes()[0].GetValue().GetStringValue(), sp)]++
			}
		}
	}
	return n
}

// spanIdentity formats the service, ID and kind of a span.
func spanIdentity(service string, s *tracev1.Span) string {
	return fmt.Sprintf("%s %x %v", service, s.GetSpanId(), s.GetKind())
}

// checkLedger verifies that the ledger balances and returns it.
func (h *harness) checkLedger() *assemblyv1.GetLedgerResponse {
	l := h.ledgerSnapshot(cmp.Or(h.tenant, tenant.Default))
	dropped := uint64(0)
	for _, d := range l.GetDropped() {
		dropped += d.GetSpans()
	}
	require.Equal(h.t, l.GetReceived(), l.GetKept()+dropped+l.GetDuplicates()+l.GetPending(), l)
	return l
}

func TestRootedTraceIsKeptWhenIdle(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	done := h.push(1, ShopTrace(7)...)
	got, err := h.trace(7)
	require.NoError(t, err)
	require.Equal(t, assemblyv1.TraceState_TRACE_STATE_OPEN, got.GetSummary().GetState())
	require.Equal(t, uint64(4), h.checkLedger().GetPending())
	require.False(t, *done)

	h.wait(3 * time.Second)
	require.True(t, *done)

	got, err = h.trace(7)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 4)
	s := got.GetSummary()
	require.Equal(t, assemblyv1.TraceState_TRACE_STATE_COMPLETE, s.GetState())
	require.Equal(t, "front", s.GetRootService())
	require.Equal(t, "GET /", s.GetRootOperation())
	require.Equal(t, 100*time.Millisecond, s.GetDuration().AsDuration())
	require.Equal(t, []string{"cart", "front"}, s.GetServices())
	require.Equal(t, "all", s.GetPolicy())

	l := h.checkLedger()
	require.Equal(t, uint64(4), l.GetKept())
	require.Equal(t, uint64(1), l.GetTracesKept())
	require.Zero(t, l.GetTracesOpen())
	require.Zero(t, h.live.SizeBytes())
}

func TestRootlessTraceIsDecidedAtMaxWait(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ServiceSpans("cart", NewSpan(1, 2, 1, "cart.get", KindServer, 0, 10)))
	h.wait(29 * time.Second)
	require.Zero(t, h.checkLedger().GetKept())
	h.wait(2 * time.Second)
	got, err := h.trace(1)
	require.NoError(t, err)
	require.Equal(t, assemblyv1.TraceState_TRACE_STATE_INCOMPLETE, got.GetSummary().GetState())
	require.Equal(t, "the root span is missing; the parent of 1 span is missing", got.GetSummary().GetIncompleteReason())
	require.Equal(t, assemblyv1.FindingKind_FINDING_KIND_ORPHAN, got.GetFindings()[0].GetKind())
}

func TestDroppedTraceIsCountedAndExplained(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	h.sampler.drop = func(id.Trace) bool { return true }
	h.push(1, ShopTrace(7)...)
	h.wait(3 * time.Second)
	_, err := h.trace(7)
	require.Equal(t, codes.NotFound, status.Code(err))
	require.ErrorContains(t, err, "was dropped: no policy matched")
	require.Equal(t, rpc.ReasonTraceDropped, rpc.ReasonOf(err))
	_, err = h.trace(8)
	require.ErrorContains(t, err, "was never seen")
	require.Equal(t, uint64(4), h.checkLedger().GetDropped()[0].GetSpans())

	h.push(2, ServiceSpans("cart", NewSpan(7, 9, 3, "late", KindInternal, 20, 30)))
	h.wait(31 * time.Second)
	l := h.checkLedger()
	require.Equal(t, []string{"late_sampled_out", "sampled_out"}, []string{l.GetDropped()[0].GetReason(), l.GetDropped()[1].GetReason()})
	require.Equal(t, uint64(1), l.GetTracesDropped())
}

func TestLateSpansJoinStoredTrace(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	parts := ShopTrace(7)
	h.push(1, parts[0])
	h.wait(3 * time.Second)
	h.push(2, parts...)
	h.wait(3 * time.Second)
	got, err := h.trace(7)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 4)
	require.Equal(t, uint32(4), got.GetSummary().GetSpanCount())
	require.Equal(t, assemblyv1.TraceState_TRACE_STATE_COMPLETE, got.GetSummary().GetState())

	l := h.checkLedger()
	require.Equal(t, uint64(4), l.GetKept())
	require.Equal(t, uint64(2), l.GetDuplicates())
	require.Equal(t, uint64(1), l.GetTracesKept())

	found, err := h.server.SearchTraces(context.Background(), &assemblyv1.SearchTracesRequest{Service: "cart"})
	require.NoError(t, err)
	require.Len(t, found.GetTraces(), 1)
}

func TestSharedSpanIDIsNotDuplicate(t *testing.T) {
	h := newHarness(t).withMetricStore(t)
	defer h.close()

	request := []*tracev1.ResourceSpans{
		ServiceSpans("front", NewSpan(1, 1, 0, "call", KindClient, 0, 100)),
		ServiceSpans("back", NewSpan(1, 1, 0, "handle", KindServer, 20, 80), NewSpan(1, 2, 1, "query", KindClient, 30, 60)),
	}
	h.push(1, request...)
	h.push(2, request...)
	h.wait(3 * time.Second)
	got, err := h.trace(1)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 3)
	require.Equal(t, uint64(3), h.checkLedger().GetDuplicates())
	svc, err := h.server.GetService(context.Background(), &assemblyv1.GetServiceRequest{Service: "back"})
	require.NoError(t, err)
	require.Equal(t, uint64(1), svc.GetService().GetRed().GetRequests())
	require.Equal(t, "front", svc.GetCallers()[0].GetClient())
}

func TestSamplingOutageLosesNothing(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	h.sampler.down = true
	h.push(1, ShopTrace(7)...)
	h.clock.advance(3 * time.Second)
	require.ErrorIs(t, h.flusher.Flush(context.Background()), errDown)
	require.Equal(t, uint64(4), h.checkLedger().GetPending())
	got, err := h.trace(7)
	require.NoError(t, err)
	require.Equal(t, assemblyv1.TraceState_TRACE_STATE_OPEN, got.GetSummary().GetState())

	h.sampler.down = false
	h.wait(5 * time.Second)
	require.Equal(t, uint64(4), h.checkLedger().GetKept())
}

func TestMemoryLimitBlocksPush(t *testing.T) {
	h := newHarness(t, func(c *Config) { c.MaxPendingBytes = 1 << 20 })
	defer h.close()

	big := func(n uint64) handoff.Batch {
		s := WithAttrs(NewSpan(n, 2, 1, "big", KindInternal, 0, 10), StringAttr("blob", string(make([]byte, 900_000))))
		return handoff.Batch{
			Sender: "a", Position: n, Items: 1, Signal: handoffv1.Signal_SIGNAL_TRACES, Payload: EncodeRequest(t, ServiceSpans("x", s)), Done: func() {},
		}
	}
	require.NoError(t, h.Push(context.Background(), big(1)))
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	require.ErrorIs(t, h.Push(ctx, big(2)), context.Canceled)
	require.Equal(t, uint64(1), h.checkLedger().GetReceived())

	accepted := make(chan error)
	go func() { accepted <- h.Push(context.Background(), big(2)) }()

	for {
		if err := h.flusher.Flush(context.Background()); err != nil {
			t.Fatal(err)
		}

		select {
		case err := <-accepted:
			require.NoError(t, err)
			require.Positive(t, h.checkLedger().GetKept(), "the first trace is flushed early")
			return
		default:
		}
	}
}

func TestOversizedTraceIsDecidedEarly(t *testing.T) {
	h := newHarness(t, func(c *Config) { c.tuning.maxTraceSpans = 3 })
	defer h.close()
	h.push(1, ShopTrace(7)...)
	h.wait(time.Second)
	require.Equal(t, uint64(4), h.checkLedger().GetKept())
}

func TestStoredTraceGrowthIsBounded(t *testing.T) {
	h := newHarness(t, func(c *Config) { c.tuning.maxTraceSpans, c.tuning.traceLimit.Spans = 2, 10 })
	defer h.close()

	for i := range uint64(10) {
		h.push(i+1, ServiceSpans("front", NewSpan(1, 2*i+1, 0, "a", KindServer, 0, 1), NewSpan(1, 2*i+2, 1, "b", KindInternal, 0, 1)))
		h.wait(time.Second)
	}

	l := h.checkLedger()
	require.Equal(t, uint64(10), l.GetKept())
	require.Equal(t, uint64(10), droppedFor(l, checkpoint.ReasonTooLarge))
}

func TestActivePoliciesAreApplied(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	h.sampler.policies = &samplingv1.PolicySet{Epoch: 4, Policies: []*samplingv1.Policy{
		{Name: "gold", Rule: &samplingv1.Policy_Attribute{Attribute: &samplingv1.AttributeRule{Key: "tenant", Values: []string{"gold"}}}},
		{Name: "half", Rule: &samplingv1.Policy_Probabilistic{Probabilistic: &samplingv1.ProbabilisticRule{Ratio: 0.5}}},
	}}
	gold, half, low := ShopTrace(7), ShopTrace(8), ShopTrace(9)
	low[0].ScopeSpans[0].Spans[0].TraceState = "ot=rv:7fffffffffffff"
	gold[0].Resource.Attributes = append(gold[0].Resource.Attributes, StringAttr("tenant", "gold"))
	half[0].ScopeSpans[0].Spans[0].TraceState = "vendor=x,ot=rv:f123456789abcd"
	h.push(1, gold...)
	h.push(2, half...)
	h.push(3, low...)
	h.wait(3 * time.Second)
	require.Equal(t, "gold", h.sampler.decisions[TraceID(7)].GetPolicy())
	require.Equal(t, "8", h.sampler.decisions[TraceID(8)].GetThreshold())
	require.Equal(t, samplingv1.Verdict_VERDICT_DROP, h.sampler.decisions[TraceID(9)].GetVerdict())
	require.Equal(t, uint64(4), h.sampler.proposals[0].GetEpoch())
	require.Equal(t, uint32(BaseTime().Unix()), h.sampler.proposals[0].GetStartSeconds()[0])

	kept, err := h.trace(8)
	require.NoError(t, err)
	require.Equal(t, 2.0, kept.GetSummary().GetAdjustedCount())
	const state = "ot=th:8;rv:f123456789abcd"
	require.Equal(t, []string{state, state, state, state + ",vendor=x"}, traceStates(kept), "kept spans carry the threshold")

	h.sampler.policies.Epoch, h.sampler.policies.Policies = 5, h.sampler.policies.Policies[1:]
	h.push(4, ShopTrace(10)...)
	h.wait(3 * time.Second)
	h.push(5, gold...)
	h.wait(3 * time.Second)
	require.Equal(t, uint64(5), h.sampler.proposals[len(h.sampler.proposals)-1].GetEpoch())
}

func TestGraphIncludesDroppedTracesAndDependencies(t *testing.T) {
	h := newHarness(t).withMetricStore(t)
	defer h.close()

	h.sampler.drop = func(id.Trace) bool { return true }
	h.push(1, ShopTrace(1)...)
	h.push(2, ServiceSpans("cart", NewSpan(1, 5, 3, "send", KindProducer, 30, 31)), ServiceSpans("mail", NewSpan(1, 6, 5, "take", KindConsumer, 40, 45)))
	h.wait(3 * time.Second)
	g, err := h.server.GetGraph(context.Background(), &assemblyv1.GetGraphRequest{Window: durationpb.New(time.Hour)})
	require.NoError(t, err)

	names := make(map[string]assemblyv1.NodeKind)
	for _, s := range g.GetServices() {
		names[s.GetName()] = s.GetKind()
	}
	const service, database = assemblyv1.NodeKind_NODE_KIND_SERVICE, assemblyv1.NodeKind_NODE_KIND_DATABASE
	require.Equal(t, map[string]assemblyv1.NodeKind{"front": service, "cart": service, "mail": service, "postgresql@orders": database}, names)
	require.Len(t, g.GetEdges(), 3)

	for _, e := range g.GetEdges() {
		require.Equal(t, uint64(1), e.GetRed().GetRequests())
		require.Equal(t, e.GetServer() == "mail", e.GetAsynchronous())
	}
	require.InEpsilon(t, 70*time.Millisecond, g.GetEdges()[2].GetRed().GetP50().AsDuration(), 0.05)
}

func TestUnmatchedCallResolvesKnownAddress(t *testing.T) {
	h := newHarness(t).withMetricStore(t)
	defer h.close()

	call := func(trace uint64) *tracev1.Span {
		return WithAttrs(NewSpan(trace, 2, 1, "call", KindClient, 10, 80), StringAttr("server.address", "10.0.0.7"))
	}
	h.push(1, ServiceSpans("front", NewSpan(1, 1, 0, "GET", KindServer, 0, 100), call(1)), ServiceSpans("cart", NewSpan(1, 3, 2, "get", KindServer, 20, 70)))
	h.wait(3 * time.Second)
	h.push(2, ServiceSpans("front", NewSpan(2, 1, 0, "GET", KindServer, 0, 100), call(2)))
	h.wait(3 * time.Second)
	g, err := h.server.GetGraph(context.Background(), &assemblyv1.GetGraphRequest{})
	require.NoError(t, err)
	require.Len(t, g.GetEdges(), 1)
	require.Equal(t, uint64(2), g.GetEdges()[0].GetRed().GetRequests())
}

func TestProxyAddressIsNotResolved(t *testing.T) {
	h := newHarness(t).withMetricStore(t)
	defer h.close()

	call := func(trace, n uint64) *tracev1.Span {
		return WithAttrs(NewSpan(trace, n, 1, "call", KindClient, 10, 80), StringAttr("server.address", "proxy"), StringAttr("server.port", "80"))
	}
	h.push(1, ServiceSpans("front", NewSpan(1, 1, 0, "GET", KindServer, 0, 100), call(1, 2), call(1, 3)),
		ServiceSpans("cart", NewSpan(1, 4, 2, "get", KindServer, 20, 70)), ServiceSpans("pay", NewSpan(1, 5, 3, "get", KindServer, 20, 70)))
	h.wait(3 * time.Second)
	h.push(2, ServiceSpans("front", NewSpan(2, 1, 0, "GET", KindServer, 0, 100), call(2, 2)))
	h.wait(3 * time.Second)
	g, err := h.server.GetGraph(context.Background(), &assemblyv1.GetGraphRequest{})
	require.NoError(t, err)
	require.Len(t, g.GetEdges(), 3)
	require.Equal(t, "proxy", g.GetEdges()[2].GetServer())
}

func TestCriticalPath(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ShopTrace(7)...)
	h.wait(3 * time.Second)
	p, err := h.server.GetCriticalPath(context.Background(), &assemblyv1.GetCriticalPathRequest{TraceId: TraceID(7).String()})
	require.NoError(t, err)
	require.Equal(t, assemblyv1.CriticalPathStatus_CRITICAL_PATH_STATUS_COMPLETE, p.GetStatus(), p.GetReason())
	require.Len(t, p.GetSegments(), 7)
	require.Equal(t, "SELECT", p.GetSegments()[3].GetOperation())
	require.Equal(t, 0.3, p.GetShares()[0].GetShare())

	_, err = h.server.GetCriticalPath(context.Background(), &assemblyv1.GetCriticalPathRequest{TraceId: "xyz"})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
}

func TestInvalidTimestampsAreExcludedFromStats(t *testing.T) {
	h := newHarness(t).withMetricStore(t)
	defer h.close()

	endless, timeless := NewSpan(1, 3, 1, "endless", KindInternal, 20, 0), NewSpan(1, 4, 1, "timeless", KindServer, 0, 0)
	endless.EndTimeUnixNano, timeless.StartTimeUnixNano, timeless.EndTimeUnixNano = 0, 0, 0
	reversed := NewSpan(1, 2, 1, "reversed", KindInternal, 50, 50)
	reversed.EndTimeUnixNano--
	h.push(1, ServiceSpans("pay", NewSpan(1, 1, 0, "pay", KindServer, 0, 100), reversed, endless, timeless))
	h.wait(3 * time.Second)
	got, err := h.trace(1)
	require.NoError(t, err)
	require.Equal(t, 100*time.Millisecond, got.GetSummary().GetDuration().AsDuration())
	require.Len(t, got.GetFindings(), 3)

	svc, err := h.server.GetService(context.Background(), &assemblyv1.GetServiceRequest{Service: "pay"})
	require.NoError(t, err)
	require.Equal(t, uint64(1), svc.GetService().GetRed().GetRequests())
}

func TestMalformedBatchIsCounted(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	done := false
	require.NoError(t, h.Push(context.Background(), handoff.Batch{
		Sender: "a", Position: 1, Items: 3, Signal: handoffv1.Signal_SIGNAL_TRACES, Payload: []byte{0x0a, 0xff}, Done: func() { done = true },
	}))
	h.checkLedger()
	h.wait(time.Second)
	require.True(t, done)
	require.Equal(t, "malformed", h.checkLedger().GetDropped()[0].GetReason())
	err := h.Push(context.Background(), handoff.Batch{Signal: handoffv1.Signal_SIGNAL_LOGS})
	require.ErrorIs(t, err, ErrSignal)
}

func TestServiceStats(t *testing.T) {
	h := newHarness(t).withMetricStore(t)
	defer h.close()

	_, err := h.server.ListServices(context.Background(), &assemblyv1.ListServicesRequest{Window: durationpb.New(-time.Hour)})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	_, err = h.server.GetService(context.Background(), &assemblyv1.GetServiceRequest{Service: "none"})
	require.Equal(t, codes.NotFound, status.Code(err))
	h.push(1, ShopTrace(7)...)
	h.publish()
	list, err := h.server.ListServices(context.Background(), &assemblyv1.ListServicesRequest{})
	require.NoError(t, err)
	require.Len(t, list.GetServices(), 3)
	require.InEpsilon(t, 1.0/10, list.GetServices()[0].GetRed().GetRate(), 1e-9, "the data begins 10 s ago")

	svc, err := h.server.GetService(context.Background(), &assemblyv1.GetServiceRequest{Service: "front"})
	require.NoError(t, err)
	require.Equal(t, "GET /", svc.GetOperations()[0].GetName())
}

// The timer set before the root arrived fires after the slot has been freed or reused.
func TestStaleTimerIsIgnored(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	for n := range uint64(20) {
		h.push(2*n+1, ServiceSpans("a", NewSpan(n+1, 2, 1, "child", KindServer, 1, 2)))
		h.push(2*n+2, ServiceSpans("a", NewSpan(n+1, 1, 0, "root", KindServer, 0, 3)))
		h.wait(3 * time.Second)
		require.Zero(t, h.live.Len())
	}
	h.wait(time.Minute)
	require.Equal(t, uint64(20), h.checkLedger().GetTracesKept())
}
