// Package granger tests whether the past of one time series helps to predict another (Granger 1969).
//
// All series are evenly spaced, finite and of equal length. Results do not depend on their units.
// The functions do not modify their arguments and are safe for concurrent use.
package granger

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"gonum.org/v1/gonum/mathext"
)

var (
	// ErrTooShort is returned if a regression has no residual degrees of freedom.
	ErrTooShort = errors.New("series is too short")
	// ErrSingular is returned if a series is constant or a linear function of the others.
	ErrSingular = errors.New("series are constant or collinear")
)

// Result is the outcome of an F test. For an exact fit, F is +Inf and P is 0.
type Result struct {
	F, P float64
	// DF1 and DF2 are the degrees of freedom of the numerator and the denominator.
	DF1, DF2 int
}

func validate(series [][]float64, lag int) error {
	if lag < 1 {
		return fmt.Errorf("lag must be at least 1, got %d", lag)
	}

	for i, s := range series {
		if len(s) != len(series[0]) {
			return fmt.Errorf("series %d must have %d values, got %d", i, len(series[0]), len(s))
		}
		if j := slices.IndexFunc(s, func(v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) }); j >= 0 {
			return fmt.Errorf("value %d of series %d must be finite, got %v", j, i, s[j])
		}
		if len(s) <= lag {
			return ErrTooShort
		}
	}
	return nil
}

// lagged returns the lags 1 to lag of each series, for the times from first on.
func lagged(series [][]float64, lag, first int) (columns [][]float64) {
	for _, s := range series {
		for l := 1; l <= lag; l++ {
			columns = append(columns, s[first-l:len(s)-l])
		}
	}
	return columns
}

// upperTail is the survival function of the F distribution. Unlike 1-CDF, it is accurate near 0.
func upperTail(f float64, df1, df2 int) float64 {
	a, b := float64(df1), float64(df2)
	return mathext.RegIncBeta(b/2, a/2, b/(b+a*f))
}

// ADF returns the statistic of the augmented Dickey-Fuller test with a constant and the given number
// of lagged differences (Said and Dickey 1984), and its critical value at the 5 % level (MacKinnon
// 2010). A statistic below that value indicates stationarity. It returns the same errors as Test.
func ADF(x []float64, lags int) (statistic, critical float64, err error) {
	if err := validate([][]float64{x}, lags+1); err != nil {
		return 0, 0, err
	}

	dx := difference(x)
	d, err := newDesign(append([][]float64{x[lags:len(dx)]}, lagged([][]float64{dx}, lags, lags)...))
	if err != nil {
		return 0, 0, err
	}

	f := d.fit(dx[lags:])
	r, err := f.test(0, 1)
	n := float64(len(dx) - lags)
	return math.Copysign(math.Sqrt(r.F), f.coefficients.AtVec(0)), -2.86154 - 2.8903/n - 4.234/(n*n) - 40.04/(n*n*n), err
}

func difference(x []float64) []float64 {
	d := make([]float64, len(x)-1)
	for i := range d {
		d[i] = x[i+1] - x[i]
	}
	return d
}
