package multivariate

import (
	_ "embed"
	"encoding/json"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

//go:embed testdata/iforest.json
var forestReference []byte

func fitTestForest(rows [][]float64, trees int) (*isolationForest, error) {
	return fitForest(rows, forestOptions{Trees: trees, SampleSize: 32}, rand.New(rand.NewPCG(1, 2)))
}

func TestForestScoresMatchScikitLearn(t *testing.T) {
	var want struct {
		Rows, Queries [][]float64
		Scores        []float64
	}
	require.NoError(t, json.Unmarshal(forestReference, &want))
	require.NotEmpty(t, want.Queries)
	f, err := fitTestForest(want.Rows, 3000)
	require.NoError(t, err)

	for i, query := range want.Queries {
		require.InDelta(t, want.Scores[i], f.Score(query), 0.01, "query %v", query)
	}
}

func TestUnsplitLeavesAddAveragePathLength(t *testing.T) {
	const c3, c4 = 1.2073923576, 1.8516559071
	f, err := fitTestForest([][]float64{{0}, {0}, {0}, {1}}, 5)
	require.NoError(t, err)
	require.InDelta(t, math.Exp2(-1/c4), f.Score([]float64{1}), 1e-9)
	require.InDelta(t, math.Exp2(-(1+c3)/c4), f.Score([]float64{0}), 1e-9)

	f, err = fitTestForest([][]float64{{7}, {7}, {7}}, 5)
	require.NoError(t, err)
	require.InDelta(t, 0.5, f.Score([]float64{7}), 1e-9)
}

func TestForestRejectsInvalidRows(t *testing.T) {
	for _, rows := range [][][]float64{nil, {{1}}, {{1}, {1, 2}}, {{1}, {math.NaN()}}, {{1}, {math.Inf(1)}}} {
		_, err := fitTestForest(rows, 1)
		require.Error(t, err, "rows %v", rows)
	}
}
