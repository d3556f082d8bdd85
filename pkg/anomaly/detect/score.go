package detect

import "math"

// scoreWithModel scores a point by its z-score, bounded by the count model and the minimum effect.
func (s *Series) scoreWithModel(v *verdict, ev *evidence, o *observation) {
	if !s.kind.reachesMinEffect(v.expected, o) {
		v.z = 0
	} else if o.trials > 0 && s.trials > 0 {
		events := s.events
		if s.forecaster.best != steady {
			events = max(v.expected, 0) * s.trials
		}

		v.z = closerToZero(v.z, countScore(s.kind, o.events, o.trials, events, s.trials))
	}
	s.recent.add(v.z * s.sensitivity)
	v.score, v.combined = math.Abs(v.z)*s.sensitivity, s.recent.combined()
	v.opens = v.combined >= Threshold
	if s.statistics.points < maturePoints {
		return
	}
	// Bursts that are usual for the series do not open an anomaly, and small sustained changes do.
	v.opens = v.opens && max(ev.strengths[zScore], ev.strengths[run], ev.strengths[shortEWMA]) >= 0.8
	if drift := min(ev.strengths[longEWMA], math.Abs(s.statistics.long)/2, v.score/2); drift >= 1 && !v.opens {
		v.opens = true
		v.pattern = Drift
		v.combined = Threshold * drift
		v.score = max(v.score, v.combined)
	}
}

// scoreGauge scores a point by the statistic that is highest relative to its learned limit.
func (s *Series) scoreGauge(v *verdict, ev *evidence) {
	strength := s.repeats.strength()
	v.pattern = Flatline
	// At short intervals, waiting for confirmation costs little and isolated outliers are frequent.
	discount := 1.0
	if s.step < 45 {
		discount = 0.5
	}

	for i, x := range &ev.strengths {
		if i < run {
			x *= discount
		}
		if i <= run && x > 0.5 {
			x = min(x, s.countBound(v))
		}
		if x > strength {
			strength, v.pattern = x, tests[i].pattern
		}
	}

	v.score = min(Threshold*strength, maxScore)
	v.combined, v.opens = v.score, strength >= 1+s.episode.holdOff
}

// smooth returns the reported score, which ranks sustained deviations above isolated ones.
func (s *Series) smooth(v *verdict) float64 {
	score := v.score
	if score > Threshold {
		score = Threshold * (1 + math.Log(score/Threshold))
	}
	if s.episode.open && s.episode.normal == 0 {
		score = max(score, Threshold)
	}

	s.smoothed += (min(score, 2*Threshold) - s.smoothed) / 6
	score = 0.7*s.smoothed + 0.3*score
	if v.opens {
		return max(score, Threshold)
	}
	return score
}
