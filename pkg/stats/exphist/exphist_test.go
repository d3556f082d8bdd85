package exphist

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestIndexAtEveryBoundary(t *testing.T) {
	for scale := range MaxScale + 1 {
		for i := -8 << scale; i <= 8<<scale; i++ {
			bound := uint64(1e9 * math.Exp2(math.Ldexp(float64(i), -scale)))
			require.Equal(t, i-1, Index(bound, scale))
			require.Equal(t, i, Index(bound+1, scale))
		}
	}
}

func TestAtRankErrorBound(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		values := rapid.SliceOf(rapid.Uint64()).Draw(t, "values")
		h := Histogram[uint32]{Scale: MaxScale}
		for _, v := range values {
			h.Add(v, 1)
		}
		slices.Sort(values)

		for i, v := range values {
			require.InDelta(t, float64(v), h.AtRank(float64(i+1)), 0.011*float64(v))
		}
		require.Equal(t, h.AtRank(float64(len(values))), h.AtRank(math.Inf(1)))
	})
}

func TestMergeUsesLowerScale(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		scales := rapid.SliceOfN(rapid.IntRange(0, MaxScale), 1, 3).Draw(t, "scales")
		got, want := Histogram[uint64]{}, Histogram[uint64]{Scale: slices.Min(scales)}
		for _, scale := range scales {
			part := Histogram[uint64]{Scale: scale}
			for _, v := range append(rapid.SliceOf(rapid.Uint64()).Draw(t, "values"), 1e6) {
				part.Add(v, 2)
				want.Add(v, 2)
			}
			got.Merge(&part)
		}
		require.Equal(t, want, got)
	})
}
