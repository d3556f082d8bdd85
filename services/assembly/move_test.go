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
)

// newReplica starts a service with its own store and the same sampler.
func (b *bench) elsewhere() *bench {
	other := *b
	other.disk, other.watch = vfs.NewCrashableMem(), new(watcher)
	other.start()
	return &other
}

// fakeWAL is an ingestion WAL that outlives its consumer.
type kept struct {
	batches []handoff.Batch
	done    map[uint64]bool // by position
}

func (k *kept) write(t *testing.T, at time.Time, spans ...*tracev1.Span) {
	position := uint64(len(k.batches) + 1)
	k.batches = append(k.batches, handoff.Batch{
		Sender: "ingestion-1", Position: position, Items: len(spans), Signal: handoffv1.Signal_SIGNAL_TRACES, ReceiveTime: at,
		Payload: payload(t, from("cart", spans...)), Done: func() { k.done[position] = true },
	})
}

// replay pushes all unacknowledged batches.
func (k *kept) handOver(t *testing.T, to *bench) {
	for _, b := range k.batches {
		if !k.done[b.Position] {
			require.NoError(t, to.Push(t.Context(), b))
		}
	}
}

// One trace has no root and is still open when its replica fails. The other is already decided.
func TestFailoverPreservesMaxWait(t *testing.T) {
	const open, decided = 1, 2
	old := newBench(t)
	begin, log := old.clock.read(), &kept{done: map[uint64]bool{}}
	log.write(t, begin, span(open, 2, 1, "get", serving, 0, 100), span(open, 3, 2, "look", internal, 10, 20))
	log.write(t, begin, span(decided, 1, 0, "whole", serving, 0, 10))
	log.handOver(t, old)
	old.wait(old.cfg.Deadline - 10*time.Second)
	require.Equal(t, map[uint64]bool{2: true}, log.done)
	require.Equal(t, uint64(1), old.balanced().GetTracesOpen())
	require.NoError(t, old.store.Close()) // permanent failure

	b := old.elsewhere()
	defer b.close()
	log.handOver(t, b)
	log.write(t, b.clock.read(), span(open, 4, 2, "late half", internal, 30, 90))
	require.NoError(t, b.Push(t.Context(), log.batches[2]))
	b.wait(9 * time.Second)
	require.Equal(t, uint64(1), b.balanced().GetTracesOpen(), "a second before the deadline")
	require.Empty(t, b.voter.decisions[traceOf(open)])
	b.wait(2 * time.Second)

	require.Equal(t, map[uint64]bool{1: true, 2: true, 3: true}, log.done, "a second after the deadline")
	got, err := b.trace(open)
	require.NoError(t, err)
	require.Equal(t, map[string]int{
		nameOf("cart", span(open, 2, 1, "", serving, 0, 0)): 1, nameOf("cart", span(open, 3, 2, "", internal, 0, 0)): 1,
		nameOf("cart", span(open, 4, 2, "", internal, 0, 0)): 1,
	}, spansOf(got))
	require.Equal(t, assemblyv1.TraceState_TRACE_STATE_INCOMPLETE, got.GetSummary().GetState(), "the root is missing")
	ledger := b.balanced()
	require.Equal(t, []uint64{3, 1, 0}, []uint64{ledger.GetKept(), ledger.GetTracesKept(), ledger.GetDuplicates()})
	asked := 0
	for _, p := range b.voter.proposals {
		asked += len(p.GetOutcomeIndexes())
	}
	require.Equal(t, 2, asked, "each trace is proposed once")
}
