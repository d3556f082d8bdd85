package detect

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/stat"
	"gonum.org/v1/gonum/stat/distuv"
)

// The statistic of Page is the largest sum of log-likelihood ratios over the suffixes of the windows.
func TestEvidenceIsTheLargestSumOfASuffix(t *testing.T) {
	const usual, alternative = 0.05, 0.2

	source := rand.NewPCG(1, 1)
	test := &Test{}

	var ratios []float64
	for window := range 400 {
		requests := float64(1 + window%7)
		share := []float64{usual, alternative}[window/50%2]
		harmed := distuv.Binomial{N: requests, P: share, Src: source}.Rand()

		ratio := distuv.Binomial{N: requests, P: alternative}.LogProb(harmed) - distuv.Binomial{N: requests, P: usual}.LogProb(harmed)
		ratios = append(ratios, min(ratio, windowEvidence))

		var want, sum float64
		for i := window; i >= 0; i-- {
			sum += ratios[i]
			want = max(want, sum)
		}

		tally := Tally{Requests: requests, Harmed: harmed, Expected: usual * requests, Alternative: alternative * requests}
		test.add(Subject{}, verdict{Tally: tally}, 0)

		if test.Evidence <= 0 {
			test = &Test{}
		}

		require.InDelta(t, want, test.Evidence, 1e-9, "window %d", window)
	}
}

func TestLogLikelihoodGivesTheGStatistic(t *testing.T) {
	run, history := Tally{Requests: 40, Harmed: 10}, Tally{Requests: 200, Harmed: 4}

	both := run
	both.add(history, 1)

	observed := []float64{10, 30, 4, 196}
	expected := []float64{40 * 14 / 240.0, 40 * 226 / 240.0, 200 * 14 / 240.0, 200 * 226 / 240.0}

	assert.InDelta(t, stat.KullbackLeibler(observed, expected), logLikelihood(run)+logLikelihood(history)-logLikelihood(both), 1e-9)
}
