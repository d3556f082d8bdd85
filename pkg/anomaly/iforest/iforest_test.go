package iforest

import (
	_ "embed"
	"encoding/json"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

//go:embed testdata/reference.json
var reference []byte

func fit(rows [][]float64, trees int) (*Forest, error) {
	return Fit(rows, Options{Trees: trees, SampleSize: 32}, rand.New(rand.NewPCG(1, 2)))
}

func TestScoresMatchScikitLearn(t *testing.T) {
	var want struct {
		Rows, Queries [][]float64
		Scores        []float64
	}
	require.NoError(t, json.Unmarshal(reference, &want))
	require.NotEmpty(t, want.Queries)
	f, err := fit(want.Rows, 3000)
	require.NoError(t, err)
	for i, query := range want.Queries {
		require.InDelta(t, want.Scores[i], f.Score(query), 0.01, "query %v", query)
	}
}

func TestUnsplitLeavesAddAveragePathLength(t *testing.T) {
	const c3, c4 = 1.2073923576, 1.8516559071
	f, err := fit([][]float64{{0}, {0}, {0}, {1}}, 5)
	require.NoError(t, err)
	require.InDelta(t, math.Exp2(-1/c4), f.Score([]float64{1}), 1e-9)
	require.InDelta(t, math.Exp2(-(1+c3)/c4), f.Score([]float64{0}), 1e-9)

	f, err = fit([][]float64{{7}, {7}, {7}}, 5)
	require.NoError(t, err)
	require.InDelta(t, 0.5, f.Score([]float64{7}), 1e-9)
}

func TestFitRejectsInvalidRows(t *testing.T) {
	for _, rows := range [][][]float64{nil, {{1}}, {{1}, {1, 2}}, {{1}, {math.NaN()}}, {{1}, {math.Inf(1)}}} {
		_, err := fit(rows, 1)
		require.Error(t, err, "rows %v", rows)
	}
}
