package metricstore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func TestRelabelMovesHistoryOnce(t *testing.T) {
	h := newHarness(t, 100)
	for id, count := range map[string]float64{"a": 1, "b": 10, "c": 100} {
		for _, at := range []time.Duration{-2 * day, time.Minute, 2 * time.Minute} {
			h.add(&anomalyv1.IncrementSeries{
				Name: "lines_total", Labels: map[string]string{"id": id},
				Increments: []*anomalyv1.Increment{{Time: baseTime.Add(at).UnixMilli(), Count: count}},
			})
		}
	}

	before := h.ledger()
	for range 2 {
		require.NoError(t, h.AddIncrements(h.ctx, &anomalyv1.AddIncrementsRequest{Source: "logs", Sequence: 1, Relabels: []*anomalyv1.Relabel{
			{Name: "lines_total", Label: "id", From: "b", To: "c"}, {Name: "lines_total", Label: "id", From: "a", To: "b"},
		}}))

		totals := map[string]float64{}
		for _, s := range h.read("lines_total", -3*day, day, 0) {
			totals[s.GetLabels()["id"]] = s.GetIncrements()[0].GetCount()
		}
		require.Equal(t, map[string]float64{"b": 3, "c": 330}, totals)
		h.expect("lines_total - lines_total offset 1m", 2*time.Minute, 1, 110)
		h.restart()
	}
	require.Equal(t, before, h.ledger())
}
