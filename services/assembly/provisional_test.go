package assembly

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

func briefly(c *Config) { c.ProvisionalAfter = 10 * time.Second }

// waitIgnoringErrors is wait for use during a sampling outage.
func (b *bench) endure(d time.Duration) {
	for ; d > 0; d -= time.Second {
		b.clock.advance(time.Second)
		_ = b.flusher.settle(context.Background())
	}
}

func TestIdleTimeDoesNotCountAsOutage(t *testing.T) {
	b := newBench(t, briefly)
	defer b.close()
	b.push(1, shop(1)...)
	b.wait(time.Minute)
	b.voter.down = true
	b.push(2, shop(2)...)
	b.endure(5 * time.Second)
	require.Equal(t, uint64(4), b.balanced().GetPending())
	b.endure(10 * time.Second)
	require.Zero(t, b.balanced().GetPending())
}

func TestLateSpansFollowStoreDuringOutage(t *testing.T) {
	b := newBench(t, briefly)
	defer b.close()
	b.voter.policies = probabilistic(1, 0.001)
	failed := func(n uint64) { // kept by the error policy
		parts := shop(n)
		failing(parts[1].ScopeSpans[0].Spans[0], "deadlock")
		b.push(n, parts...)
	}
	failed(1)
	b.push(2, shop(2)...)
	b.wait(3 * time.Second)
	b.voter.down = true
	failed(3)
	b.push(4, from("cart", span(1, 9, 3, "late", internal, 20, 30)))
	b.push(5, from("cart", failing(span(2, 9, 3, "late", internal, 20, 30), "deadlock")))
	b.endure(35 * time.Second)
	b.push(6, from("cart", span(3, 9, 3, "late", internal, 20, 30)))
	b.endure(35 * time.Second)
	got, err := b.trace(3)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 5)
	require.True(t, got.GetSummary().GetProvisional())

	b.push(7, from("cart", span(3, 10, 3, "later", internal, 20, 30)))
	b.endure(29 * time.Second)
	b.voter.down = false
	b.wait(5 * time.Second)
	for n, spans := range map[uint64]int{1: 5, 3: 6} {
		got, err := b.trace(n)
		require.NoError(t, err)
		require.Len(t, spansOf(got), spans, "trace %d", n)
		require.False(t, got.GetSummary().GetProvisional())
		require.Equal(t, samplingv1.Verdict_VERDICT_KEEP, b.voter.decisions[traceOf(n)].GetVerdict())
	}
	_, err = b.trace(2)
	require.ErrorContains(t, err, "was dropped")
	require.Zero(t, b.balanced().GetPending())
}

func TestReconcileBatchesAcrossEpochChange(t *testing.T) {
	b := newBench(t, briefly)
	defer b.close()
	b.push(1, shop(1)...)
	b.wait(3 * time.Second)
	b.voter.policies = &samplingv1.PolicySet{Epoch: 2, Policies: b.voter.policies.GetPolicies()}
	b.push(2, shop(2)...)
	b.wait(3 * time.Second) // learns of epoch 2 without loading its policies
	b.voter.down = true
	for n := uint64(3); n < 9; n++ {
		b.push(n, shop(n)...)
	}
	b.endure(15 * time.Second)
	b.crash()
	b.voter.proposals, b.voter.down = nil, false
	b.push(9, shop(9)...)
	b.wait(5 * time.Second)
	for n := uint64(3); n < 10; n++ {
		require.Contains(t, b.voter.decisions, traceOf(n))
	}
	require.Len(t, b.voter.proposals, 2, "one reconciliation and one new trace")
	require.Zero(t, b.balanced().GetPending())
}

func TestReconcileWithoutTraffic(t *testing.T) {
	b := newBench(t, briefly)
	defer b.close()
	b.push(1, shop(1)...)
	b.wait(3 * time.Second)
	b.voter.down = true
	b.push(2, shop(2)...)
	b.endure(15 * time.Second)
	require.NotContains(t, b.voter.decisions, traceOf(2))
	b.voter.down = false
	b.endure(5 * time.Second)
	require.Contains(t, b.voter.decisions, traceOf(2))
}

func TestReconcileAdoptsWinningThreshold(t *testing.T) {
	b := newBench(t, briefly)
	defer func() { b.close() }()
	b.voter.policies = probabilistic(1, 0.25)
	b.push(1, shop(1)...)
	b.wait(3 * time.Second)
	b.voter.down = true
	kept := shop(7)
	for _, r := range kept {
		for _, s := range r.GetScopeSpans()[0].GetSpans() {
			s.TraceState = "ot=rv:f0000000000000"
		}
	}
	b.push(2, kept...)
	b.endure(15 * time.Second)
	b.push(3, from("cart", span(7, 9, 3, "late", internal, 20, 30)))
	b.endure(35 * time.Second)
	got, err := b.trace(7)
	require.NoError(t, err)
	require.Equal(t, 4.0, got.GetSummary().GetAdjustedCount())

	b.voter.decisions[traceOf(7)] = &samplingv1.Decision{Verdict: samplingv1.Verdict_VERDICT_KEEP, Policy: "errors", Threshold: "0", AdjustedCount: 1}
	b.voter.down = false
	b.endure(5 * time.Second)
	b.crash()
	got, err = b.trace(7)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 5)
	require.Equal(t, "errors", got.GetSummary().GetPolicy())
	require.Equal(t, 1.0, got.GetSummary().GetAdjustedCount())
	require.False(t, got.GetSummary().GetProvisional())
	for _, state := range statesOf(got) {
		require.Contains(t, state, "th:0")
	}
	found, err := b.store.Search(Query{Limit: 10})
	require.NoError(t, err)
	require.Len(t, found.Rows, 1)
}
