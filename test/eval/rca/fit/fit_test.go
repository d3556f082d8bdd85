package fit

import (
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/fallback/rank"
	"github.com/triflow/triflow/pkg/rca/result"
)

// pairs returns two examples in which only the first candidate has a feature. That candidate is right
// with the given odds.
func pairs(odds, weight float64) []Example {
	candidates := []result.Features{{rank.Resources: 1, rank.ExplainedHarm: 100}, {rank.ExplainedHarm: 100}}
	return []Example{{candidates, []bool{true, false}, odds * weight}, {candidates, []bool{false, true}, weight}}
}

// The maximum likelihood estimate for one binary feature is the logarithm of the odds.
func TestWeightsApproachTheLogOdds(t *testing.T) {
	w, err := Weights(pairs(3, 1000))
	require.NoError(t, err)
	require.InDelta(t, math.Log(3), w[rank.Resources], 0.02)
	require.InDelta(t, priorWeights()[rank.Silence], w[rank.Silence], 0.01, "no example has this feature")
}

func TestScaleCorrectsOverconfidence(t *testing.T) {
	w := rank.Weights{rank.Resources: 2 * math.Log(3), rank.ExplainedHarm: 1}
	require.InDelta(t, 0.5, Scale([]Fold{{w, pairs(3, 1)}}), 1e-9)
}

func TestLeftOutWeightsDoNotDependOnTheirSystem(t *testing.T) {
	cases := []Case{{Set: "a-ob"}, {Set: "b", Name: "ob-1"}, {Set: "b", Name: "tt-1"}, {Set: "c"}}
	leftOut := func(changed int) float64 {
		examples := slices.Repeat([][]Example{pairs(1, 1)[:1]}, len(cases))
		if changed >= 0 {
			examples[changed] = pairs(1, 1)[1:]
		}

		r, err := Validate(cases, examples)
		require.NoError(t, err)
		return r.LeftOut[1][rank.Resources]
	}
	for changed, matters := range []bool{false, false, false, true} {
		require.Equal(t, matters, leftOut(changed) != leftOut(-1), cases[changed])
	}
}

func TestEmbeddedWeightsAreComplete(t *testing.T) {
	want := append(slices.Collect(maps.Keys(priorWeights())), rank.Scale)
	require.ElementsMatch(t, want, slices.Collect(maps.Keys(rank.DefaultWeights())))
	require.LessOrEqual(t, len(want), 40)
}
