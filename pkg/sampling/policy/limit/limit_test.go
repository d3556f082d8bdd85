package limit_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/sampling/policy/limit"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

const space = 1 << 56

// draw returns a random item that has passed base.
func draw(rng *rand.Rand, base threshold.Threshold, cost float64) limit.Item {
	return limit.Item{Randomness: threshold.Randomness(uint64(base) + rng.Uint64N(space-uint64(base))), Base: base, Cost: cost}
}

func TestCutIsSubstitutable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
		items := make([]limit.Item, rapid.IntRange(1, 60).Draw(t, "traces"))
		total := 0.0
		for i := range items {
			base := threshold.Threshold(0)
			if rng.IntN(2) == 0 {
				base = threshold.Threshold(rng.Uint64N(space))
			}

			items[i] = draw(rng, base, 1+float64(rng.IntN(4)))
			total += items[i].Cost
		}

		allowed := rapid.Float64Range(0.001, 1.2).Draw(t, "allowed") * total
		cut, spent := limit.Find(slices.Clone(items), allowed)
		require.LessOrEqual(t, spent, allowed*(1+1e-12))

		i := rapid.IntRange(0, len(items)-1).Draw(t, "one")
		it := items[i]
		th := cut.Threshold(it.Base)
		require.GreaterOrEqual(t, th, it.Base)
		require.Less(t, uint64(th), uint64(space), "the probability must not be zero")
		if !th.Keeps(it.Randomness) {
			return
		}
		// Any other randomness at or above the threshold must yield the same threshold.
		items[i].Randomness = threshold.Randomness(uint64(th) + rng.Uint64N(space-uint64(th)))
		again, _ := limit.Find(slices.Clone(items), allowed)
		require.Equal(t, th, again.Threshold(it.Base))
	})
}

func TestSortedCutFillsBudget(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	items := make([]limit.Item, 512)
	for i := range items {
		items[i] = draw(rng, 0, 1)
	}

	for allowed := 16; allowed <= 512; allowed += 31 {
		cut, spent := limit.Find(items, float64(allowed))
		kept := 0
		for _, it := range items {
			if cut.Threshold(it.Base).Keeps(it.Randomness) {
				kept++
			}
		}
		require.Equal(t, allowed, kept)
		require.EqualValues(t, allowed, spent)
	}
}

func TestCountsAreUnbiasedWithPredictedVariance(t *testing.T) {
	const rounds, traces = 40_000, 100
	bases := []threshold.Threshold{0, space / 2, space / 10 * 9}
	for name, c := range map[string]struct {
		allowed float64
		bases   []threshold.Threshold
		// Expected variance of the count, or 0 to skip the check.
		variance float64
	}{
		"sorted":                   {40, bases[:1], traces * (traces - 40) / (40 - 1.0)},
		"uniform":                  {5, bases[:1], traces * (traces/5.0 - 1)},
		"sorted with mixed bases":  {25, bases, 0},
		"uniform with mixed bases": {8, bases, 0},
	} {
		t.Run(name, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(3, 4))
			items := make([]limit.Item, traces)
			sum, squares := 0.0, 0.0
			for range rounds {
				for i := range items {
					items[i] = draw(rng, c.bases[i%len(c.bases)], 1)
				}

				cut, _ := limit.Find(items, c.allowed)
				estimate := 0.0
				for _, it := range items {
					if th := cut.Threshold(it.Base); th.Keeps(it.Randomness) {
						estimate += th.AdjustedCount() / it.Base.AdjustedCount()
					}
				}

				sum, squares = sum+estimate, squares+(estimate-traces)*(estimate-traces)
			}

			mean, variance := sum/rounds, squares/rounds
			require.InDelta(t, traces, mean, 4*math.Sqrt(variance/rounds)+1e-9)
			require.InEpsilon(t, traces, mean, 0.01)
			if c.variance > 0 {
				require.InEpsilon(t, c.variance, variance, 0.05)
			}
		})
	}
}

func TestTraceLargerThanBudgetCanBeKept(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	kept, spent := 0, 0.0
	for range 100_000 {
		items := []limit.Item{draw(rng, 0, 1000)}
		cut, _ := limit.Find(items, 10)
		if cut.Threshold(0).Keeps(items[0].Randomness) {
			kept, spent = kept+1, spent+1000
		}
	}
	require.InEpsilon(t, 1000, kept, 0.15)
	require.InEpsilon(t, 10, spent/100_000, 0.15)
}

func BenchmarkFind(b *testing.B) {
	rng := rand.New(rand.NewPCG(1, 2))
	items := make([]limit.Item, 512)
	for i := range items {
		items[i] = draw(rng, 0, 1)
	}

	work := make([]limit.Item, len(items))
	b.ReportAllocs()

	for b.Loop() {
		copy(work, items)
		limit.Find(work, 100)
	}
}
