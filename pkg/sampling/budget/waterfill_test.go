package budget

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// bisectFill is an independent reference implementation that finds the water level by bisection.
func bisectFill(amount float64, claims []claim) []float64 {
	at := func(height float64) (shares []float64, sum float64) {
		for _, a := range claims {
			s := min(a.want, height*a.weight)
			shares, sum = append(shares, s), sum+s
		}
		return shares, sum
	}
	low, high := 0.0, 1e12
	for range 200 {
		if _, sum := at((low + high) / 2); sum < amount {
			low = (low + high) / 2
		} else {
			high = (low + high) / 2
		}
	}

	shares, _ := at(low)
	return shares
}

func TestWaterFillMatchesBisection(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		claims := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) claim {
			return claim{rapid.Float64Range(0, 1e4).Draw(t, "want"), rapid.Float64Range(.01, 100).Draw(t, "weight")}
		}), 1, 30).Draw(t, "claims")
		amount := rapid.Float64Range(0, 1e5).Draw(t, "amount")
		require.InDeltaSlice(t, bisectFill(amount, claims), waterFill(amount, claims), 1e-6)
	})
}

func TestWaterFill(t *testing.T) {
	for name, c := range map[string]struct {
		amount float64
		claims []claim
		want   []float64
	}{
		"no claims":                {10, nil, []float64{}},
		"enough for all":           {10, []claim{{3, 1}, {4, 9}}, []float64{3, 4}},
		"by weight":                {12, []claim{{100, 1}, {100, 3}}, []float64{3, 9}},
		"surplus is redistributed": {12, []claim{{1, 10}, {100, 1}, {100, 1}}, []float64{1, 5.5, 5.5}},
		"zero demand":              {12, []claim{{0, 1}, {100, 1}}, []float64{0, 12}},
		"zero amount":              {0, []claim{{5, 1}, {5, 1}}, []float64{0, 0}},
		"negative amount":          {-3, []claim{{5, 1}}, []float64{0}},
		"weights far apart":        {10, []claim{{100, 1e-300}, {4, 1e300}, {100, 1e-300}}, []float64{3, 4, 3}},
	} {
		require.InDeltaSlice(t, c.want, waterFill(c.amount, c.claims), 1e-9, name)
	}
}
