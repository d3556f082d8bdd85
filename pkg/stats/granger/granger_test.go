package granger

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// reference holds values that agree with statsmodels and R's lmtest.
type reference struct {
	Series struct{ Chicken, Egg []float64 }
	Tests  []struct {
		Result
		Cause, Effect string
		Differences   bool `json:"first_differences"`
		Lag           int
	}
	ADF struct {
		Tests []struct {
			Series    string
			Lags      int `json:"lagged_differences"`
			Statistic float64
			Critical  map[string]float64
		}
	}
	Tails    []Result `json:"f_distribution_upper_tail"`
	Multiple struct {
		P        []float64
		Adjusted []float64 `json:"benjamini_hochberg"`
	} `json:"multiple_testing"`
}

func load(t *testing.T) (r reference) {
	data, err := os.ReadFile("testdata/granger.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(data, &r))
	return r
}

func (r *reference) series(name string) []float64 {
	s := r.Series.Chicken
	if strings.Contains(name, "egg") {
		s = r.Series.Egg
	}
	if strings.Contains(name, "diff") {
		return difference(s)
	}
	return s
}

func TestFTestMatchesReference(t *testing.T) {
	r := load(t)
	require.Len(t, r.Tests, 16)

	for _, want := range r.Tests {
		x, y := r.series(want.Cause), r.series(want.Effect)
		if want.Differences {
			x, y = difference(x), difference(y)
		}

		got, err := testPair(x, y, want.Lag)
		require.NoError(t, err)
		require.Equal(t, [2]int{want.DF1, want.DF2}, [2]int{got.DF1, got.DF2})
		require.InEpsilon(t, want.F, got.F, 1e-9)
		require.InEpsilon(t, want.P, got.P, 1e-9)
	}

	for _, want := range r.Tails {
		require.InEpsilon(t, want.P, upperTail(want.F, want.DF1, want.DF2), 1e-9)
	}
}

func TestADFMatchesReference(t *testing.T) {
	r := load(t)
	require.NotEmpty(t, r.ADF.Tests)

	for _, want := range r.ADF.Tests {
		statistic, critical, err := ADF(r.series(want.Series), want.Lags)
		require.NoError(t, err)
		require.InDelta(t, want.Statistic, statistic, 1e-9, want.Series)
		require.InDelta(t, want.Critical["5%"], critical, 1e-5)
	}
}

func TestAdjustFDRMatchesReference(t *testing.T) {
	m := load(t).Multiple
	require.Len(t, m.P, 15)
	slices.Reverse(m.P)
	slices.Reverse(m.Adjusted)
	require.InDeltaSlice(t, m.Adjusted, AdjustFDR(m.P), 1e-9)
}

func TestDegenerateInput(t *testing.T) {
	s := load(t).Series
	_, err := testPair(make([]float64, len(s.Egg)), s.Egg, 2)
	require.ErrorIs(t, err, ErrSingular)
	_, err = testPair(s.Egg, s.Egg, 2)
	require.ErrorIs(t, err, ErrSingular)
	_, err = testPair(s.Egg[:7], s.Chicken[:7], 2)
	require.ErrorIs(t, err, ErrTooShort)
	_, err = testPair([]float64{1, math.NaN()}, []float64{1, 2}, 1)
	require.ErrorContains(t, err, "value 1 of series 0 must be finite")
	got, err := testPair(s.Egg[1:], s.Egg[:len(s.Egg)-1], 1)
	require.NoError(t, err)
	require.Equal(t, Result{F: math.Inf(1), DF1: 1, DF2: 49}, got)
}

func TestDiscoverOmitsIndirectAndSpuriousLinks(t *testing.T) {
	const a, b, c, walk, otherWalk, constant, duplicate = 0, 1, 2, 3, 4, 5, 6
	random, s := rand.New(rand.NewPCG(1, 2)), make([][]float64, 7)

	for i := range s {
		s[i] = make([]float64, 400)
	}

	for i := 2; i < 400; i++ {
		s[a][i] = random.NormFloat64()
		s[b][i] = 0.8*s[a][i-2] + random.NormFloat64()
		s[c][i] = 1e9 * (0.8*s[b][i-1] + random.NormFloat64())
		s[walk][i] = s[walk][i-1] + 1 + random.NormFloat64()
		s[otherWalk][i] = s[otherWalk][i-1] + 1 + random.NormFloat64()
		s[constant][i-2], s[constant][i], s[duplicate][i] = 0.1, 0.1, 2*s[a][i]
	}

	pairwise, err := testPair(s[a], s[c], 3)
	require.NoError(t, err)
	require.Less(t, pairwise.P, 1e-6)

	links, err := Discover(s, 4, 0.01)
	require.NoError(t, err)
	var got [][3]int
	for _, l := range links {
		got = append(got, [3]int{l.Cause, l.Effect, l.Lag})
	}
	require.Equal(t, [][3]int{{a, b, 2}, {b, c, 2}}, got)
}

// testPair tests the hypothesis that x Granger-causes y, given the past of y and of the conditions. It
// returns ErrTooShort if len(y) <= (3+len(conditions))*lag+1, ErrSingular, or an error for invalid
// arguments.
func testPair(x, y []float64, lag int, conditions ...[]float64) (Result, error) {
	series := slices.Concat([][]float64{x, y}, conditions)
	if err := validate(series, lag); err != nil {
		return Result{}, err
	}

	d, err := newDesign(lagged(series, lag, lag))
	if err != nil {
		return Result{}, err
	}
	return d.fit(y[lag:]).test(0, lag)
}
