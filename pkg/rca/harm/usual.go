package harm

import (
	"math"
	"sort"

	"gonum.org/v1/gonum/stat/distuv"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// usualTail is the share of normal points on each side of the usual range.
	usualTail = 0.025
	// durationCorrelation is the correlation between the durations of the requests in one point. With it, the
	// range covers 92 to 98 % of the normal windows of six recorded applications, and without it 77 to 94 %.
	durationCorrelation = 0.1
)

// UsualRange has the mean of the normal points of a series, and the bounds of 95 % of them.
type UsualRange struct {
	Low, Mean, High float64
}

// UsualRange returns that of h.Series(charges), for points with a number of requests. h must have a profile.
func (h Harm) UsualRange(requests float64, charges []*evidence.Charge) UsualRange {
	usual := h.Usual(charges...)
	if h.Kind == Slow {
		return meanDurationRange(usual, h.Normal.Spread(), max(1, requests))
	}
	return ratioRange(min(usual, 1), max(1, requests)) // a message can have several consumers
}

// meanDurationRange returns the usual range of the mean of some log-normal durations. spread is the standard
// deviation of their logarithm. The mean is approximated by a log-normal distribution with its moments (Fenton 1960).
func meanDurationRange(meanSeconds, spread, requests float64) UsualRange {
	relativeVariance := math.Expm1(spread*spread) * (durationCorrelation + (1-durationCorrelation)/requests)
	logVariance := math.Log1p(relativeVariance)

	median := meanSeconds * math.Exp(-logVariance/2)
	factor := math.Exp(distuv.UnitNormal.Quantile(1-usualTail) * math.Sqrt(logVariance))

	return UsualRange{Low: median / factor, Mean: meanSeconds, High: median * factor}
}

// ratioRange returns the usual range of the share of some requests that are each harmed with a probability.
func ratioRange(probability, requests float64) UsualRange {
	harmed := distuv.Binomial{N: math.Round(requests), P: probability}

	quantile := func(q float64) float64 {
		count := sort.Search(int(harmed.N), func(k int) bool { return harmed.CDF(float64(k)) >= q })
		return float64(count) / harmed.N
	}
	return UsualRange{Low: quantile(usualTail), Mean: probability, High: quantile(1 - usualTail)}
}
