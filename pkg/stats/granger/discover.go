package granger

import (
	"cmp"
	"math"
	"slices"
)

// Link states that one series Granger-causes another.
type Link struct {
	// Cause and Effect are indexes of series.
	Cause, Effect int
	// Lag is the order of the model.
	Lag int
	// Q is the p-value, adjusted for the false discovery rate.
	Q float64
}

// Discover tests every ordered pair of series conditional on all others (Geweke 1984), and returns
// the links that are significant at the given false discovery rate, ordered by effect and cause.
//
// It differences series that are not stationary according to ADF, ignores series that are constant
// or collinear with earlier ones, and selects the lag, up to maxLag, by AIC. It returns ErrTooShort
// unless there are about two values per series, or an error for invalid arguments.
func Discover(series [][]float64, maxLag int, falseDiscoveryRate float64) ([]Link, error) {
	if err := validate(series, maxLag); err != nil || len(series) < 2 {
		return nil, err
	}
	// Keep at least half of the observations as degrees of freedom.
	maxLag = min(maxLag, (len(series[0])-3)/(2*len(series)+1))
	if maxLag < 1 {
		return nil, ErrTooShort
	}

	usable, indexes := prepare(series, maxLag)
	lag, fits := selectLag(usable, maxLag)
	var links []Link
	var pValues []float64
	for effect, f := range fits {
		for cause := range fits {
			if r, err := f.test(cause*lag, (cause+1)*lag); err == nil && cause != effect {
				links = append(links, Link{Cause: indexes[cause], Effect: indexes[effect], Lag: lag})
				pValues = append(pValues, r.P)
			}
		}
	}

	for i, q := range AdjustFDR(pValues) {
		links[i].Q = q
	}
	return slices.DeleteFunc(links, func(l Link) bool { return l.Q > falseDiscoveryRate }), nil
}

// prepare returns the stationary and linearly independent series, one value shorter, and their indexes.
func prepare(series [][]float64, maxLag int) (usable [][]float64, indexes []int) {
	for i, s := range series {
		if statistic, critical, err := ADF(s, 1); err == nil && statistic < critical {
			s = s[1:]
		} else {
			s = difference(s)
		}
		if _, err := newDesign(lagged(append(usable, s), 1, maxLag)); err == nil {
			usable = append(usable, s)
			indexes = append(indexes, i)
		}
	}
	return usable, indexes
}

// selectLag returns the order and the equations of the vector autoregression with the lowest AIC.
// All orders are fitted to the same observations.
func selectLag(series [][]float64, maxLag int) (bestLag int, best []*fit) {
	lowest := math.Inf(1)
	for lag := 1; lag <= maxLag && len(series) > 1; lag++ {
		d, err := newDesign(lagged(series, lag, maxLag))
		if err != nil {
			break // higher orders are singular too
		}

		fits, aic := make([]*fit, len(series)), 0.0
		for i, s := range series {
			fits[i] = d.fit(s[maxLag:])
			aic += fits[i].aic()
		}
		if aic < lowest {
			lowest = aic
			bestLag = lag
			best = fits
		}
	}
	return bestLag, best
}

// AdjustFDR returns the p-values adjusted by the method of Benjamini and Hochberg (1995), in the same
// order. Rejecting those up to q bounds the expected share of false rejections by q.
func AdjustFDR(pValues []float64) []float64 {
	order := make([]int, len(pValues))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(pValues[a], pValues[b]) })
	adjusted, q := make([]float64, len(order)), 1.0
	for rank, i := range slices.Backward(order) {
		q = min(q, pValues[i]*float64(len(order))/float64(rank+1))
		adjusted[i] = q
	}
	return adjusted
}
