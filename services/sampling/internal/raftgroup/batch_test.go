package raftgroup

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/services/sampling/internal/decide"
)

func TestBatchRespectsByteLimit(t *testing.T) {
	r := &Replica{queue: make(chan commitRequest, 10)}
	long := &decide.Proposals{Traces: make([]byte, decide.TraceBytes), OutcomeIndexes: []uint32{0}, Outcomes: make([]decide.Outcome, 3000)}

	for i := range long.Outcomes {
		long.Outcomes[i].Reason = strings.Repeat("x", 200)
	}

	for range 10 {
		r.queue <- commitRequest{proposals: long}
	}
	require.Len(t, r.nextBatch(<-r.queue), 2)
}
