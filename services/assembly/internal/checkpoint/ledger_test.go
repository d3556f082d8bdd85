package checkpoint

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

type singleSpan struct{}

func (singleSpan) Size() (groups, spans int) { return 1, 1 }
func (singleSpan) Group(int) (id.Trace, int) { return id.Trace{1}, 1 }

func TestReleaseEmptiesSenderQueue(t *testing.T) {
	l := NewLedger(tracestore.Recovered{})
	batches := []*Batch{{Position: 1}, {Position: 2}, {Position: 3}}
	for _, b := range batches {
		_, accepted, _ := l.Begin(&handoff.Batch{Sender: "a", Done: func() {}}, b, singleSpan{})
		require.True(t, accepted)
		l.End(b)
	}

	for _, b := range slices.Backward(batches) {
		done := l.Apply(new(tracestore.Commit), []Outcome{{Parts: []Part{{Batch: b, Spans: 1}}, Kept: 1}})
		require.Equal(t, []*Batch{b}, done)
		require.Len(t, l.Release(b), 1)
	}
	require.Empty(t, l.senders["a"].queue)
}
