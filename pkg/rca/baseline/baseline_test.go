package baseline

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/stat/distuv"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

func windowTimes(n int) (times []evidence.Time) {
	for i := range n {
		times = append(times, evidence.Time(5000*(i+1)))
	}
	return times
}

// The reference values are those of numpy.quantile.
func TestQuantilesMatchReference(t *testing.T) {
	values := []float64{10, 12, 11, 13, 10, 12, 14, 11, 12, 10}
	require.Equal(t, 11.5, Median(values))
	require.Equal(t, 10.25, Quantile(sortedCopy(values), 0.25))
}

// scipy.stats.power_divergence([10, 30], lambda_=0) gives 10.465.
func TestDevianceMatchesReference(t *testing.T) {
	a, b := tally{10, 1000}, tally{30, 1000}
	common := a.plus(b).rate()
	require.InDelta(t, 10.465, 2*(a.logLikelihood(common)+b.logLikelihood(common)), 1e-3)
}

func TestCompareConfirmsClearRunsOfScan(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	runs := 0
	for i := range 400 {
		const points, onset, requests = 120, 80, 100
		events := i%2 == 0
		factor := 3 + 4*random.Float64()
		values := make([]float64, points)
		for j := range values {
			values[j] = 0.02 * math.Exp(0.2*random.NormFloat64())
			if j >= onset {
				values[j] *= factor
			}
		}
		track := NewTrack(windowTimes(points), values, slices.Repeat([]float64{requests}, points), Effect{Factor: 2, Increase: 0.005, Duration: MinDuration})
		track.Events = events
		for _, r := range track.Scan(nil, func(Run) bool { return false }) {
			shift, ok := track.Compare(track.Range(r), 1)
			require.True(t, ok)
			require.Greater(t, shift.Strength, 0.5, "factor %v, events %v", factor, events)
			runs++
		}
	}
	require.Greater(t, runs, 200)
}

func TestBackgroundErrorsDoNotBecomeSignificant(t *testing.T) {
	const points, requests = 600, 80
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 2000 {
		failures := distuv.Poisson{Lambda: requests * 0.002 * float64(1+i%8), Src: random}
		values := make([]float64, points)
		for j := range values {
			values[j] = failures.Rand() / requests
		}
		track := NewTrack(windowTimes(points), values, slices.Repeat([]float64{requests}, points), Effect{Factor: 2, Increase: 0.005, Duration: MinDuration})
		track.Events = true
		for _, r := range track.Scan(nil, func(Run) bool { return false }) {
			require.Less(t, r.Significance, 10.0, "track %d: %+v", i, r)
		}
	}
}
