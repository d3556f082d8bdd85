package order

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestOverlappingIntervals(t *testing.T) {
	const s = 1_000_000_000
	require.Equal(t, []Load[string]{
		{Key: "b", Count: 1, P50: 10 * s, P90: 10 * s, P99: 10 * s, Max: 10 * s, Rate: 0.1, Peak: 1, Mean: 1, Busy: 1},
		{Key: "a", Count: 3, P50: 2 * s, P90: 4 * s, P99: 4 * s, Max: 4 * s, Rate: 0.3, Peak: 2, Mean: 0.6, Busy: 0.5},
	}, ComputeLoad([]Interval[string]{{"a", s, 5 * s}, {"a", 4 * s, 6 * s}, {"b", s, 11 * s}, {"a", 6 * s, 5 * s}}))
	require.Equal(t, []Load[int]{{Count: 2, Peak: 2}}, ComputeLoad([]Interval[int]{{Start: 5, End: 5}, {Start: 5, End: 5}}))
	require.Empty(t, ComputeLoad[int](nil))
	require.Equal(t, 1, ComputeLoad([]Interval[int]{{Start: math.MaxUint64, End: math.MaxUint64}})[0].Peak)
}

func TestLoadMatchesBruteForce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		intervals := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Interval[int] {
			start := rapid.Uint64Range(0, 20).Draw(t, "start")
			return Interval[int]{rapid.IntRange(0, 2).Draw(t, "key"), start, start + rapid.Uint64Range(1, 9).Draw(t, "length")}
		}), 1, 20).Draw(t, "intervals")
		running := make([][30]int, 3)
		first, last := intervals[0].Start, intervals[0].End
		for _, s := range intervals {
			first, last = min(first, s.Start), max(last, s.End)
			for at := s.Start; at < s.End; at++ {
				running[s.Key][at]++
			}
		}

		for _, l := range ComputeLoad(intervals) {
			peak, sum, busy := 0, 0, 0
			for _, n := range running[l.Key] {
				peak, sum, busy = max(peak, n), sum+n, busy+min(n, 1)
			}
			require.Equal(t, peak, l.Peak)
			require.InDelta(t, float64(sum)/float64(last-first), l.Mean, 1e-9)
			require.InDelta(t, float64(busy)/float64(last-first), l.Busy, 1e-9)
		}
	})
}
