package flow

import (
	"math"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/profile"
)

// test is a cumulative sum (Page, Biometrika 41, 1954) of the violations of one rule. It is pending until it fires.
type test struct {
	Rule rule
	// Range ends with the last violation, and Seen is the time of the last trial.
	Range evidence.Range
	Seen  evidence.Time
	// Opened is as in Change.
	Opened evidence.Time
	// Usual is what the profile had at the start, and During counts the later trials.
	Usual, During tally
	// HitRate and MissRate are the violating and the conforming requests per second just before the start.
	HitRate, MissRate float64
	// Level is the sum while the test is pending. Health is the evidence of a recovery once it fires, as a natural
	// logarithm of a likelihood ratio.
	Level, Health float64
	// Ratio is that of the violations among the recent trials.
	Ratio float64
	// Significance is 0 until it has reached Threshold and the test has fired.
	Significance, Threshold float64
}

// newTest returns the test of a rule, or nil if the rule is no invariant of the usual paths.
func newTest(r rule, usual *profile.Paths) *test {
	all, recent := r.tally(usual)

	// The mix of requests follows the time of day.
	all.HitWeight = max(all.HitWeight, recent.ratio()*all.Weight)

	if !all.isInvariant() || !r.isOrdered(usual) {
		return nil
	}

	// Each path has steps of its own that can be skipped (Bonferroni).
	threshold := float64(runSignificance)
	if r.isOmission() {
		threshold += math.Log10(float64(len(usual.Usual)))
	}

	seconds := max(1, usual.RecentSeconds)

	return &test{
		Rule: r, Range: evidence.Range{Start: usual.Seen - 1}, Usual: all, Threshold: threshold,
		HitRate: recent.HitWeight / seconds, MissRate: (recent.Weight - recent.HitWeight) / seconds,
	}
}

func (t *test) isFiring() bool { return t.Significance > 0 }

func (t *test) comparison() comparison { return comparison{before: t.Usual, during: t.During} }

func (t *test) add(next trial) {
	t.Seen = next.time()
	t.During.add(next)

	if t.isFiring() {
		t.addHealth(next.hit)
		return
	}

	// The reference value lies halfway between the two hypotheses.
	t.Level -= driftOf(t.Usual, minAffected/2)

	if next.hit {
		t.Level = min(t.Level+1, maxDrawdown)
		t.Range.End = t.Seen
		t.Ratio = float64(t.During.Hits) / float64(t.During.N)
	}
}

// addHealth weighs the usual ratio of violations against that of the change.
func (t *test) addHealth(isHit bool) {
	const recentTrials = 50

	usual := t.Usual.ratio()
	changed := max(min(t.Ratio, switchRatio), driftOf(t.Usual, minAffected/2))

	weight := 1 / float64(min(t.During.N, recentTrials))
	t.Ratio -= weight * t.Ratio

	if !isHit {
		t.Health += math.Log((1 - usual) / (1 - changed))
		return
	}

	t.Ratio += weight
	t.Health = max(0, t.Health+math.Log(usual/changed))

	if t.Health == 0 {
		t.Range.End = t.Seen
	}
}

// hasRecovered reports whether a firing test has enough evidence of health. Each violation may be followed by
// conforming requests by chance, so a longer change needs more (Bonferroni).
func (t *test) hasRecovered() bool {
	return t.Health >= math.Log(float64(t.During.Hits)/recoveryP) && t.Seen.Sub(t.Range.End) >= minEpisode
}

// isRejected reports whether a pending test has lost its evidence at a time, or has not fired for too long.
func (t *test) isRejected(now evidence.Time) bool {
	// A profile with few requests may have missed a usual path.
	outweighsProfile := t.During.N >= 3*(t.Usual.N+minTrials)
	isStale := now.Sub(t.Seen) > maxGap || now.Sub(t.Range.Start) > evidence.History

	return !t.isFiring() && (t.Level <= 0 || outweighsProfile || isStale)
}

// isGradual reports whether violations have certainly become more common, but not by enough. A further rise is then
// compared with that level, as it must be for a cache that fills.
func (t *test) isGradual() bool {
	c := t.comparison()
	return !c.grewBy(minPathGrowth) && c.significance() >= evenSignificance
}

// isSignificant reports whether the violations have lasted, and neither chance nor the mix of requests explains them.
func (t *test) isSignificant() bool {
	c := t.comparison()
	if t.During.Hits < minTrials || t.Range.Duration() < minEpisode || !c.breaksInvariant() {
		return false
	}

	seconds := t.Range.Duration().Seconds()

	// The ratio also rises if conforming requests stop arriving.
	hasGrown := t.During.HitWeight >= minShareGrowth*t.HitRate*seconds

	lost := t.MissRate*seconds - (t.During.Weight - t.During.HitWeight)
	isAdded := t.Rule.isOmission() && c.isAddedTraffic(lost/t.During.HitWeight)

	// The low threshold of a switch does not allow for many looks at the same run.
	significance := c.significance()
	if t.Range.Duration() <= maxGap {
		significance = c.adjustedSignificance()
	}

	return hasGrown && !isAdded && significance >= t.Threshold
}
