package report

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestSummarize(t *testing.T) {
	var hundred []time.Duration
	for i := range 100 {
		hundred = append(hundred, time.Duration(100-i))
	}
	require.Equal(t, Summary{50, 99, 100}, Summarize(hundred))
	require.Equal(t, Summary{7, 7, 7}, Summarize([]time.Duration{7}))
	require.Equal(t, Summary{1, 2, 2}, Summarize([]time.Duration{2, 1}))
	require.Zero(t, Summarize(nil))
}

func TestQuantileIsNearestRank(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		latencies := rapid.SliceOfN(rapid.Map(rapid.Int64Range(0, 50), func(n int64) time.Duration { return time.Duration(n) }), 1, 200).Draw(t, "took")
		q := rapid.Float64Range(0.001, 1).Draw(t, "q")
		Summarize(latencies) // sorts
		got := Quantile(latencies, q)
		within, below := 0, 0
		for _, d := range latencies {
			if d <= got {
				within++
			}
			if d < got {
				below++
			}
		}
		require.GreaterOrEqual(t, float64(within), q*float64(len(latencies)))
		require.Less(t, float64(below), q*float64(len(latencies)))
	})
}
