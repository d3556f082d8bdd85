package multivariate

import (
	_ "embed"
	"encoding/json"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

//go:embed testdata/ocsvm.json
var svmReference []byte

func TestDecisionsMatchScikitLearnAndNuBoundsOutliers(t *testing.T) {
	var want struct {
		Rows, Queries [][]float64
		Cases         []struct {
			Kernel    string
			Nu        float64
			Decisions []float64
		}
	}
	require.NoError(t, json.Unmarshal(svmReference, &want))
	require.Len(t, want.Cases, 9)

	kernels := map[string]svmKernel{"rbf": rbfKernel(0.25), "linear": linearKernel, "poly": polynomialKernel(0.25, 1, 3)}
	for _, c := range want.Cases {
		m, err := fitSVM(want.Rows, kernels[c.Kernel], c.Nu)
		require.NoError(t, err)

		for i, decision := range c.Decisions {
			require.InDelta(t, decision, m.Decision(want.Queries[i]), 1e-4*max(1, math.Abs(decision)), "%s, nu %g", c.Kernel, c.Nu)
		}
		var outliers float64
		for _, row := range want.Rows {
			if m.Decision(row) < -1e-4 {
				outliers++
			}
		}

		bound := c.Nu * float64(len(want.Rows))
		require.LessOrEqual(t, outliers, bound)
		require.GreaterOrEqual(t, float64(len(m.vectors)), bound)
	}
}

func TestSVMClosedForms(t *testing.T) {
	for name, c := range map[string]struct {
		rows       [][]float64
		kernel     svmKernel
		nu, atZero float64
	}{
		"symmetric pair": {[][]float64{{-1}, {1}}, rbfKernel(1), 0.5, math.Exp(-1) - (1+math.Exp(-4))/2},
		"equal rows":     {[][]float64{{1}, {1}}, rbfKernel(1), 0.5, math.Exp(-1) - 1},
		"nu of one":      {[][]float64{{1}, {2}}, linearKernel, 1, -6},
	} {
		m, err := fitSVM(c.rows, c.kernel, c.nu)
		require.NoError(t, err, name)
		require.InDelta(t, c.atZero, m.Decision([]float64{0}), 1e-9, name)
	}
}

func TestSVMRejectsInvalidInput(t *testing.T) {
	for _, rows := range [][][]float64{nil, {{1}, {1, 2}}, {{math.NaN()}}, {{math.Inf(1)}}} {
		_, err := fitSVM(rows, rbfKernel(1), 0.5)
		require.Error(t, err, "rows %v", rows)
	}

	for _, nu := range []float64{0, 1.1, math.NaN()} {
		_, err := fitSVM([][]float64{{1}}, linearKernel, nu)
		require.ErrorContains(t, err, "nu must be")
	}
}
