package contrast

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestFisherExactMatchesEnumeration(t *testing.T) {
	for n := range 6 {
		for m := range 6 {
			for a := range n + 1 {
				for b := range m + 1 {
					parent, down, all, extremes := 0, 0, 0, make(map[int]int)
					for mask := range 1 << (n + m) {
						hits, marks := 0, 0
						for i := range n + m {
							marks += mask >> i & 1
							if i < n {
								hits += mask >> i & 1
							}
						}
						if marks != a+b {
							continue
						}
						all++
						extremes[hits]++
						if hits >= a {
							parent++
						}
						if hits <= a {
							down++
						}
					}

					p, minP := fisherExact(a, n, b, m)
					require.InDelta(t, min(1, 2*float64(min(parent, down))/float64(all)), p, 1e-9, "%d/%d against %d/%d", a, n, b, m)
					first, last := extremes[max(0, a+b-m)], extremes[min(a+b, n)]
					require.InDelta(t, min(1, 2*float64(min(first, last))/float64(all)), minP, 1e-9)
				}
			}
		}
	}
}

func TestFisherExactLargeSamples(t *testing.T) {
	p, minP := fisherExact(5, 5, 0, 500)
	require.InEpsilon(t, 2/math.Exp(logChoose(505, 5)), p, 1e-9)
	require.InEpsilon(t, p, minP, 1e-9)
	p, _ = fisherExact(4000, 5000, 100, 5000)
	require.Less(t, p, 1e-300)
}

// Expected values are from Newcombe (1998), table II.
func TestDifferenceIntervals(t *testing.T) {
	for _, c := range []struct{ a, n, b, m, low, high float64 }{
		{56, 70, 48, 80, 0.0524, 0.3339},
		{9, 10, 3, 10, 0.1705, 0.8090},
		{6, 7, 2, 7, 0.0582, 0.8062},
		{5, 56, 0, 29, -0.0381, 0.1926},
		{0, 10, 0, 20, -0.1611, 0.2775},
		{10, 10, 0, 20, 0.6791, 1},
	} {
		low, high := difference(proportion{c.a / c.n, c.n}, proportion{c.b / c.m, c.m}, 1.959964)
		require.InDeltaSlice(t, []float64{c.low, c.high}, []float64{low, high}, 0.00006)
	}
}

func TestRankTestMatchesFormula(t *testing.T) {
	r := rank{above: 0.7, n: 12, m: 20}
	require.InDelta(t, math.Sqrt(33./(12*12*20)), r.deviation(0.5), 1e-12)
	p, minP := r.test()
	require.InDelta(t, math.Erfc(0.2/r.deviation(0.5)/math.Sqrt2), p, 1e-12)
	require.Less(t, minP, p)

	low, high := r.interval(1.96)
	require.InDelta(t, 1.96, (0.7-low)/r.deviation(low), 1e-6)
	require.InDelta(t, 1.96, (high-0.7)/r.deviation(high), 1e-6)
	low, high = rank{above: 1, n: 5, m: 5}.interval(1.96)
	require.Equal(t, 1., high)
	require.Greater(t, low, 0.5)
}

func TestHistogramMatchesPairwiseComparison(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func(set Set, h *histogram) (values []uint64, weights []float64) {
			for range rapid.IntRange(1, 9).Draw(t, "n") {
				v, w := rapid.Uint64Range(0, 60).Draw(t, "value"), rapid.Float64Range(1, 9).Draw(t, "weight")
				h.add(set, v, w)
				values, weights = append(values, v), append(weights, w)
			}
			return values, weights
		}
		var h histogram
		a, v := draw(Selected, &h)
		b, w := draw(Baseline, &h)
		above, all := 0., 0.

		for i := range a {
			for j := range b {
				all += v[i] * w[j]
				switch {
				case a[i] > b[j]:
					above += v[i] * w[j]
				case a[i] == b[j]:
					above += v[i] * w[j] / 2
				}
			}
		}

		got, size := h.above(Selected)
		require.InDelta(t, above/all, got, 1e-9)
		require.LessOrEqual(t, size, float64(len(a))+1e-9)

		mirrored, _ := h.above(Baseline)
		require.InDelta(t, 1, got+mirrored, 1e-9)
	})
}

func TestBucketsAreNarrowAndOrdered(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v, w := rapid.Uint64().Draw(t, "value"), rapid.Uint64().Draw(t, "other")
		require.LessOrEqual(t, bucketOf(min(v, w)), bucketOf(max(v, w)))
		if bucketOf(v) == bucketOf(w) {
			require.LessOrEqual(t, max(v, w)-min(v, w), min(v, w)/32)
		}
	})
}

func TestWeightedMedian(t *testing.T) {
	var h histogram
	require.Zero(t, h.median(Selected))
	h.add(Selected, 1_000_000, 3)
	h.add(Selected, 5_000_000, 2)
	h.add(Baseline, 7, 9)
	require.InDelta(t, 1e6, h.median(Selected), 1e-6)
	require.InDelta(t, 7, h.median(Baseline), 1e-6)
}

func TestEffectiveSampleSize(t *testing.T) {
	same := size{weight: 500, square: 5000}
	require.InDelta(t, 50, same.proportion(100, 1000).size, 1e-9, "equal weights must not change the size")
	require.InDelta(t, 50, same.proportion(0, 0).size, 1e-9)
	// A single trace is one observation regardless of its weight.
	one := size{weight: 1100, square: 11000}.proportion(100, 10000)
	hits, _ := one.count()
	require.Equal(t, 1, hits)
}

// The reference finds the largest i with p(i) ≤ i/m · rate / (1 + 1/2 + … + 1/m).
func TestAdjustFDRMatchesDefinition(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ps := rapid.SliceOfN(rapid.Float64Range(1e-9, 0.2), 1, 30).Draw(t, "p")
		var hypotheses []*hypothesis
		for _, p := range ps {
			hypotheses = append(hypotheses, &hypothesis{p: p})
		}

		n, _ := adjustFDR(append(hypotheses, &hypothesis{p: 0.9, minP: 0.9}), 0.05)
		require.Equal(t, len(ps), n, "untestable hypotheses must be excluded")
		sorted, bound, harmonic := slices.Sorted(slices.Values(ps)), 0., 0.
		for i := range ps {
			harmonic += 1 / float64(i+1)
		}

		for i, p := range sorted {
			if p <= float64(i+1)/float64(n)*0.05/harmonic {
				bound = p
			}
		}

		for _, tr := range hypotheses {
			require.Equal(t, tr.p <= bound, tr.adjusted <= 0.05)
		}
	})
}

func seeded(n uint64) *rand.Rand { return rand.New(rand.NewPCG(n, 1)) }
