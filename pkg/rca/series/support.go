package series

import (
	"slices"
	"time"

	"gonum.org/v1/gonum/stat"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// minRequests is the sample size below which one cold start or one burst of failures dominates a
// latency or an error ratio.
const minRequests = 40

// minEvents is the number of failures, or of requests above a quantile, that is as likely chance as
// a symptom. A single event does not count.
const minEvents = 1.5

// Support returns the probability that enough requests are behind the values of p in r. It concerns
// gauges of latency and error ratio, whose sample size is estimated from the traffic of their
// entity. It is 1 for other series and if the traffic is unknown.
func (p *Prepared) Support(r evidence.Range) float64 {
	if p.load == nil || p.Class == semantics.Errors && !p.Ratio {
		return 1
	}

	from, to := p.load.Bounds(r)
	if from == to {
		return 1
	}

	rate := stat.Mean(p.load.Values[from:to], nil)
	// Very slow requests complete late or not at all, so the traffic before r shows how many were made.
	if before := stat.Mean(p.load.Values[max(0, 2*from-to):from+1], nil); before > baseline.GrossFactor*rate {
		rate = before
	}

	requests := rate * p.periodsPerPoint() * float64(pointsIn(&p.Series, r))
	return min(baseline.Exceeds(requests, minRequests), baseline.Exceeds(requests*p.decidingShare(r), minEvents))
}

// periodsPerPoint returns the factor that converts the traffic behind the gauge p to requests per point.
func (p *Prepared) periodsPerPoint() float64 {
	perPoint := min(baseline.Interval(p.Times), max(time.Minute, baseline.Interval(p.load.Times)))
	return perPoint.Seconds() / p.load.period().Seconds()
}

// estimatedRequests returns the number of requests behind each point of the gauge p, at least 1.
func (p *Prepared) estimatedRequests() []float64 {
	requests, periods := make([]float64, len(p.Times)), p.periodsPerPoint()
	load := p.load.WithHistory()
	for i, t := range p.Times {
		at, _ := slices.BinarySearch(load.Times, t)
		requests[i] = max(1, load.Values[min(at, len(load.Values)-1)]*periods)
	}
	return requests
}

// decidingShare returns the fraction of the requests in r that determine the values of p.
func (p *Prepared) decidingShare(r evidence.Range) float64 {
	const highestQuantile = 0.99 // also stands for the maximum
	if from, to := p.Bounds(r); p.Ratio && from < to {
		return stat.Mean(p.Values[from:to], nil)
	}
	return 1 - min(p.Quantile, highestQuantile)
}

// ErrorRatio estimates the fraction of failed requests that a value of p stands for during r. It
// returns false if p is neither a ratio nor an error gauge that is comparable with known traffic.
func (p *Prepared) ErrorRatio(value float64, r evidence.Range) (float64, bool) {
	if p.Ratio {
		return value, true
	}
	if p.Class != semantics.Errors || p.load == nil || p.Unit != p.load.Unit || p.PerSecond {
		return 0, false
	}

	from, to := p.load.Bounds(r)
	requests := stat.Mean(p.load.Values[from:to], nil)
	return value / requests, requests > 0
}

// linkLoads sets the traffic series of each gauge of latency or errors.
func linkLoads(prepared []Prepared) {
	traffic := trafficBySubject(prepared)
	for _, p := range pointers(prepared) {
		if load := traffic[p.subject()]; load != nil && p.IsRequestGauge() && slices.Max(load.Values) > 0 {
			p.load = load
		}
	}
}

// IsRequestGauge reports whether p is a latency or error metric that its sender aggregated over an
// unknown period and number of requests.
func (p *Prepared) IsRequestGauge() bool {
	return p.Source == evidence.Metrics && len(p.Counts) == 0 && !p.Rate && (p.Class == semantics.Latency || p.Class == semantics.Errors)
}

// period returns the time to which the values of a count or rate refer. A gauge of whole numbers is
// a count per interval unless its name or unit says otherwise.
func (p *Prepared) period() time.Duration {
	fractional := slices.ContainsFunc(p.Values, isFractional)
	if p.Rate || fractional || p.PerSecond {
		return time.Second
	}
	return baseline.Interval(p.Times)
}
