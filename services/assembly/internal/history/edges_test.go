package history

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/spanseries"
)

func TestEdgeIsAsynchronousIfMostCallsAre(t *testing.T) {
	h := newHarness(t)

	call := func(n int, server, connection string) {
		for range n {
			h.observe(spanseries.EdgeClient, 0, time.Second, spanseries.Client, "api", spanseries.Server, server, spanseries.Connection, connection)
		}
	}

	call(1, "consumer", "messaging_system")
	call(1, "server", "")
	call(3, "mostly-consumer", "messaging_system")
	call(2, "mostly-consumer", "")
	call(2, "mostly-server", "messaging_system")
	call(3, "mostly-server", "")

	g, err := h.Graph(t.Context(), lastMinute, allStatistics)
	require.NoError(t, err)

	isAsynchronous := map[string]bool{}
	for _, e := range g.GetEdges() {
		isAsynchronous[e.GetServer()] = e.GetAsynchronous()
	}

	assert.Equal(t, map[string]bool{"consumer": true, "server": false, "mostly-consumer": true, "mostly-server": false}, isAsynchronous)
}
