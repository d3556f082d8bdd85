package system

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
)

// balanced returns drained ledgers for n spans.
func balanced(n uint64) ledgers {
	return ledgers{
		ingestion: &ingestionv1.SignalLedger{Accepted: n, Done: n},
		assembly: &assemblyv1.GetLedgerResponse{
			Received: n, Kept: n / 4, Dropped: []*assemblyv1.DroppedCount{{Reason: "sampled_out", Spans: n - n/4}},
		},
	}
}

func TestLedgerMismatchIsReported(t *testing.T) {
	for name, change := range map[string]func(l ledgers){
		"accepted":  func(l ledgers) { l.ingestion.Accepted++ },
		"received":  func(l ledgers) { l.assembly.Received-- },
		"kept":      func(l ledgers) { l.assembly.Kept-- },
		"duplicate": func(l ledgers) { l.assembly.Duplicates++; l.assembly.Kept-- },
	} {
		l := balanced(512)
		require.NoError(t, l.check(512))
		change(l)
		require.ErrorContains(t, l.check(512), name)
	}
}

func TestLedgersDrained(t *testing.T) {
	require.True(t, balanced(8).drained())

	for _, change := range []func(l ledgers){
		func(l ledgers) { l.ingestion.Backlog = 1 }, func(l ledgers) { l.ingestion.Done-- }, func(l ledgers) { l.assembly.Pending = 1 },
	} {
		l := balanced(8)
		change(l)
		require.False(t, l.drained())
	}
}

func TestSystemSection(t *testing.T) {
	r := &Suite{Load: loadgen.Load{Shape: loadgen.ShopShape(512)}, runs: []*result{{
		title: "kept", connections: 1, ledgers: balanced(512), cpu: time.Second, sent: loadgen.Result{Spans: 512, Window: time.Second},
	}}}
	s := r.Section()
	require.Equal(t, "All services", s.Title)
	require.Contains(t, s.Text, "| | kept |\n|---|---:|\n")
	require.Contains(t, s.Text, "| spans/s per core used | 512 |\n")
}
