package router

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/delivery/handoff"
)

func TestBacklogCoversUnreadAndUnacknowledgedBatches(t *testing.T) {
	l := &ledger{done: 10}
	require.Nil(t, l.backlog(10))
	require.NotNil(t, l.backlog(30))

	l.begin(handoff.Batch{Position: 2, TotalItems: 20, ReceiveTime: time.Unix(2, 0)})
	require.Nil(t, l.backlog(30).GetLastReceiveTime())

	l.begin(handoff.Batch{Position: 3, TotalItems: 30, ReceiveTime: time.Unix(3, 0)})
	require.EqualValues(t, 2, l.backlog(30).GetReceiveTime().GetSeconds())
	require.EqualValues(t, 3, l.backlog(30).GetLastReceiveTime().GetSeconds())
}
