package derive

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/spanseries"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func compute(stored []*anomalyv1.IncrementSeries, earlier map[Key]int64) Series {
	sums := Sums{}
	for _, s := range stored {
		sums.Windows(s.GetName(), func(name string) string { return s.GetLabels()[name] }).Add(s)
	}
	return sums.Compute(earlier)
}

func TestComputeValuesAndWeights(t *testing.T) {
	// stored returns count durations of just under 2^exponent seconds.
	stored := func(name string, count float64, exponent int32, flag string) *anomalyv1.IncrementSeries {
		return &anomalyv1.IncrementSeries{
			Name: name, Labels: map[string]string{spanseries.Service: "pay", spanseries.Client: "pay", spanseries.Server: "db", flag: spanseries.True},
			Increments: []*anomalyv1.Increment{{
				Time: 5000, Count: count, Distribution: &anomalyv1.Distribution{BucketIndexes: []int32{exponent << spanseries.Schema}, BucketCounts: []float64{count}},
			}},
		}
	}
	got := compute([]*anomalyv1.IncrementSeries{
		stored(spanseries.InstanceRequests, 20, 0, spanseries.Failed), stored(spanseries.InstanceRequests, 80, 6, spanseries.LongRunning),
		stored(spanseries.RequestVariance, 100, 0, ""), // 50 spans with an adjusted count of 2
		stored(spanseries.SelfTime, 10, -1, spanseries.OwnError), stored(spanseries.SelfTime, 90, -1, spanseries.Root),
		stored(spanseries.EdgeClient, 270, -2, ""), stored(spanseries.EdgeClient, 30, -2, spanseries.Failed),
		stored(spanseries.SelfTime, 900, 6, spanseries.Excluded),
		stored(spanseries.EdgeTransit, 200, -3, ""), stored(spanseries.EdgeConnect, 7, -4, ""),
	}, nil)
	p90 := math.Exp2(-0.1 / (1 << spanseries.Schema))
	want := map[string][]float64{
		ServiceRate: {20, 50}, ServiceErrors: {0.2, 50}, ServiceLatency: {p90, 10},
		ServiceSelfTime: {p90 / 2, 50}, ServiceOwnError: {0.1, 50}, ServiceRoot: {0.9, 50},
		EdgeRate: {60, 300}, EdgeErrors: {0.1, 300}, EdgeLatency: {p90 / 4, 300},
		EdgeTransit: {p90 / 8, 200}, EdgeConnect: {p90 / 16, 7}, EdgeFanout: {3, 50},
	}
	require.Len(t, got, len(want))

	for key, points := range got {
		require.InDeltaSlice(t, want[key.Name], []float64{points[0].Value, points[0].Weight}, 1e-9, key.Name)
	}
}
