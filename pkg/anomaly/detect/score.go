package detect

import "math"

// verdict is the score of one point. The zero value means not evaluated.
type verdict struct {
	at        int64
	evaluated bool
	score     float64 // signed; 0 below the minimum effect size
	value     float64
	expected  float64
	scale     float64 // in the unit of the value
}

// suspect reports whether the point may be part of an anomaly.
func (v verdict) suspect(threshold float64) bool {
	return v.evaluated && math.Abs(v.score) >= threshold/2
}

// evaluate scores a point by its smallest distance from the baseline.
func evaluate(k Kind, b *baseline, o tuning, p observation) verdict {
	if b.size() < o.MinBaseline {
		return verdict{}
	}
	median := b.median()
	// A short baseline underestimates the spread, so widen it (by a quarter for 8 points).
	inflation := 1 + 2/float64(b.size())
	floor := k.minScale(median, p.weight, p.interval) * inflation
	v := verdict{at: p.at, evaluated: true, value: p.value, expected: k.untransform(median)}
	robust := math.Max(floor, b.deviation()*inflation)
	v.scale = k.untransformScale(median, robust)
	if !k.reachesMinEffect(v.expected, p.value, p.weight) {
		return v
	}
	v.score = closerToZero((p.y-median)/robust, (p.y-b.ewma.mean)/math.Max(floor, b.ewma.deviation(o.Alpha)))
	if p.trials > 0 && b.trials > 0 {
		v.score = closerToZero(v.score, countScore(k, p.events, p.trials, b.events, b.trials))
	}
	return v
}

// closerToZero returns the value closer to zero, or zero if the signs differ.
func closerToZero(a, b float64) float64 {
	if a*b <= 0 || math.IsNaN(a) || math.IsNaN(b) {
		return 0
	}
	return math.Copysign(math.Min(math.Abs(a), math.Abs(b)), a)
}

const (
	// recentVerdicts is the number of recent verdicts considered.
	recentVerdicts = 5
	// maxContribution caps one verdict, in thresholds, so that an outlier and a barely suspect
	// point cannot open an anomaly: (0.9 + 0.5)/√2 < 1.
	maxContribution = 0.9
)

// shouldOpen applies the opening rule from the package comment to the verdicts, oldest first. It also
// returns the signed Stouffer sum and the first contributing verdict.
func shouldOpen(recent []verdict, threshold float64) (strength float64, first verdict, open bool) {
	last := recent[len(recent)-1]
	agree, sum := 0, 0.0
	for back := 1; back <= len(recent); back++ {
		v := recent[len(recent)-back]
		if !v.suspect(threshold) || v.score*last.score <= 0 {
			continue
		}
		agree++
		sum += math.Copysign(math.Min(math.Abs(v.score), maxContribution*threshold), v.score)
		if z := sum / math.Sqrt(float64(agree)); 2*agree > back && math.Abs(z) > math.Abs(strength) {
			strength, first = z, v
			open = agree >= 2 && math.Abs(z) >= threshold
		}
	}
	return strength, first, open
}
