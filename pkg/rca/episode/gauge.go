package episode

import (
	"time"

	"github.com/triflow/triflow/pkg/rca/series"
)

const (
	// Smoothing is the longest time for which a momentary spike raises a gauge that is sampled more
	// often than it is averaged: the customary window of one minute, and one scrape interval.
	Smoothing = 75 * time.Second
	// outageFactor and outageRatio are the increase and the error ratio that matter sooner.
	outageFactor = 20
	outageRatio  = 0.05
)

// isSmoothedSpike reports whether a run of a gauge may be a momentary spike that its sender averaged.
func isSmoothedSpike(p *series.Prepared, t *track, r run) bool {
	averaged := p.IsRequestGauge() || p.Class == series.CPU && !p.Rate && cpuLimit(p) == 0
	switch {
	case !averaged || t.rangeOf(r).Duration() > Smoothing:
		return false
	case p.Ratio:
		return r.during < outageRatio
	case p.Class == series.Errors:
		return true // an increase from zero has no size without a unit
	}
	return r.during < outageFactor*r.before || t.rangeOf(r).Duration() < Smoothing*2/3
}

// hasFewRequests reports whether a run of a gauge rests on too few requests.
func hasFewRequests(p *series.Prepared, t *track, r run) bool {
	// Opening an incident needs more certainty than reporting a symptom.
	const minSupport = 0.9
	return p.Support(t.rangeOf(r)) < minSupport
}
