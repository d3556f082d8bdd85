package assembly

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

func shortProvisionalAfter(c *Config) { c.ProvisionalAfter = 10 * time.Second }

// waitIgnoringErrors is wait for use during a sampling outage.
func (b *harness) waitIgnoringErrors(d time.Duration) {
	for ; d > 0; d -= time.Second {
		b.clock.advance(time.Second)
		_ = b.flusher.Flush(context.Background())
	}
}

func TestIdleTimeDoesNotCountAsOutage(t *testing.T) {
	b := newHarness(t, shortProvisionalAfter)
	defer b.close()
	b.push(1, ShopTrace(1)...)
	b.wait(time.Minute)
	b.sampler.down = true
	b.push(2, ShopTrace(2)...)
	b.waitIgnoringErrors(5 * time.Second)
	require.Equal(t, uint64(4), b.checkLedger().GetPending())
	b.waitIgnoringErrors(10 * time.Second)
	require.Zero(t, b.checkLedger().GetPending())
}

func TestLateSpansFollowStoreDuringOutage(t *testing.T) {
	b := newHarness(t, shortProvisionalAfter)
	defer b.close()
	b.sampler.policies = probabilistic(1, 0.001)
	failed := func(n uint64) { // kept by the error policy
		parts := ShopTrace(n)
		WithError(parts[1].ScopeSpans[0].Spans[0], "deadlock")
		b.push(n, parts...)
	}
	failed(1)
	b.push(2, ShopTrace(2)...)
	b.wait(3 * time.Second)
	b.sampler.down = true
	failed(3)
	b.push(4, ServiceSpans("cart", NewSpan(1, 9, 3, "late", KindInternal, 20, 30)))
	b.push(5, ServiceSpans("cart", WithError(NewSpan(2, 9, 3, "late", KindInternal, 20, 30), "deadlock")))
	b.waitIgnoringErrors(35 * time.Second)
	b.push(6, ServiceSpans("cart", NewSpan(3, 9, 3, "late", KindInternal, 20, 30)))
	b.waitIgnoringErrors(35 * time.Second)
	got, err := b.trace(3)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 5)
	require.True(t, got.GetSummary().GetProvisional())

	b.push(7, ServiceSpans("cart", NewSpan(3, 10, 3, "later", KindInternal, 20, 30)))
	b.waitIgnoringErrors(29 * time.Second)
	b.sampler.down = false
	b.wait(5 * time.Second)
	for n, spans := range map[uint64]int{1: 5, 3: 6} {
		got, err := b.trace(n)
		require.NoError(t, err)
		require.Len(t, spansOf(got), spans, "trace %d", n)
		require.False(t, got.GetSummary().GetProvisional())
		require.Equal(t, samplingv1.Verdict_VERDICT_KEEP, b.sampler.decisions[TraceID(n)].GetVerdict())
	}
	_, err = b.trace(2)
	require.ErrorContains(t, err, "was dropped")
	require.Zero(t, b.checkLedger().GetPending())
}

func TestReconcileBatchesAcrossEpochChange(t *testing.T) {
	b := newHarness(t, shortProvisionalAfter)
	defer b.close()
	b.push(1, ShopTrace(1)...)
	b.wait(3 * time.Second)
	b.sampler.policies = &samplingv1.PolicySet{Epoch: 2, Policies: b.sampler.policies.GetPolicies()}
	b.push(2, ShopTrace(2)...)
	b.wait(3 * time.Second) // learns of epoch 2 without loading its policies
	b.sampler.down = true
	for n := uint64(3); n < 9; n++ {
		b.push(n, ShopTrace(n)...)
	}
	b.waitIgnoringErrors(15 * time.Second)
	b.crash()
	b.sampler.proposals, b.sampler.down = nil, false
	b.push(9, ShopTrace(9)...)
	b.wait(5 * time.Second)
	for n := uint64(3); n < 10; n++ {
		require.Contains(t, b.sampler.decisions, TraceID(n))
	}
	require.Len(t, b.sampler.proposals, 2, "one reconciliation and one new trace")
	require.Zero(t, b.checkLedger().GetPending())
}

func TestReconcileWithoutTraffic(t *testing.T) {
	b := newHarness(t, shortProvisionalAfter)
	defer b.close()
	b.push(1, ShopTrace(1)...)
	b.wait(3 * time.Second)
	b.sampler.down = true
	b.push(2, ShopTrace(2)...)
	b.waitIgnoringErrors(15 * time.Second)
	require.NotContains(t, b.sampler.decisions, TraceID(2))
	b.sampler.down = false
	b.waitIgnoringErrors(5 * time.Second)
	require.Contains(t, b.sampler.decisions, TraceID(2))
}

func TestReconcileAdoptsWinningThreshold(t *testing.T) {
	b := newHarness(t, shortProvisionalAfter)
	defer func() { b.close() }()
	b.sampler.policies = probabilistic(1, 0.25)
	b.push(1, ShopTrace(1)...)
	b.wait(3 * time.Second)
	b.sampler.down = true
	kept := ShopTrace(7)
	for _, r := range kept {
		for _, s := range r.GetScopeSpans()[0].GetSpans() {
			s.TraceState = "ot=rv:f0000000000000"
		}
	}
	b.push(2, kept...)
	b.waitIgnoringErrors(15 * time.Second)
	b.push(3, ServiceSpans("cart", NewSpan(7, 9, 3, "late", KindInternal, 20, 30)))
	b.waitIgnoringErrors(35 * time.Second)
	got, err := b.trace(7)
	require.NoError(t, err)
	require.Equal(t, 4.0, got.GetSummary().GetAdjustedCount())

	b.sampler.decisions[TraceID(7)] = &samplingv1.Decision{Verdict: samplingv1.Verdict_VERDICT_KEEP, Policy: "errors", Threshold: "0", AdjustedCount: 1}
	b.sampler.down = false
	b.waitIgnoringErrors(5 * time.Second)
	b.crash()
	got, err = b.trace(7)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 5)
	require.Equal(t, "errors", got.GetSummary().GetPolicy())
	require.Equal(t, 1.0, got.GetSummary().GetAdjustedCount())
	require.False(t, got.GetSummary().GetProvisional())
	for _, state := range traceStates(got) {
		require.Contains(t, state, "th:0")
	}
	found, err := b.store.Search(tracestore.Query{Limit: 10})
	require.NoError(t, err)
	require.Len(t, found.Traces, 1)
}
