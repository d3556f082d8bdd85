package flow

import (
	"math"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// minTrials is the smallest number of hits in a run, and of trials before it. Fewer cannot reach
	// switchSignificance in a short baseline.
	minTrials = 3
	// minAffected is the share of otherwise normal requests that sustains a run. It admits a fault
	// in one of three replicas.
	minAffected = 0.25
	// maxDrawdown is the decrease of the cumulative sum that ends a run: 16 consecutive misses.
	maxDrawdown = 16 * minAffected
	// maxGap is the longest time between two trials of a run, and the age up to which traffic is recent.
	maxGap = 5 * time.Minute
	// minEpisode excludes pauses and restarts, which affect all concurrent requests at once.
	minEpisode = 10 * time.Second
	// recoveryP is the probability of the misses after a run below which it has ended. It is the
	// share of runs that end too early.
	recoveryP = 0.01

	// switchRatio is the ratio of hits from which a new behavior has replaced the old one. It leaves
	// room for requests that were in progress or take a rare branch.
	switchRatio = 0.8
	// switchPrior is log10 of the prior odds in favor of a switch: most tests are on deterministic
	// behavior, which cannot switch by chance.
	switchPrior = 1.5
	// A run can start at any trial of any sequence, so it needs runSignificance. A switch can start
	// only at the first hit of a sequence, so it needs only switchSignificance.
	runSignificance, switchSignificance = 8, 2
)

// switched reports whether a behavior that never occurred before has become the rule.
func (c comparison) switched() bool {
	return c.before.N > 0 && c.before.Hits == 0 && c.during.ratio() >= switchRatio
}

// runs returns the significant periods with many hits, each compared with the earlier trials outside
// runs. Their ends are the maxima of a cumulative sum (Page, Biometrika 41, 1954).
func (ts trials) runs() (runs []comparison) {
	var before tally

	for len(ts) > 0 {
		skip := 1
		if ts[0].hit && before.N >= minTrials {
			r := ts.run(before, minAffected)
			if r.during.Hits >= minTrials && r.adjustedSignificance() >= runSignificance {
				// A ratio near minAffected falls below it by chance, so the end is sought with half the ratio.
				r = ts.run(before, min(minAffected, (r.during.ratio()-before.ratio())/2))
				runs = append(runs, r)
				ts = ts[r.during.N:]
				continue
			}
			// A short baseline may underestimate the ratio. Doubling it keeps the cost at n log n.
			skip = min(r.during.N, before.N)
		}

		for _, t := range ts[:skip] {
			before.add(t)
		}

		ts = ts[skip:]
	}
	return runs
}

// run returns the run that starts at the first trial. It lasts while the given share of otherwise
// normal requests are hits.
func (ts trials) run(before tally, affected float64) comparison {
	drift := driftOf(before, affected)
	r := comparison{before: before, period: ts[:1]}
	var level, peak float64
	for i, t := range ts {
		level -= drift
		r.later++
		if t.hit {
			level++
			r.later = 0
		}
		if level <= max(0, peak-maxDrawdown) || i > 0 && t.time().Sub(ts[i-1].time()) > maxGap {
			r.later = len(ts) - len(r.period)
			break
		}
		if level > peak {
			r.period = ts[:i+1]
			peak = level
		}
	}

	r.during = r.period.tally()
	return r
}

// driftOf returns the ratio of hits if a share of the otherwise normal requests is affected.
func driftOf(before tally, affected float64) float64 {
	return before.ratio() + (1-before.ratio())*affected
}

// adjustedSignificance puts switches on the scale of other runs.
func (c comparison) adjustedSignificance() float64 {
	if c.switched() {
		return c.significance() + runSignificance - switchSignificance
	}
	return c.significance()
}

// replacedIn returns the decrease of misses at the start of a period, relative to the hits and in
// standard deviations of a Poisson count. Without recent trials, it returns 1 and 0.
func (ts trials) replacedIn(period evidence.Range) (share, score float64) {
	period.End = min(period.End, period.Start.Add(maxGap))
	previous := ts.compare(evidence.Range{Start: period.Start.Add(-maxGap), End: period.Start})
	if previous.during.N < minTrials {
		return 1, 0
	}

	before, during := previous.during, ts.compare(period).during
	scale := period.Duration().Seconds() / period.Start.Sub(previous.extent().Start).Seconds()
	expected := scale * (before.Weight - before.HitWeight)
	lost := expected - (during.Weight - during.HitWeight)
	variance := expected * (during.Weight/float64(during.N) + scale*before.Weight/float64(before.N))
	return lost / during.HitWeight, lost / math.Sqrt(variance)
}

// extent returns the range of the period, which must not be empty.
func (c comparison) extent() evidence.Range {
	return evidence.Range{Start: c.period[0].time() - 1, End: c.period[len(c.period)-1].time()}
}

func (c comparison) sustained() bool { return c.extent().Duration() >= minEpisode }

// ongoing reports whether the trials after a run are too few to show a recovery.
func (c comparison) ongoing() bool {
	miss := float64(c.during.N-c.during.Hits+1) / float64(c.during.N+2)
	return c.later < minTrials || math.Pow(miss, float64(c.later)) > recoveryP
}

// compareAround is like compare, but prefers a more significant run that is mostly in the fault or
// covers most of it. Fault times that come from users or coarse metrics are imprecise.
func (ts trials) compareAround(fault evidence.Range) comparison {
	given := ts.compare(fault)
	best := given
	for _, r := range ts.runs() {
		shared := r.period.compare(fault).during.N
		if 2*shared > min(r.during.N, given.during.N) && r.sustained() && r.significance() > best.significance() {
			best = r
		}
	}
	return best
}
