package increments

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/internal/incrementstest"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func decode(t *testing.T, e Entry) []*anomalyv1.IncrementSeries {
	var request anomalyv1.AddIncrementsRequest
	require.NoError(t, proto.Unmarshal(e.Data, &request))
	return incrementstest.Decode(request.GetSeries())
}

func TestRetractionsCancelExactly(t *testing.T) {
	var a Accumulator
	handle := func() *Series { return NewSeries("shop", "duration", "service", "cart", "failed", "") }
	a.Observe(handle(), 5000, 2e9, 1.5)

	for _, window := range []int64{5000, 10_000} {
		a.Observe(handle(), window, 100_000_001, 1.25)
		a.Observe(handle(), window, 100_000_001, -1.25)
	}

	entries, err := a.Flush(0)
	require.NoError(t, err)

	want := &anomalyv1.IncrementSeries{Name: "duration", Labels: map[string]string{"service": "cart"}, Increments: []*anomalyv1.Increment{{
		Time: 5000, Count: 1.5, Distribution: &anomalyv1.Distribution{Sum: 3, BucketIndexes: []int32{16}, BucketCounts: []float64{1.5}},
	}}}
	require.EqualExportedValues(t, []*anomalyv1.IncrementSeries{want}, decode(t, entries[0]))
}

func TestFlushSplitsByTenantAndSize(t *testing.T) {
	var a Accumulator
	a.Add(NewSeries("b", "total"), 5000, 1)

	for s, i := NewSeries("a", "total"), int64(70_000); i > 0; i-- {
		a.Add(s, i*5000, 1)
	}

	entries, err := a.Flush(10)
	require.NoError(t, err)

	last := make(map[string]int64)
	for i, e := range entries {
		require.Equal(t, uint64(11+i), e.Sequence)
		require.LessOrEqual(t, len(e.Data), maxEntryBytes)

		for _, increment := range decode(t, e)[0].GetIncrements() {
			last[e.Tenant] += 5000
			require.Equal(t, last[e.Tenant], increment.GetTime())
		}
	}
	require.Equal(t, map[string]int64{"a": 70_000 * 5000, "b": 5000}, last)
}
