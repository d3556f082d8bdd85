package detect

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestCountScoreMatchesBinomialTail(t *testing.T) {
	for _, c := range []struct {
		events, trials, p, within float64
	}{
		{5, 10, 0.01, 0.16},
		{10, 20, 0.005, 0.16},
		{3, 20, 0.05, 0.16},
		{40, 100, 0.2, 0.16},
		{2, 30, 0.01, 0.16},
		{1, 30, 0.01, 0.3}, // the approximation is coarser for insignificant tails
	} {
		tail := 0.0
		for k := c.events; k <= c.trials; k++ {
			tail += math.Exp(choose(c.trials, k) + k*math.Log(c.p) + (c.trials-k)*math.Log1p(-c.p))
		}
		const large = 1e9 // large enough to determine p precisely
		z := countScore(Ratio, c.events, c.trials, large*c.p, large)
		require.InEpsilon(t, math.Log(tail), math.Log(math.Erfc(z/math.Sqrt2)/2), c.within, "%v", c)
	}
}

func TestCountScoreMatchesPoissonTail(t *testing.T) {
	for _, c := range []struct{ events, mean float64 }{{6, 0.5}, {10, 2}, {40, 20}, {3, 0.1}} {
		below := 0.0
		for k := 0.0; k < c.events; k++ {
			lg, _ := math.Lgamma(k + 1)
			below += math.Exp(k*math.Log(c.mean) - c.mean - lg)
		}
		const large = 1e9
		z := countScore(Rate, c.events, 5, large*c.mean/5, large)
		require.InEpsilon(t, math.Log(1-below), math.Log(math.Erfc(z/math.Sqrt2)/2), 0.16, "%v", c)
	}
}

func TestShortBaselineWeakensCountScore(t *testing.T) {
	require.Less(t, countScore(Ratio, 10, 20, 0, 100), countScore(Ratio, 10, 20, 0, 10000))
}

func TestStudentToNormal(t *testing.T) {
	// The two-tailed critical values for p = 0.001 are 12.924, 5.408, 4.140 and 3.460 at 3, 7, 14
	// and 60 degrees of freedom, and 3.2905 for the normal distribution.
	for degrees, quantile := range map[float64]float64{3: 12.924, 7: 5.408, 14: 4.140, 60: 3.460} {
		require.InEpsilon(t, 3.2905, studentToNormal(quantile, degrees), 0.025)
	}
}

func TestConfidenceIncreasesWithEvidence(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		z := rapid.Float64Range(0, 60).Draw(t, "strength")
		n := rapid.IntRange(2, 500).Draw(t, "baseline")
		c := confidence(z, n, perDay)
		require.Greater(t, c, 0.0)
		require.LessOrEqual(t, c, 1.0)
		require.GreaterOrEqual(t, confidence(z+1, n, perDay), c)
		require.GreaterOrEqual(t, confidence(z, n+1, perDay), c)
	})
}

func TestDurationScaleIsRelative(t *testing.T) {
	score := func(level float64) float64 {
		s := New(Duration, DefaultOptions())
		var last Anomaly
		for i := range 30 {
			v := level * (1 + 0.05*float64(i%3))
			if i >= 25 {
				v *= 8
			}
			if s.Add(Point{At: int64(i+1) * 5e9, Value: v, Weight: 100}).Change != None {
				last = s.Anomaly()
			}
		}
		return last.Score
	}
	require.InEpsilon(t, score(0.5), score(50), 0.01)
}

func choose(n, k float64) float64 {
	a, _ := math.Lgamma(n + 1)
	b, _ := math.Lgamma(k + 1)
	c, _ := math.Lgamma(n - k + 1)
	return a - b - c
}

func TestMedianAndMAD(t *testing.T) {
	median := func(x []float64) float64 {
		slices.Sort(x)
		return (x[(len(x)-1)/2] + x[len(x)/2]) / 2
	}
	rapid.Check(t, func(t *rapid.T) {
		var values, distances []float64
		for _, v := range rapid.SliceOfN(rapid.IntRange(-1000, 1000), 1, 20).Draw(t, "values") {
			values = append(values, float64(v))
		}

		want := median(values)
		for _, v := range values {
			distances = append(distances, max(v-want, want-v))
		}

		got, mad := medianAndMAD(values)
		require.EqualValues(t, want, got)
		require.EqualValues(t, median(distances), mad)
	})
}
