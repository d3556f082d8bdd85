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
)

func probabilistic(epoch uint64, ratio float64) *samplingv1.PolicySet {
	return &samplingv1.PolicySet{Epoch: epoch, Policies: []*samplingv1.Policy{
		{Name: "errors", Rule: &samplingv1.Policy_Status{Status: &samplingv1.StatusRule{Codes: []samplingv1.StatusCode{samplingv1.StatusCode_STATUS_CODE_ERROR}}}},
		{Name: "some", Rule: &samplingv1.Policy_Probabilistic{Probabilistic: &samplingv1.ProbabilisticRule{Ratio: ratio}}},
	}}
}

func TestLateErrorUpgradesDropIfEnabled(t *testing.T) {
	for _, upgrades := range []bool{false, true} {
		b := newBench(t)
		b.voter.policies = probabilistic(1, 0.001)
		b.voter.policies.UpgradeLateErrors = upgrades
		b.push(1, shop(7)...)
		b.wait(3 * time.Second)
		require.Equal(t, uint64(4), droppedFor(b.balanced(), reasonSampledOut))
		b.push(2, from("cart", failing(span(7, 9, 3, "late", internal, 20, 30), "deadlock")))
		b.wait(31 * time.Second)
		got, err := b.trace(7)
		if !upgrades {
			require.ErrorContains(t, err, "was dropped")
			require.Equal(t, uint64(1), droppedFor(b.balanced(), reasonLateSampledOut))
			b.close()
			continue
		}
		require.NoError(t, err)
		require.Equal(t, "errors", got.GetSummary().GetPolicy())
		require.Equal(t, assemblyv1.TraceState_TRACE_STATE_INCOMPLETE, got.GetSummary().GetState())
		require.Equal(t, []string{"ot=th:0"}, statesOf(got))
		b.balanced()
		b.close()
	}
}

func TestDecisionRecordsCompleteness(t *testing.T) {
	b := newBench(t)
	defer b.close()
	root, child := span(1, 1, 0, "root", serving, 0, 9), span(1, 2, 1, "child", internal, 1, 2)
	orphan, circle := span(1, 3, 9, "orphan", internal, 1, 2), span(1, 4, 4, "circle", internal, 1, 2)
	for i, c := range []struct {
		spans []*tracev1.Span
		want  string
	}{
		{[]*tracev1.Span{root, child}, "; the trace was complete"},
		{[]*tracev1.Span{circle}, "; the root span was missing"},
		{[]*tracev1.Span{root, orphan}, "; some parent spans were missing"},
		{[]*tracev1.Span{orphan}, "; the root and some parent spans were missing"},
	} {
		trace := traceOf(uint64(i + 1))
		for _, s := range c.spans {
			s.TraceId = trace[:]
		}
		b.push(uint64(i+1), unwanted(from("a", c.spans...))...)
		b.wait(31 * time.Second)
		_, err := b.trace(uint64(i + 1))
		require.ErrorContains(t, err, "was dropped")
		require.ErrorContains(t, err, c.want)
	}
}

func TestExpiredDecisionFallsBackToStore(t *testing.T) {
	b := newBench(t)
	defer b.close()
	b.voter.policies = probabilistic(1, 0.24) // threshold c28f cannot be recovered from its adjusted count
	kept := shop(7)
	for _, r := range kept {
		r.ScopeSpans[0].Spans[0].TraceState = "ot=rv:f0000000000000"
	}
	b.push(1, kept...)
	b.wait(3 * time.Second)
	delete(b.voter.decisions, traceOf(7))
	b.voter.forgotten[traceOf(7)], b.voter.forgotten[traceOf(8)], b.voter.forgotten[traceOf(9)] = true, true, true
	b.push(2, from("cart", span(7, 9, 3, "late", internal, 20, 30)))
	b.push(3, from("cart", span(8, 9, 3, "late", internal, 20, 30)))
	b.push(4, from("cart", failing(span(9, 9, 3, "late", internal, 20, 30), "deadlock")))
	b.wait(31 * time.Second)
	got, err := b.trace(7)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 5)
	require.InDelta(t, 1/0.24, got.GetSummary().GetAdjustedCount(), 1e-3)
	for _, state := range statesOf(got) {
		require.Equal(t, "c28f", threshold.ReadState([]byte(state)).Threshold.String())
	}
	_, err = b.trace(8)
	require.Error(t, err)
	_, err = b.trace(9)
	require.NoError(t, err)
	require.Empty(t, b.voter.decisions, "an expired decision is not recreated")
}

func TestProvisionalDecisionsAreReconciled(t *testing.T) {
	b := newBench(t, func(c *Config) { c.ProvisionalAfter = 10 * time.Second })
	defer func() { b.close() }()
	b.voter.policies = probabilistic(3, 0.001)
	b.push(1, shop(1)...)
	b.wait(3 * time.Second)
	b.voter.down = true
	failed := shop(7)
	failing(failed[1].ScopeSpans[0].Spans[0], "deadlock")
	b.push(2, failed...)
	b.push(3, shop(8)...)
	for range 5 {
		b.clock.advance(time.Second)
		_ = b.flusher.settle(context.Background())
	}
	require.Equal(t, uint64(8), b.balanced().GetPending(), "traces wait during a short outage")
	for range 10 {
		b.clock.advance(time.Second)
		_ = b.flusher.settle(context.Background())
	}
	got, err := b.trace(7)
	require.NoError(t, err)
	require.True(t, got.GetSummary().GetProvisional())
	require.Equal(t, uint64(8), droppedFor(b.balanced(), reasonSampledOut))

	b.crash() // provisional decisions are durable
	b.voter.down = false
	b.voter.decisions[traceOf(7)] = &samplingv1.Decision{Verdict: samplingv1.Verdict_VERDICT_DROP, Policy: "some"}
	b.wait(5 * time.Second)
	require.Equal(t, samplingv1.Verdict_VERDICT_KEEP, b.voter.decisions[traceOf(7)].GetVerdict(), "a keep wins")
	require.Equal(t, samplingv1.Verdict_VERDICT_DROP, b.voter.decisions[traceOf(8)].GetVerdict())
	got, err = b.trace(7)
	require.NoError(t, err)
	require.False(t, got.GetSummary().GetProvisional())
	left, err := b.store.Provisional(10)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestTrafficIsReportedOnce(t *testing.T) {
	b := newBench(t)
	defer b.close()
	b.voter.policies = &samplingv1.PolicySet{
		Epoch: 1, Budgets: []*samplingv1.Budget{{Name: "all", Target: &samplingv1.Budget_SpansPerSecond{SpansPerSecond: 1e6}}},
		Policies: []*samplingv1.Policy{{Name: "shared", Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}, Share: &samplingv1.Policy_Budget{Budget: "all"}}},
		Trial:    probabilistic(1, 0.001),
	}
	b.push(1, shop(7)...)
	b.push(2, shop(8)...)
	b.clock.advance(2 * time.Second)
	b.voter.down = true
	for range 3 {
		b.clock.advance(time.Second)
		b.settleOnce(context.Background())
	}
	b.voter.down = false
	for range 10 {
		b.clock.advance(time.Second)
		b.settleOnce(context.Background())
	}
	require.Len(t, b.voter.reports, 2)
	r := b.voter.reports[0]
	if len(r.GetKeys()) == 0 {
		r = b.voter.reports[1]
	}
	require.Equal(t, 2.0, r.GetKeys()[0].GetTraces())
	require.Equal(t, 8.0, r.GetKeys()[0].GetSpans())
	require.Equal(t, "front", r.GetRoots()[0].GetService())
	require.Equal(t, uint64(2), r.GetRoots()[0].GetTraces())
	require.Equal(t, samplingv1.Verdict_VERDICT_KEEP, r.GetTrial()[0].GetVerdict())
	require.Equal(t, samplingv1.Verdict_VERDICT_DROP, r.GetTrial()[0].GetTrialVerdict())
}

func TestShadowSetUsesBudgetShare(t *testing.T) {
	kept := map[float64]uint64{}
	for _, part := range []float64{1, 0.25} {
		b := newBench(t)
		b.voter.part = part
		b.voter.policies.Trial = &samplingv1.PolicySet{
			Budgets:  []*samplingv1.Budget{{Name: "few", Target: &samplingv1.Budget_TracesPerSecond{TracesPerSecond: 20}}},
			Policies: []*samplingv1.Policy{{Name: "few", Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}, Share: &samplingv1.Policy_Budget{Budget: "few"}}},
		}
		turn := func() {
			for range 10 {
				b.clock.advance(time.Second)
				b.settleOnce(context.Background())
			}
		}
		turn() // the first report returns the share
		for n := range uint64(1000) {
			b.push(n+1, from("front", span(n+1, 1, 0, "GET /", serving, 0, 100)))
		}
		turn()
		for _, r := range b.voter.reports {
			for _, c := range r.GetTrial() {
				if c.GetTrialVerdict() == samplingv1.Verdict_VERDICT_KEEP {
					kept[part] += c.GetTraces()
				}
			}
		}
		b.close()
	}
	require.NotZero(t, kept[0.25])
	require.InDelta(t, kept[1], 4*kept[0.25], 4)
}

func TestIdleReplicaLearnsNewEpoch(t *testing.T) {
	b := newBench(t)
	defer b.close()
	b.push(1, shop(1)...)
	b.wait(3 * time.Second)
	b.voter.policies = &samplingv1.PolicySet{Epoch: 2}
	for range 2 * int(reportEvery/time.Second) {
		b.clock.advance(time.Second)
		b.settleOnce(t.Context())
	}
	b.push(2, shop(2)...)
	b.wait(3 * time.Second)
	_, err := b.trace(2)
	require.ErrorContains(t, err, "was dropped")
}
