package assembly

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/sampling/threshold"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/decision"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func probabilistic(epoch uint64, ratio float64) *samplingv1.PolicySet {
	return &samplingv1.PolicySet{Epoch: epoch, Policies: []*samplingv1.Policy{
		{Name: "errors", Rule: &samplingv1.Policy_Status{Status: &samplingv1.StatusRule{Codes: []samplingv1.StatusCode{samplingv1.StatusCode_STATUS_CODE_ERROR}}}},
		{Name: "some", Rule: &samplingv1.Policy_Probabilistic{Probabilistic: &samplingv1.ProbabilisticRule{Ratio: ratio}}},
	}}
}

func TestLateErrorUpgradesDropIfEnabled(t *testing.T) {
	for _, upgrades := range []bool{false, true} {
		h := newHarness(t)
		h.sampler.policies = probabilistic(1, 0.001)
		h.sampler.policies.UpgradeLateErrors = upgrades
		h.push(1, ShopTrace(7)...)
		h.wait(3 * time.Second)
		require.Equal(t, uint64(4), droppedFor(h.checkLedger(), checkpoint.ReasonSampledOut))
		h.push(2, ServiceSpans("cart", WithError(NewSpan(7, 9, 3, "late", KindInternal, 20, 30), "deadlock")))
		h.wait(31 * time.Second)
		got, err := h.trace(7)
		if !upgrades {
			require.ErrorContains(t, err, "was dropped")
			require.Equal(t, uint64(1), droppedFor(h.checkLedger(), checkpoint.ReasonLateSampledOut))
			h.close()
			continue
		}
		require.NoError(t, err)
		require.Equal(t, "errors", got.GetSummary().GetPolicy())
		require.Equal(t, assemblyv1.TraceState_TRACE_STATE_INCOMPLETE, got.GetSummary().GetState())
		require.Equal(t, []string{"ot=th:0"}, traceStates(got))
		h.checkLedger()
		h.close()
	}
}

func TestDecisionRecordsCompleteness(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	root, child := NewSpan(1, 1, 0, "root", KindServer, 0, 9), NewSpan(1, 2, 1, "child", KindInternal, 1, 2)
	orphan, cycle := NewSpan(1, 3, 9, "orphan", KindInternal, 1, 2), NewSpan(1, 4, 4, "circle", KindInternal, 1, 2)
	for i, c := range []struct {
		spans []*tracev1.Span
		want  string
	}{
		{[]*tracev1.Span{root, child}, "; the trace was complete"},
		{[]*tracev1.Span{cycle}, "; the root span was missing"},
		{[]*tracev1.Span{root, orphan}, "; some parent spans were missing"},
		{[]*tracev1.Span{orphan}, "; the root and some parent spans were missing"},
	} {
		trace := TraceID(uint64(i + 1))
		for _, s := range c.spans {
			s.TraceId = trace[:]
		}
		h.push(uint64(i+1), unwanted(ServiceSpans("a", c.spans...))...)
		h.wait(31 * time.Second)
		_, err := h.trace(uint64(i + 1))
		require.ErrorContains(t, err, "was dropped")
		require.ErrorContains(t, err, c.want)
	}
}

func TestExpiredDecisionFallsBackToStore(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	h.sampler.policies = probabilistic(1, 0.24) // threshold c28f cannot be recovered from its adjusted count
	kept := ShopTrace(7)

	for _, r := range kept {
		r.ScopeSpans[0].Spans[0].TraceState = "ot=rv:f0000000000000"
	}
	h.push(1, kept...)
	h.wait(3 * time.Second)
	delete(h.sampler.decisions, TraceID(7))
	h.sampler.expired[TraceID(7)], h.sampler.expired[TraceID(8)], h.sampler.expired[TraceID(9)] = true, true, true
	h.push(2, ServiceSpans("cart", NewSpan(7, 9, 3, "late", KindInternal, 20, 30)))
	h.push(3, ServiceSpans("cart", NewSpan(8, 9, 3, "late", KindInternal, 20, 30)))
	h.push(4, ServiceSpans("cart", WithError(NewSpan(9, 9, 3, "late", KindInternal, 20, 30), "deadlock")))
	h.wait(31 * time.Second)
	got, err := h.trace(7)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 5)
	require.InDelta(t, 1/0.24, got.GetSummary().GetAdjustedCount(), 1e-3)

	for _, state := range traceStates(got) {
		require.Equal(t, "c28f", threshold.ParseState([]byte(state)).Threshold.String())
	}

	_, err = h.trace(8)
	require.Error(t, err)
	_, err = h.trace(9)
	require.NoError(t, err)
	require.Empty(t, h.sampler.decisions, "an expired decision is not recreated")
}

func TestProvisionalDecisionsAreReconciled(t *testing.T) {
	h := newHarness(t, func(c *Config) { c.tuning.provisionalAfter = 10 * time.Second })
	defer func() { h.close() }()

	h.sampler.policies = probabilistic(3, 0.001)
	h.push(1, ShopTrace(1)...)
	h.wait(3 * time.Second)
	h.sampler.down = true
	failed := ShopTrace(7)
	WithError(failed[1].ScopeSpans[0].Spans[0], "deadlock")
	h.push(2, failed...)
	h.push(3, ShopTrace(8)...)

	for range 5 {
		h.clock.advance(time.Second)
		_ = h.flusher.Flush(context.Background())
	}
	require.Equal(t, uint64(8), h.checkLedger().GetPending(), "traces wait during a short outage")

	for range 10 {
		h.clock.advance(time.Second)
		_ = h.flusher.Flush(context.Background())
	}

	got, err := h.trace(7)
	require.NoError(t, err)
	require.True(t, got.GetSummary().GetProvisional())
	require.Equal(t, uint64(8), droppedFor(h.checkLedger(), checkpoint.ReasonSampledOut))

	h.crash() // provisional decisions are durable
	h.sampler.down = false
	h.sampler.decisions[TraceID(7)] = &samplingv1.Decision{Verdict: samplingv1.Verdict_VERDICT_DROP, Policy: "some"}
	h.wait(5 * time.Second)
	require.Equal(t, samplingv1.Verdict_VERDICT_KEEP, h.sampler.decisions[TraceID(7)].GetVerdict(), "a keep wins")
	require.Equal(t, samplingv1.Verdict_VERDICT_DROP, h.sampler.decisions[TraceID(8)].GetVerdict())
	got, err = h.trace(7)
	require.NoError(t, err)
	require.False(t, got.GetSummary().GetProvisional())

	left, err := h.store.Provisional(10)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestTrafficIsReportedOnce(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	h.sampler.policies = &samplingv1.PolicySet{
		Epoch: 1, Budgets: []*samplingv1.Budget{{Name: "all", Target: &samplingv1.Budget_SpansPerSecond{SpansPerSecond: 1e6}}},
		Policies: []*samplingv1.Policy{{Name: "shared", Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}, Share: &samplingv1.Policy_Budget{Budget: "all"}}},
		Shadow:   probabilistic(1, 0.001),
	}
	h.push(1, ShopTrace(7)...)
	h.push(2, ShopTrace(8)...)
	h.clock.advance(2 * time.Second)
	h.sampler.down = true
	for range 3 {
		h.clock.advance(time.Second)
		h.flushOnce(context.Background())
	}

	h.sampler.down = false
	for range 10 {
		h.clock.advance(time.Second)
		h.flushOnce(context.Background())
	}
	require.Len(t, h.sampler.reports, 2)
	r := h.sampler.reports[0]
	if len(r.GetKeys()) == 0 {
		r = h.sampler.reports[1]
	}
	require.Equal(t, 2.0, r.GetKeys()[0].GetTraces())
	require.Equal(t, 8.0, r.GetKeys()[0].GetSpans())
	require.Equal(t, "front", r.GetRoots()[0].GetService())
	require.Equal(t, uint64(2), r.GetRoots()[0].GetTraces())
	require.Equal(t, samplingv1.Verdict_VERDICT_KEEP, r.GetShadow()[0].GetVerdict())
	require.Equal(t, samplingv1.Verdict_VERDICT_DROP, r.GetShadow()[0].GetShadowVerdict())
}

func TestShadowSetUsesBudgetShare(t *testing.T) {
	kept := map[float64]uint64{}
	for _, part := range []float64{1, 0.25} {
		h := newHarness(t)
		h.sampler.budgetShare = part
		h.sampler.policies.Shadow = &samplingv1.PolicySet{
			Budgets:  []*samplingv1.Budget{{Name: "few", Target: &samplingv1.Budget_TracesPerSecond{TracesPerSecond: 20}}},
			Policies: []*samplingv1.Policy{{Name: "few", Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}, Share: &samplingv1.Policy_Budget{Budget: "few"}}},
		}
		turn := func() {
			for range 10 {
				h.clock.advance(time.Second)
				h.flushOnce(context.Background())
			}
		}
		turn() // the first report returns the share

		for n := range uint64(1000) {
			h.push(n+1, ServiceSpans("front", NewSpan(n+1, 1, 0, "GET /", KindServer, 0, 100)))
		}
		turn()

		for _, r := range h.sampler.reports {
			for _, c := range r.GetShadow() {
				if c.GetShadowVerdict() == samplingv1.Verdict_VERDICT_KEEP {
					kept[part] += c.GetTraces()
				}
			}
		}
		h.close()
	}
	require.NotZero(t, kept[0.25])
	require.InDelta(t, kept[1], 4*kept[0.25], 4)
}

func TestIdleReplicaLearnsNewEpoch(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ShopTrace(1)...)
	h.wait(3 * time.Second)
	h.sampler.policies = &samplingv1.PolicySet{Epoch: 2}
	for range 2 * int(decision.ReportInterval/time.Second) {
		h.clock.advance(time.Second)
		h.flushOnce(t.Context())
	}
	h.push(2, ShopTrace(2)...)
	h.wait(3 * time.Second)
	_, err := h.trace(2)
	require.ErrorContains(t, err, "was dropped")
}

// opentelemetry-collector-contrib#43876, #36291: parts of an error trace were dropped on other
// replicas while it was still open.
func TestEarlyKeepAppliesToOtherReplicas(t *testing.T) {
	first, second := newHarness(t), newHarness(t)
	defer first.close()
	defer second.close()

	first.sampler.policies = probabilistic(1, 0.001)
	second.sampler = first.sampler
	second.crash() // restart with the shared sampler
	first.push(1, ShopTrace(1)...)
	first.wait(3 * time.Second) // loads the policies

	parts := ShopTrace(7)
	WithError(parts[1].GetScopeSpans()[0].GetSpans()[0], "deadlock")
	first.push(2, parts[1])
	first.wait(time.Second)
	d := first.sampler.decisions[TraceID(7)]
	require.Equal(t, []any{samplingv1.Verdict_VERDICT_KEEP, "errors", "0"}, []any{d.GetVerdict(), d.GetPolicy(), d.GetThreshold()})
	require.Zero(t, first.checkLedger().GetKept(), "the trace is still open")

	second.push(1, parts[0]) // with the root, without the error
	second.wait(3 * time.Second)
	require.Equal(t, uint64(2), second.checkLedger().GetKept())
	first.push(3, parts[1]) // a retry
	first.wait(31 * time.Second)
	require.Equal(t, uint64(2), first.checkLedger().GetKept())
	got, err := first.trace(7)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 2)
	require.Equal(t, "ot=th:0", got.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()[0].GetTraceState())
	require.Empty(t, first.listFaults())
}

func TestNoEarlyKeepWithDropPolicy(t *testing.T) {
	h := newHarness(t) // the default policies include a drop rule
	defer h.close()
	h.push(1, ShopTrace(1)...)
	h.wait(3 * time.Second)

	parts := unwanted(ShopTrace(7)...)
	WithError(parts[1].GetScopeSpans()[0].GetSpans()[0], "deadlock")
	h.push(2, parts[1])
	h.wait(time.Second)
	h.push(3, parts[0])
	h.wait(31 * time.Second)
	require.Equal(t, samplingv1.Verdict_VERDICT_DROP, h.sampler.decisions[TraceID(7)].GetVerdict())
	require.Equal(t, uint64(4), droppedFor(h.checkLedger(), checkpoint.ReasonSampledOut))
}
