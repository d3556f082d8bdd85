package flow

import (
	"math"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// minTrials is the smallest number of hits in a run, and of trials before it.
	minTrials = 3
	// minAffected is the share of otherwise normal requests that sustains a run. It admits a fault
	// in one of three replicas.
	minAffected = 0.25
	// maxDrawdown is the decrease of the cumulative sum that ends a run: 16 consecutive misses.
	maxDrawdown = 16 * minAffected
	// maxGap is the longest time between two trials of a run.
	maxGap = 5 * time.Minute
	// minEpisode excludes pauses and restarts, which affect all concurrent requests at once.
	minEpisode = 10 * time.Second
	// minSwitch is the time after which a switch is more than a burst of related requests.
	minSwitch = 40 * time.Second
	// recoveryP is the probability of the misses after a run below which it has ended.
	recoveryP = 0.01

	// switchRatio is the ratio of hits from which a new behavior has replaced the old one.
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
	return c.before.n > 0 && c.before.hits == 0 && c.during.ratio() >= switchRatio
}

// run is a period with many hits, compared with the earlier trials outside runs.
type run struct {
	comparison
	// later is the number of trials after the run, or after the last hit if it may continue.
	later int
}

// runs returns the significant runs. Their ends are the maxima of a cumulative sum (Page, Biometrika
// 41, 1954).
func (ts trials) runs() []run { return ts.runsAfter(tally{}) }

// runsAfter is like runs, with additional trials in the baseline.
func (ts trials) runsAfter(before tally) (runs []run) {
	for len(ts) > 0 {
		skip := 1
		if ts[0].hit && before.n >= minTrials {
			n, later := ts.runLength(before.ratio(), minAffected)
			r := run{comparison{before, ts[:n].tally(), ts[:n]}, later}
			if r.during.hits >= minTrials && r.adjustedSignificance() >= runSignificance {
				// A ratio near minAffected falls below it by chance, so the end is sought with half the ratio.
				n, later = ts.runLength(before.ratio(), min(minAffected, (r.during.ratio()-before.ratio())/2))
				runs = append(runs, run{comparison{before, ts[:n].tally(), ts[:n]}, later})
				ts = ts[n:]
				continue
			}
			// A short baseline may underestimate the ratio. Doubling it keeps the cost at n log n.
			skip = min(n, before.n)
		}
		for _, t := range ts[:skip] {
			before.add(t)
		}
		ts = ts[skip:]
	}
	return runs
}

// runLength returns the length, at least 1, of the run that starts at the first trial. It lasts
// while the given share of otherwise normal requests are hits. later is run.later.
func (ts trials) runLength(usual, affected float64) (length, later int) {
	drift := usual + (1-usual)*affected
	length, sum, peak := 1, 0.0, 0.0
	for i, t := range ts {
		sum -= drift
		later++
		if t.hit {
			sum++
			later = 0
		}
		if sum <= max(0, peak-maxDrawdown) || i > 0 && t.time().Sub(ts[i-1].time()) > maxGap {
			return length, len(ts) - length
		}
		if sum > peak {
			length, peak = i+1, sum
		}
	}
	return length, later
}

// adjustedSignificance puts switches on the scale of other runs.
func (r run) adjustedSignificance() float64 {
	if r.switched() {
		return r.significance() + runSignificance - switchSignificance
	}
	return r.significance()
}

// replacedIn returns the decrease of misses at the start of a period, relative to the hits and in
// standard deviations of a Poisson count. Without recent trials, it returns 1 and 0.
func (ts trials) replacedIn(period evidence.Range) (share, score float64) {
	period.End = min(period.End, period.Start.Add(maxGap))
	previous := ts.compare(evidence.Range{Start: period.Start.Add(-maxGap), End: period.Start})
	if previous.during.n < minTrials {
		return 1, 0
	}
	before, during := previous.during, ts.compare(period).during
	scale := period.Duration().Seconds() / period.Start.Sub(previous.extent().Start).Seconds()
	expected := scale * (before.weight - before.hitWeight)
	lost := expected - (during.weight - during.hitWeight)
	variance := expected * (during.weight/float64(during.n) + scale*before.weight/float64(before.n))
	return lost / during.hitWeight, lost / math.Sqrt(variance)
}

// extent returns the range of the period, which must not be empty.
func (c comparison) extent() evidence.Range {
	return evidence.Range{Start: c.period[0].time() - 1, End: c.period[len(c.period)-1].time()}
}

func (r run) sustained() bool { return r.extent().Duration() >= minEpisode }

// ongoing reports whether the trials after r are too few to show a recovery.
func (r run) ongoing() bool {
	miss := float64(r.during.n-r.during.hits+1) / float64(r.during.n+2)
	return r.later < minTrials || math.Pow(miss, float64(r.later)) > recoveryP
}

// transient reports whether r is significant only as a switch, but soon switched back.
func (r run) transient() bool {
	return !r.ongoing() && r.significance() < runSignificance && r.extent().Duration() < minSwitch
}

func (r run) episode(kind symptom.Kind, entity, peer string) symptom.Episode {
	return symptom.Episode{
		Kind: kind, Entity: entity, Peer: peer, Range: r.extent(), Significance: r.adjustedSignificance(),
		Ongoing: r.ongoing(),
	}
}

// compareAround is like compare, but prefers a more significant run that is mostly in the fault or
// covers most of it. Fault times that come from users or coarse metrics are imprecise.
func (ts trials) compareAround(fault evidence.Range) run {
	given := ts.compare(fault)
	best := run{comparison: given}
	for _, r := range ts.runs() {
		shared := r.period.compare(fault).during.n
		if 2*shared > min(r.during.n, given.during.n) && r.sustained() && r.significance() > best.significance() {
			best = r
		}
	}
	return best
}
