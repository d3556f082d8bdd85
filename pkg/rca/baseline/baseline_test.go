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

// errorRuns scans 240 windows with the given number of requests and error ratio in each.
func errorRuns(requests float64, ratio func(window int) float64) []Run {
	values := make([]float64, 240)
	for i := range values {
		values[i] = ratio(i)
	}

	track := NewTrack(windowTimes(len(values)), values, slices.Repeat([]float64{requests}, len(values)), Effect{Factor: 2, Increase: 0.005, Duration: MinDuration})
	track.Events = true
	return track.Scan(nil, func(Run) bool { return false })
}

func TestMildFirstPhaseIsPartOfTheRun(t *testing.T) {
	runs := errorRuns(50, func(i int) float64 { return []float64{0, 0, 0, 0, 0.04, 1}[i/40] })
	require.Len(t, runs, 1)
	require.Equal(t, 160, runs[0].From)
}

func TestPauseBetweenSparseErrorsIsNoRecovery(t *testing.T) {
	runs := errorRuns(3, func(i int) float64 {
		if i < 120 || i%2 == 0 || i > 180 && i < 189 {
			return 0
		}
		return 1.0 / 3
	})
	require.Len(t, runs, 1)
}
