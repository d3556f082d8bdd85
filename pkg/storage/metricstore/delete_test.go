package metricstore

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func deletion() *anomalyv1.AddIncrementsRequest {
	return &anomalyv1.AddIncrementsRequest{Source: "deletion", Sequence: 1, DeleteSeries: true}
}

// writeAllKinds stores a series in the TSDB and in each table.
func (h *harness) writeAllKinds() {
	h.write(newBatch().gauge("depth", time.Minute, 1, nil).sum("jobs", delta, 0, time.Minute, 2))
	h.add(spans("cart", time.Minute, 3))
}

func TestDeleteSeriesRemovesOneTenant(t *testing.T) {
	h := newHarness(t, 100)

	// One name is a prefix of the other.
	deleted, kept := tenant.NewContext(h.ctx, "shop"), tenant.NewContext(h.ctx, "shop2")

	h.ctx = kept
	h.writeAllKinds()
	names, active := h.names(), h.NumSeries()

	h.ctx = deleted
	h.writeAllKinds()
	ledger := h.ledger()

	require.NoError(t, h.AddIncrements(deleted, deletion()))
	require.Equal(t, active, h.NumSeries())

	check := func() {
		h.ctx = kept
		require.Equal(t, names, h.names())

		h.ctx = deleted
		require.Empty(t, h.names())
		require.Empty(t, h.Descriptors(deleted))
		require.Equal(t, ledger, h.ledger())
	}

	check()
	h.restart()
	check()
	h.restart()

	// A replica may apply the deletion again after later writes.
	h.writeAllKinds()
	require.NoError(t, h.AddIncrements(deleted, deletion()))
	h.expect("depth", time.Minute, 1)
	h.expect("histogram_count(span_seconds)", time.Minute, 3)
}

func TestDeleteSeriesWaitsForQueries(t *testing.T) {
	h := newHarness(t, 100)
	h.writeAllKinds()

	q, err := h.Stored(h.ctx).Querier(0, baseTime.Add(day).UnixMilli())
	require.NoError(t, err)

	canceled, cancel := context.WithCancel(h.ctx)
	cancel()
	require.ErrorIs(t, h.AddIncrements(canceled, deletion()), context.Canceled)
	h.expect("depth", time.Minute, 1)

	require.NoError(t, q.Close())
	require.NoError(t, h.AddIncrements(h.ctx, deletion()))
	require.Empty(t, h.names())
}
