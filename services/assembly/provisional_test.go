package assembly

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/decision"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

func shortProvisionalAfter(c *Config) { c.tuning.provisionalAfter = 10 * time.Second }

// waitIgnoringErrors is wait for use during a sampling outage.
func (h *harness) waitIgnoringErrors(d time.Duration) {
	for ; d > 0; d -= time.Second {
		h.clock.advance(time.Second)
		_ = h.flusher.Flush(context.Background())
	}
}

func TestIdleTimeDoesNotCountAsOutage(t *testing.T) {
	h := newHarness(t, shortProvisionalAfter)
	defer h.close()
	h.push(1, ShopTrace(1)...)
	h.wait(time.Minute)
	h.sampler.down = true
	h.push(2, ShopTrace(2)...)
	h.waitIgnoringErrors(5 * time.Second)
	require.Equal(t, uint64(4), h.checkLedger().GetPending())
	h.waitIgnoringErrors(10 * time.Second)
	require.Zero(t, h.checkLedger().GetPending())
}

func TestLateSpansFollowStoreDuringOutage(t *testing.T) {
	h := newHarness(t, shortProvisionalAfter)
	defer h.close()

	h.sampler.policies = probabilistic(1, 0.001)
	failed := func(n uint64) { // kept by the error policy
		parts := ShopTrace(n)
		WithError(parts[1].ScopeSpans[0].Spans[0], "deadlock")
		h.push(n, parts...)
	}
	failed(1)
	h.push(2, ShopTrace(2)...)
	h.wait(3 * time.Second)
	h.sampler.down = true
	failed(3)
	h.push(4, ServiceSpans("cart", NewSpan(1, 9, 3, "late", KindInternal, 20, 30)))
	h.push(5, ServiceSpans("cart", WithError(NewSpan(2, 9, 3, "late", KindInternal, 20, 30), "deadlock")))
	h.waitIgnoringErrors(35 * time.Second)
	h.push(6, ServiceSpans("cart", NewSpan(3, 9, 3, "late", KindInternal, 20, 30)))
	h.waitIgnoringErrors(35 * time.Second)
	got, err := h.trace(3)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 5)
	require.True(t, got.GetSummary().GetProvisional())

	h.push(7, ServiceSpans("cart", NewSpan(3, 10, 3, "later", KindInternal, 20, 30)))
	h.waitIgnoringErrors(29 * time.Second)
	h.sampler.down = false
	h.wait(5 * time.Second)

	for n, spans := range map[uint64]int{1: 5, 3: 6} {
		got, err := h.trace(n)
		require.NoError(t, err)
		require.Len(t, spansOf(got), spans, "trace %d", n)
		require.False(t, got.GetSummary().GetProvisional())
		require.Equal(t, samplingv1.Verdict_VERDICT_KEEP, h.sampler.decisions[TraceID(n)].GetVerdict())
	}

	_, err = h.trace(2)
	require.ErrorContains(t, err, "was dropped")
	require.Zero(t, h.checkLedger().GetPending())
}

func TestReconcileBatchesAcrossEpochChange(t *testing.T) {
	h := newHarness(t, shortProvisionalAfter)
	defer h.close()
	h.push(1, ShopTrace(1)...)
	h.wait(3 * time.Second)
	h.sampler.policies = &samplingv1.PolicySet{Epoch: 2, Policies: h.sampler.policies.GetPolicies()}
	h.push(2, ShopTrace(2)...)
	h.wait(3 * time.Second) // learns of epoch 2 without loading its policies
	h.sampler.down = true
	for n := uint64(3); n < 9; n++ {
		h.push(n, ShopTrace(n)...)
	}
	h.waitIgnoringErrors(15 * time.Second)
	h.crash()
	h.sampler.proposals, h.sampler.down = nil, false
	h.push(9, ShopTrace(9)...)
	h.wait(5 * time.Second)

	for n := uint64(3); n < 10; n++ {
		require.Contains(t, h.sampler.decisions, TraceID(n))
	}
	require.Len(t, h.sampler.proposals, 2, "one reconciliation and one new trace")
	require.Zero(t, h.checkLedger().GetPending())
}

func TestReconcileWithoutTraffic(t *testing.T) {
	h := newHarness(t, shortProvisionalAfter)
	defer h.close()
	h.push(1, ShopTrace(1)...)
	h.wait(3 * time.Second)
	h.sampler.down = true
	h.push(2, ShopTrace(2)...)
	h.waitIgnoringErrors(15 * time.Second)
	require.NotContains(t, h.sampler.decisions, TraceID(2))
	h.sampler.down = false
	h.waitIgnoringErrors(5 * time.Second)
	require.Contains(t, h.sampler.decisions, TraceID(2))
}

func TestReconcileAfterRecoveryWithinRound(t *testing.T) {
	const traces = 600 // two decision batches in one round
	h := newHarness(t, shortProvisionalAfter)
	defer h.close()
	h.push(1, ShopTrace(1)...)
	h.wait(3 * time.Second)
	h.sampler.down = true
	for n := uint64(2); n <= traces; n++ {
		h.push(n, ShopTrace(n)...)
	}
	h.waitIgnoringErrors(5 * time.Second)
	h.clock.advance(h.cfg.tuning.provisionalAfter)

	// The first batch is decided provisionally, and the backoff expires before the second.
	h.sampler.down, h.sampler.failNext, h.clock.step = false, true, decision.MaxBackoff
	require.NoError(t, h.flusher.Flush(t.Context()))
	h.clock.step = 0
	h.wait(time.Second)
	decided := len(h.sampler.decisions)
	require.Equal(t, traces, decided)
}

func TestReconcileAdoptsWinningThreshold(t *testing.T) {
	h := newHarness(t, shortProvisionalAfter)
	defer func() { h.close() }()

	h.sampler.policies = probabilistic(1, 0.25)
	h.push(1, ShopTrace(1)...)
	h.wait(3 * time.Second)
	h.sampler.down = true
	kept := ShopTrace(7)

	for _, r := range kept {
		for _, s := range r.GetScopeSpans()[0].GetSpans() {
			s.TraceState = "ot=rv:f0000000000000"
		}
	}
	h.push(2, kept...)
	h.waitIgnoringErrors(15 * time.Second)
	h.push(3, ServiceSpans("cart", NewSpan(7, 9, 3, "late", KindInternal, 20, 30)))
	h.waitIgnoringErrors(35 * time.Second)
	got, err := h.trace(7)
	require.NoError(t, err)
	require.Equal(t, 4.0, got.GetSummary().GetAdjustedCount())

	h.sampler.decisions[TraceID(7)] = &samplingv1.Decision{Verdict: samplingv1.Verdict_VERDICT_KEEP, Policy: "errors", Threshold: "0", AdjustedCount: 1}
	h.sampler.down = false
	h.waitIgnoringErrors(5 * time.Second)
	h.crash()
	got, err = h.trace(7)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 5)
	require.Equal(t, "errors", got.GetSummary().GetPolicy())
	require.Equal(t, 1.0, got.GetSummary().GetAdjustedCount())
	require.False(t, got.GetSummary().GetProvisional())

	for _, state := range traceStates(got) {
		require.Contains(t, state, "th:0")
	}

	found, err := h.store.Search(context.Background(), tracestore.Query{Tenant: tenant.Default, Limit: 10})
	require.NoError(t, err)
	require.Len(t, found.Traces, 1)
}
