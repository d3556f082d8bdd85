package assembly

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"pgregory.net/rapid"

	. "github.com/triflow/triflow/services/assembly/internal/spantest"

	"github.com/triflow/triflow/internal/testing/testenv"
)

func TestRepeatedBatchWaitsForCommit(t *testing.T) {
	h := newHarness(t)
	defer func() { h.close() }()

	h.faulty.down = true
	first := h.push(1, ShopTrace(7)...)
	h.clock.advance(3 * time.Second)
	require.ErrorIs(t, h.flusher.Flush(context.Background()), errDisk)
	again := h.push(1, ShopTrace(7)...)
	require.False(t, *first || *again, "acknowledged before the commit")
	require.Equal(t, uint64(4), h.checkLedger().GetReceived())

	h.faulty.down = false
	h.wait(time.Second)
	require.True(t, *first && *again)
	require.True(t, *h.push(1, ShopTrace(7)...), "a committed batch is acknowledged immediately")
	require.Equal(t, uint64(4), h.checkLedger().GetReceived())
}

func TestSpansArePendingUntilCommitted(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	counts := func() []uint64 {
		l := h.checkLedger()
		return []uint64{l.GetPending(), l.GetKept(), l.GetTracesOpen(), l.GetTracesKept()}
	}
	h.faulty.down = true
	h.push(1, ShopTrace(7)...)
	h.clock.advance(3 * time.Second)
	require.ErrorIs(t, h.flusher.Flush(t.Context()), errDisk)
	require.Equal(t, []uint64{4, 0, 1, 0}, counts())

	h.faulty.down = false
	h.wait(time.Second)
	require.Equal(t, []uint64{0, 4, 0, 1}, counts())
}

// Ingestion pipelines may transform a request differently on replay.
func TestReplayedBatchMayDiffer(t *testing.T) {
	open := func(trace uint64, spans int) *tracev1.ResourceSpans {
		var all []*tracev1.Span
		for n := range uint64(spans) {
			all = append(all, NewSpan(trace, n+2, 1, "no root yet", KindServer, 0, 10))
		}
		return ServiceSpans("cart", all...)
	}
	for name, c := range map[string]struct {
		again   []*tracev1.ResourceSpans
		pending uint64
	}{
		"unchanged":                            {append(ShopTrace(1), open(2, 1)), 1},
		"without the trace that was stored":    {[]*tracev1.ResourceSpans{open(2, 1)}, 1},
		"with another trace in its place":      {[]*tracev1.ResourceSpans{open(2, 1), open(3, 2)}, 3},
		"with fewer spans of the stored trace": {append(ShopTrace(1)[:1], open(2, 1)), 1},
		"with more spans of the stored trace":  {append(ShopTrace(1), open(1, 9), open(2, 1)), 1},
		"empty":                                {nil, 0},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			defer func() { h.close() }()
			h.push(1, append(ShopTrace(1), open(2, 1))...)
			h.wait(3 * time.Second)
			require.Equal(t, uint64(4), h.checkLedger().GetKept())
			h.crash()
			require.Equal(t, uint64(4), h.checkLedger().GetReceived())
			done := h.push(1, c.again...)
			l := h.checkLedger()
			require.Equal(t, []uint64{4 + c.pending, c.pending}, []uint64{l.GetReceived(), l.GetPending()})
			h.wait(time.Second)
			require.Equal(t, c.pending == 0, *done)
			h.wait(h.cfg.TraceMaxWait + 3*time.Second)
			l = h.checkLedger()
			require.True(t, *done)
			require.Equal(t, []uint64{4 + c.pending, 0}, []uint64{l.GetReceived(), l.GetPending()})
			h.crash()
			require.Equal(t, l.String(), h.checkLedger().String())
		})
	}
}

// Like TestLedgerIsExactAcrossCrashes, but replayed batches may change or become malformed.
func TestLedgerBalancesWhenReplaysDiffer(t *testing.T) {
	testenv.SkipIfShort(t)
	rapid.Check(t, func(t *rapid.T) {
		sim := newSimulation(t)
		sim.mutateReplays = true
		sim.run()
		sim.drain()
		sim.close()
	})
}
