package series

import (
	"math"
	"slices"
	"time"

	"gonum.org/v1/gonum/stat"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// minRequests is the sample size below which one cold start or one burst of failures dominates a
// latency or an error ratio.
const minRequests = 40

// Support returns the probability that enough requests are behind the values of p in r. It concerns
// gauges of latency and error ratio, whose sample size is estimated from the traffic of their
// entity. It is 1 for other series and if the traffic is unknown.
func (p *Prepared) Support(r evidence.Range) float64 {
	if p.requestsPerPoint == 0 {
		return 1
	}
	return exceeds(p.requestsPerPoint*float64(pointsIn(&p.Series, r)), minRequests)
}

func estimateSampleSizes(prepared []Prepared) {
	traffic := trafficBySubject(prepared)
	for _, p := range pointers(prepared) {
		if load := traffic[p.subject()]; load != nil && p.IsRequestGauge() && (p.Ratio || p.Class == Latency) {
			p.requestsPerPoint = load.requestsPerSecond() * min(interval(p.Times), max(time.Minute, interval(load.Times))).Seconds()
		}
	}
}

// IsRequestGauge reports whether p is a latency or error metric that its sender aggregated over an
// unknown period and number of requests.
func (p *Prepared) IsRequestGauge() bool {
	return p.Source == evidence.Metrics && len(p.Counts) == 0 && !p.Rate && (p.Class == Latency || p.Class == Errors)
}

// requestsPerSecond returns the mean of a traffic series. A gauge of whole numbers is a count per
// interval unless its name or unit says otherwise.
func (p *Prepared) requestsPerSecond() float64 {
	mean := stat.Mean(p.Values, nil)
	fractional := slices.ContainsFunc(p.Values, func(v float64) bool { return v != math.Trunc(v) })
	if p.Rate || fractional || split(p.Name+" "+p.Unit).has("rate rps qps tps ops s sec second") {
		return mean
	}
	return mean / interval(p.Times).Seconds()
}
