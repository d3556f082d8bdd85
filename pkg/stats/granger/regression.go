package granger

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/mat"
	"gonum.org/v1/gonum/stat"
)

const (
	// maxCondition is the condition number of a correlation matrix above which it counts as singular.
	maxCondition = 1e10
	// exactFit is the share of unexplained variance that is attributed to rounding.
	exactFit = 1e-16
)

// design holds the regressors of least squares fits with an intercept. They are standardized, so the
// normal equations are as well conditioned as their correlation matrix.
type design struct {
	regressors *mat.Dense   // one per row
	inverse    mat.SymDense // of the correlation matrix
	residualDF int
}

func newDesign(columns [][]float64) (*design, error) {
	d := &design{residualDF: len(columns[0]) - len(columns) - 1}
	if d.residualDF < 1 {
		return nil, ErrTooShort
	}

	d.regressors = mat.NewDense(len(columns), len(columns[0]), nil)
	for i, c := range columns {
		d.regressors.SetRow(i, standardize(c))
	}
	var correlation mat.SymDense
	correlation.SymOuterK(1, d.regressors)
	var cholesky mat.Cholesky
	if !cholesky.Factorize(&correlation) || cholesky.Cond() > maxCondition || cholesky.InverseTo(&d.inverse) != nil {
		return nil, ErrSingular
	}
	return d, nil
}

// standardize returns x with mean 0 and norm 1, or zeros if x is constant.
func standardize(x []float64) []float64 {
	if slices.Min(x) == slices.Max(x) {
		return make([]float64, len(x))
	}

	x = slices.Clone(x)
	floats.AddConst(-stat.Mean(x, nil), x)
	floats.Scale(1/floats.Norm(x, 2), x)
	return x
}

// fit is the regression of a standardized response on a design.
type fit struct {
	*design
	coefficients mat.VecDense
	rss          float64
}

func (d *design) fit(y []float64) *fit {
	f, response := &fit{design: d}, mat.NewVecDense(len(y), standardize(y))
	var moments, residuals mat.VecDense
	moments.MulVec(d.regressors, response)
	f.coefficients.MulVec(&d.inverse, &moments)
	residuals.MulVec(d.regressors.T(), &f.coefficients)
	residuals.SubVec(response, &residuals)
	f.rss = mat.Dot(&residuals, &residuals)
	return f
}

// test compares f with the regression that omits the regressors [from, to). The increase of the
// residual sum of squares is the Wald form of their coefficients, so no second fit is needed.
func (f *fit) test(from, to int) (Result, error) {
	coefficients := f.coefficients.SliceVec(from, to)
	var scaled mat.VecDense
	if scaled.SolveVec(f.inverse.SliceSym(from, to), coefficients) != nil {
		return Result{}, ErrSingular
	}

	increase, r := max(0, mat.Dot(coefficients, &scaled)), Result{DF1: to - from, DF2: f.residualDF}
	switch {
	case f.rss > exactFit:
		r.F = (increase / float64(r.DF1)) / (f.rss / float64(r.DF2))
	case increase > exactFit:
		r.F = math.Inf(1)
	}

	r.P = upperTail(r.F, r.DF1, r.DF2)
	return r, nil
}

// aic returns the Akaike information criterion, up to a constant.
func (f *fit) aic() float64 {
	k, n := f.regressors.Dims()
	return float64(n)*math.Log(max(f.rss, exactFit)) + 2*float64(k)
}
