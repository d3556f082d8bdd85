package main

import (
	"math"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/diff/fd"

	"github.com/triflow/triflow/pkg/cause"
)

func committedTable(t *testing.T) []page {
	t.Helper()

	pages, err := readTable(filepath.Join("..", tablePath))
	require.NoError(t, err)

	return pages
}

func TestWeightsAreTheFitOfTheTable(t *testing.T) {
	weights, err := fit(committedTable(t), cause.Features())
	require.NoError(t, err)

	// Another processor may round the last digit differently.
	require.InDeltaMapValues(t, weights, cause.Weights(), 0.011, `run "make fit", and edit no weight`)
}

func TestTableHasTheFeaturesOfTheRanking(t *testing.T) {
	isScored := map[string]bool{}

	for _, p := range committedTable(t) {
		for _, candidates := range []scores{p.Candidates, p.Corrected} {
			for _, byFeature := range candidates {
				for name := range byFeature {
					isScored[name] = true
				}
			}
		}
	}

	require.Len(t, isScored, len(cause.Features()), `run "make fit-table"`)

	for _, name := range cause.Features() {
		require.True(t, isScored[name], "no page has the feature %s", name)
	}
}

func TestNineOfTenLikelyCausesAreRightOnApplicationsThatWereLeftOut(t *testing.T) {
	tallies, err := crossValidate(committedTable(t), cause.Features())
	require.NoError(t, err)

	total := tallies[totalWithTraces]
	require.Positive(t, total.likely)
	require.LessOrEqual(t, 10*total.wronglyLikely, total.likely)
}

// The reference is a finite difference.
func TestGradientMatchesTheLoss(t *testing.T) {
	features := cause.Features()
	random := rand.New(rand.NewPCG(1, 2))

	var choices []choice
	for _, p := range committedTable(t)[:50] {
		choices = append(choices, newChoice(p.Candidates, p.Truth, features, random.Float64()))
	}

	weights, gradient := make([]float64, len(features)), make([]float64, len(features))
	for i := range weights {
		weights[i] = 2 * random.NormFloat64()
	}

	loss(choices, weights, gradient)

	want := fd.Gradient(nil, func(w []float64) float64 { return loss(choices, w, nil) }, weights, &fd.Settings{Formula: fd.Central})
	require.InDeltaSlice(t, want, gradient, 1e-5)
}

// With Gumbel noise on each utility, the best outcome follows a conditional logit model (McFadden 1974).
func TestFitRecoversTheWeightsOfSimulatedChoices(t *testing.T) {
	want := map[string]float64{"for": 3, "against": -1}
	random := rand.New(rand.NewPCG(3, 4))
	noise := func() float64 { return -math.Log(random.ExpFloat64()) }

	var pages []page

	for i := range 5000 {
		p := page{Application: string(rune(i)), Candidates: scores{}}
		best := noise() // the cause is no candidate

		for _, id := range []string{"a", "b", "c"} {
			s := map[string]float64{"for": random.Float64(), "against": random.Float64()}
			p.Candidates[id] = s

			if utility := want["for"]*s["for"] + want["against"]*s["against"] + noise(); utility > best {
				best = utility
				p.Truth = []string{id}
			}
		}

		pages = append(pages, p)
	}

	weights, err := fit(pages, []string{"for", "against"})
	require.NoError(t, err)
	require.InDeltaMapValues(t, want, weights, 0.2)
}

func TestTallyCountsTheRankOfTheCause(t *testing.T) {
	weights := map[string]float64{"harm": 10}
	candidates := scores{"a": {"harm": 1}, "b": {"harm": 0.5}, "c": {"harm": 0.4}, "d": {"harm": 0.3}}

	var got tally
	for _, truth := range []string{"a", "c", "d"} {
		got.add(page{Candidates: candidates, Truth: []string{truth}}, weights)
	}

	got.logLoss = 0
	require.Equal(t, tally{pages: 3, right: 1, amongSuspects: 2, likely: 3, wronglyLikely: 2}, got)
}
