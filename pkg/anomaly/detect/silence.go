package detect

import "math"

const (
	// minGaps is the history that the silence test needs, and minSilence its lowest limit in points.
	minGaps, minSilence = 10, 12
	// silenceDeviations gives exponentially distributed gaps a tail probability of about 3e-7.
	silenceDeviations = 14
	// longestMemory is the number of points over which the longest gap decays.
	longestMemory = 20_000
)

// silence learns the gaps between the nonzero points of a rate, measured in points. At low rates a
// single zero is normal, so only the length of a run of zeros shows that the events have stopped.
type silence struct {
	start                   int64   // time of the first zero of the current run
	zeros, gaps             float32 // length of the run, and number of gaps learned
	mean, variance, longest float32 // of the gaps
	value                   float32 // mean of the nonzero points
}

// limit returns the length at which a run is anomalous. It is infinite unless the history is at least
// twice as long, because the events may have been temporary.
func (q *silence) limit() float32 {
	deviation := float32(math.Sqrt(float64(q.variance))) * (1 + minGaps/max(q.gaps, 1))
	limit := max(minSilence, 3*q.longest, q.mean+silenceDeviations*deviation)
	if q.gaps < minGaps || q.gaps*q.mean < 2*limit {
		return float32(math.Inf(1))
	}
	return limit
}

// learn adds the gap that a nonzero value ends. An outage raises the limit only moderately.
func (q *silence) learn(value float32) {
	gap := min(q.zeros+1, q.limit()/2)
	q.gaps++
	weight, diff := 1/min(q.gaps, countMemory), gap-q.mean
	q.mean += weight * diff
	q.variance = (1 - weight) * (q.variance + weight*diff*diff)
	q.longest = max(gap, q.longest*(1-gap/longestMemory))
	q.value += weight * (value - q.value)
}

// scoreSilence replaces the verdict if the rate has been zero for unusually long.
func (s *Series) scoreSilence(v *verdict) {
	q := s.silence
	if v.value > 0 {
		if !s.episode.open || !s.episode.anomaly.Up {
			q.learn(float32(v.value))
		}

		q.zeros = 0
		return
	}
	if q.zeros++; q.zeros == 1 {
		q.start = v.at
	}

	score := Threshold * math.Sqrt(float64(q.zeros/q.limit())) * s.sensitivity
	if score < max(Threshold, v.score) {
		return
	}

	v.opens = true
	v.pattern = LevelShift
	v.expected = float64(q.value / q.mean)
	v.z = -score / s.sensitivity
	v.score = score
	v.combined = score
	s.episode.onset = q.start
}
