package detect

import "math"

const (
	// suspectScore is the score from which a point may be part of an anomaly.
	suspectScore = Threshold / 2
	// maxContribution caps one score, so that an outlier and a barely suspect point cannot open an
	// anomaly: (0.9 + 0.5)/√2 < 1.
	maxContribution = 0.9 * Threshold
)

// recentScores holds the signed scores of the last points, newest first.
type recentScores [5]float32

func (r *recentScores) add(score float64) {
	*r = recentScores{float32(score), r[0], r[1], r[2], r[3]}
}

// combined returns the highest Stouffer sum Σz/√n over the suspect points that agree in sign with
// the newest one and are the majority since the first of them.
func (r *recentScores) combined() float64 {
	var best, agree, sum float64
	for back, score := range r {
		if size := math.Abs(float64(score)); size >= suspectScore && score*r[0] > 0 {
			agree++
			sum += min(size, maxContribution)
			if 2*agree > float64(back+1) {
				best = max(best, sum/math.Sqrt(agree))
			}
		}
	}
	return best
}
