package loop

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// deleteMetrics deletes the series of the tenant and resets its loop.
func (c *client) deleteMetrics() {
	require.NoError(c.t, c.store.AddIncrements(c.context(), &anomalyv1.AddIncrementsRequest{Source: "deletion", Sequence: 1, DeleteSeries: true}))
	require.NoError(c.t, c.Reset(c.name))
}

func TestResetResolvesTheFiringAlerts(t *testing.T) {
	c := newSystem(t)

	c.run(faultEnd, c.sendFault)
	require.True(t, c.onlyAlert().IsFiring())

	c.deleteMetrics()
	c.start()

	updates := c.read()
	require.NotEmpty(t, updates)
	require.Empty(t, updates[len(updates)-1].Alerts)
	c.acknowledge(updates)
}

func TestFaultAfterResetFires(t *testing.T) {
	c := newSystem(t)

	c.run(faultStart-2*time.Minute, c.sendFault)
	c.deleteMetrics()
	c.run(9*time.Minute, c.sendFault)

	c.requireFault()
}
