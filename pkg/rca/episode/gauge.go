package episode

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
)

const (
	// outageFactor and outageRatio are the increase and the error ratio that matter sooner.
	outageFactor = 20
	outageRatio  = 0.05
	// outageDuration exceeds a spike in a 30 s average and one scrape interval.
	outageDuration = 50 * time.Second
)

// isSmoothedSpike reports whether a run of a gauge may be a momentary spike that its sender averaged.
func isSmoothedSpike(p *series.Prepared, t *baseline.Track, r baseline.Run) bool {
	averaged := p.IsRequestGauge() || p.Class == semantics.CPU && !p.Rate && p.Capacity == 0
	switch {
	case !averaged || t.Range(r).Duration() > baseline.Smoothing:
		return false
	case p.Class == semantics.Errors:
		ratio, known := p.ErrorRatio(r.During, t.Range(r))
		return !known || ratio < outageRatio
	case p.Class == semantics.Latency && p.Quantile <= 0.5 && r.During >= baseline.GrossFactor*r.Before && isUnsmoothed(t, r.From):
		return false
	}
	return r.During < outageFactor*r.Before || t.Range(r).Duration() < outageDuration
}

// isUnsmoothed reports whether adjacent points before end differ about as much as points a minute
// apart. Those of a moving average differ much less, because they share most of their requests.
func isUnsmoothed(t *baseline.Track, end int) bool {
	const minRatio = 0.75 // a one-minute average that is sampled every 15 s has 0.5
	lag := t.Points(time.Minute)
	var near, far float64

	for i := max(lag, end-baseline.MaxPoints); i < end; i++ {
		near += math.Abs(t.Values[i] - t.Values[i-1])
		far += math.Abs(t.Values[i] - t.Values[i-lag])
	}
	return t.Step < baseline.MinDuration && end >= 2*lag && near > minRatio*far
}

// hasFewErrors reports whether a run of an error count is negligible compared with the traffic.
func hasFewErrors(p *series.Prepared, t *baseline.Track, r baseline.Run) bool {
	ratio, known := p.ErrorRatio(r.During, t.Range(r))
	return known && !p.Ratio && ratio < baseline.ErrorIncrease
}

// hasFewRequests reports whether a run of a gauge rests on too few requests.
func hasFewRequests(p *series.Prepared, t *baseline.Track, r baseline.Run) bool {
	// Opening an incident needs more certainty than reporting a symptom.
	const minSupport = 0.9
	return p.Support(t.Range(r)) < minSupport
}

// skipRampUp removes the first points of a gauge if the load was still rising to its usual level. An
// almost idle service is no baseline for a busy one.
func skipRampUp(p *series.Prepared, t *baseline.Track, loads []*evidence.Series) {
	if p.Source != evidence.Metrics || len(t.Counts) > 0 || t.Step >= baseline.MinDuration || len(loads) == 0 {
		return
	}
	if n, _ := slices.BinarySearch(t.Times, rampEnd(loads[0])); n <= len(t.Times)/3 {
		t.Times, t.Values = t.Times[n:], t.Values[n:]
	}
}

// rampEnd returns the time at which a load that rises from its first point approaches its median, or
// 0 if it does not rise in each third of that time. A surge after a steady period is not a ramp.
func rampEnd(load *evidence.Series) evidence.Time {
	const settledShare = 0.8
	settled := settledShare * baseline.Median(load.Values)
	end := slices.IndexFunc(load.Values, func(v float64) bool { return v >= settled })
	if end < baseline.MinPoints {
		return 0
	}

	first := baseline.Median(load.Values[:end/3])
	second := baseline.Median(load.Values[end/3 : 2*end/3])
	third := baseline.Median(load.Values[2*end/3 : end])
	if second <= minLoadGrowth*first || third <= minLoadGrowth*second {
		return 0
	}
	return load.Times[end]
}
