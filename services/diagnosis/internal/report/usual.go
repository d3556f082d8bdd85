package report

import (
	"math"
	"sort"

	"gonum.org/v1/gonum/stat"
	"gonum.org/v1/gonum/stat/distuv"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// usualTail is the share of normal points on each side of the usual range.
	usualTail = 0.025
	// durationCorrelation is the correlation between the durations of the requests in one point. With it, the
	// range covers 92 to 98 % of the normal windows of six recorded applications, and without it 77 to 94 %.
	durationCorrelation = 0.1
)

// setUsual sets the baseline and the usual range of the chart of s, which is the series of a harm with a profile.
func (v converter) setUsual(chart *diagnosisv1.Chart, s *evidence.Series, h *harm.Harm) {
	usual := h.Usual(harm.AllCharges(h.Entry)...)
	requests := v.requestsPerPoint(s)

	var bounds *diagnosisv1.UsualRange
	if h.Kind == harm.Slow {
		bounds = meanDurationRange(usual, h.Normal.Spread(), requests)
	} else {
		usual = min(usual, 1) // a message can have several consumers
		bounds = ratioRange(usual, requests)
	}

	chart.Baseline = &usual
	if bounds.GetHigh() > bounds.GetLow() {
		chart.UsualRange = bounds
	}
}

// requestsPerPoint returns the typical number of requests in a point of the chart of s, before the fault if
// possible. It uses the harmonic mean, because the variance of a window is inversely proportional to its requests.
func (v converter) requestsPerPoint(s *evidence.Series) float64 {
	from, to := s.Bounds(v.fault)

	counts := s.Counts[:from]
	if from == 0 {
		counts = s.Counts[:to]
	}
	return max(1, stat.HarmonicMean(counts, nil)*float64(windowsPerPoint(to-from)))
}

// meanDurationRange returns the usual range of the mean of some log-normal durations. spread is the standard
// deviation of their logarithm. The mean is approximated by a log-normal distribution with its moments (Fenton 1960).
func meanDurationRange(meanSeconds, spread, requests float64) *diagnosisv1.UsualRange {
	relativeVariance := math.Expm1(spread*spread) * (durationCorrelation + (1-durationCorrelation)/requests)
	logVariance := math.Log1p(relativeVariance)

	median := meanSeconds * math.Exp(-logVariance/2)
	factor := math.Exp(distuv.UnitNormal.Quantile(1-usualTail) * math.Sqrt(logVariance))

	return &diagnosisv1.UsualRange{Low: median / factor, High: median * factor}
}

// ratioRange returns the usual range of the share of some requests that are each harmed with a probability.
func ratioRange(probability, requests float64) *diagnosisv1.UsualRange {
	harmed := distuv.Binomial{N: math.Round(requests), P: probability}

	quantile := func(q float64) float64 {
		count := sort.Search(int(harmed.N), func(k int) bool { return harmed.CDF(float64(k)) >= q })
		return float64(count) / harmed.N
	}
	return &diagnosisv1.UsualRange{Low: quantile(usualTail), High: quantile(1 - usualTail)}
}
