package assembly

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// newReplica starts a service with its own store and the same sampler.
func (h *harness) newReplica() *harness {
	other := *h
	other.disk, other.anomaly = vfs.NewCrashableMem(), new(fakeAnomaly)
	other.start()
	return &other
}

// fakeWAL is an ingestion WAL that outlives its consumer.
type fakeWAL struct {
	batches []handoff.Batch
	done    map[uint64]bool // by position
}

func (w *fakeWAL) write(t *testing.T, at time.Time, spans ...*tracev1.Span) {
	position := uint64(len(w.batches) + 1)
	w.batches = append(w.batches, handoff.Batch{
		Sender: "ingestion-1", Position: position, Items: len(spans), Signal: handoffv1.Signal_SIGNAL_TRACES, ReceiveTime: at,
		Payload: EncodeRequest(t, ServiceSpans("cart", spans...)), Done: func() { w.done[position] = true },
	})
}

// replay pushes all unacknowledged batches.
func (w *fakeWAL) replay(t *testing.T, to *harness) {
	for _, b := range w.batches {
		if !w.done[b.Position] {
			require.NoError(t, to.Push(t.Context(), b))
		}
	}
}

// One trace has no root and is still open when its replica fails. The other is already decided.
func TestFailoverPreservesMaxWait(t *testing.T) {
	const open, decided = 1, 2
	old := newHarness(t)
	begin, log := old.clock.read(), &fakeWAL{done: map[uint64]bool{}}
	log.write(t, begin, NewSpan(open, 2, 1, "get", KindServer, 0, 100), NewSpan(open, 3, 2, "look", KindInternal, 10, 20))
	log.write(t, begin, NewSpan(decided, 1, 0, "whole", KindServer, 0, 10))
	log.replay(t, old)
	old.wait(old.cfg.TraceMaxWait - 10*time.Second)
	require.Equal(t, map[uint64]bool{2: true}, log.done)
	require.Equal(t, uint64(1), old.checkLedger().GetTracesOpen())
	old.close() // permanent failure

	b := old.newReplica()
	defer b.close()
	log.replay(t, b)
	log.write(t, b.clock.read(), NewSpan(open, 4, 2, "late half", KindInternal, 30, 90))
	require.NoError(t, b.Push(t.Context(), log.batches[2]))
	b.wait(9 * time.Second)
	require.Equal(t, uint64(1), b.checkLedger().GetTracesOpen(), "a second before the deadline")
	require.Empty(t, b.sampler.decisions[TraceID(open)])
	b.wait(2 * time.Second)

	require.Equal(t, map[uint64]bool{1: true, 2: true, 3: true}, log.done, "a second after the deadline")

	got, err := b.trace(open)
	require.NoError(t, err)
	require.Equal(t, map[string]int{
		spanIdentity("cart", NewSpan(open, 2, 1, "", KindServer, 0, 0)): 1, spanIdentity("cart", NewSpan(open, 3, 2, "", KindInternal, 0, 0)): 1,
		spanIdentity("cart", NewSpan(open, 4, 2, "", KindInternal, 0, 0)): 1,
	}, spansOf(got))
	require.Equal(t, assemblyv1.TraceState_TRACE_STATE_INCOMPLETE, got.GetSummary().GetState(), "the root is missing")

	ledger := b.checkLedger()
	require.Equal(t, []uint64{3, 1, 0}, []uint64{ledger.GetKept(), ledger.GetTracesKept(), ledger.GetDuplicates()})

	proposed := 0
	for _, p := range b.sampler.proposals {
		proposed += len(p.GetOutcomeIndexes())
	}
	require.Equal(t, 2, proposed, "each trace is proposed once")
}
