package detect

import "math"

const (
	// minPoints is the number of points required for scoring.
	minPoints = 8
	// maturePoints is the number of points from which learned limits apply to kinds with a noise model.
	maturePoints = 720
	// countMemory is the number of points that the count models average.
	countMemory = 240.0
	// burstPoints is the length up to which an anomaly raises the limits, in case it recurs.
	burstPoints = 4
	// outageSize is the z-score from which a deviation is kept out of the baseline for longest.
	outageSize = 8
	// highWidening is the widening above which a forecast is much less certain than usual.
	highWidening = 1.5
	// Transformed values and scales are bounded so that their sums and ratios fit a float32.
	maxMagnitude, minScale = 1e30, 1e-30
	maxScore               = 1e6
)

// verdict is the evaluation of one observation.
type verdict struct {
	at              int64
	value, expected float64 // in the unit of the value
	spread          float64 // likewise
	z               float64 // signed distance from the forecast; 0 below the minimum effect size
	score           float64
	combined        float64 // evidence of the recent points together, on the scale of score
	pattern         Pattern
	severe          bool // far outside the long-term behavior
	withheld        bool // not learned, because it may be part of an anomaly
	opens           bool
}

// process evaluates an observation, updates the anomaly and learns from the observation.
func (s *Series) process(o *observation) Result {
	gap := s.advance(o)
	t, y := float64(o.at)/1e9, clip(o.y-s.origin, maxMagnitude)
	var p forecast
	s.forecaster.predict(&p, t, gap, s.scaleFloor(o, s.origin+s.forecaster.models[steady].level))
	if s.seeded > 0 {
		y -= s.adoptLevel(p.expected, y)
	}
	s.adjustForecast(&p, t, y)
	level := s.origin + p.expected
	s.expected = s.kind.untransform(level)
	floor := s.scaleFloor(o, level)
	// A short history underestimates the spread, so widen it (by a quarter for 8 points).
	scale := max(s.forecaster.scale, floor/p.widening) * (1 + 2/max(s.forecaster.points, 1))
	if j := s.updateSchedule(o, t, y); j != nil && !s.episode.open {
		// Only the profiles learn a run. Limits that included it would accept it at any time.
		s.forecaster.observe(&p, t, y, s.step, s.age, 0)
		return s.scheduledResult(j, scale)
	}

	e := (y - p.expected) / p.widening
	var ev evidence
	s.statistics.test(&ev, y, e, scale)
	s.dropArtifacts(&ev, &p)
	y = s.shrink(o, y, p.expected)
	s.forecaster.observe(&p, t, y, s.step, s.age, float64(s.episode.points)*s.step)

	var r Result
	v := verdict{at: o.at, value: o.value, expected: s.expected, spread: s.kind.untransformScale(level, scale*p.widening)}
	if s.forecaster.points >= minPoints {
		v.z = clip(e/scale, maxScore)
		if s.kind.hasNoiseModel() {
			s.scoreWithModel(&v, &ev, o)
		} else {
			s.scoreGauge(&v, &ev)
		}
		if v.opens && !s.episode.open && s.forecaster.revert(y-p.expected) {
			s.recent = recentScores{}
			s.statistics.clearAverages()
			return Result{}
		}
		if s.kind == Ratio {
			s.scoreExcess(&v, o)
		}
		if s.silence != nil {
			s.scoreSilence(&v)
		}

		v.severe = (v.opens || s.episode.open) && s.forecaster.distance(&p, y, floor) >= 5
		r = Result{Scored: true, Expected: s.expected, Change: s.updateAnomaly(&v, &ev), Score: s.smooth(&v)}
		r.Lower, r.Upper = s.band(level, scale*p.widening)
	}

	frozen := s.frozen(&v)
	switch {
	case !frozen || s.episode.points <= burstPoints:
		s.statistics.record(&ev)
	case s.episode.points >= 2*burstPoints && s.episode.size >= outageSize:
		s.statistics.discardBlock(&ev)
	}
	if !frozen && r.Change != Closed {
		s.learn(o, &p, y, floor)
	}
	return r
}

// adjustForecast corrects the forecast for recurring changes that the selected model lacks.
func (s *Series) adjustForecast(p *forecast, t, y float64) {
	missing := s.schedule.missesRun(t, s.step)
	// The cyclic model predicts the missing run, but is rarely selected because runs are not scored.
	if missing && !math.IsNaN(p.byModel[cyclic]) {
		p.expected = p.byModel[cyclic]
		p.widening = 1
		return
	}
	// A profile averages a run over its bins, so it is wrong just before and after the run.
	if !missing && p.widening > highWidening && s.schedule.sharesBin(t, s.step) {
		p.expected = float64(s.schedule.level)
		p.widening = clamp(ratio(float64(s.schedule.scale), s.forecaster.scale), 1, maxMagnitude)
	}
	s.forecaster.explain(p, y)
}

// updateSchedule adds an observation to the schedule and returns the job that explains it, or nil.
func (s *Series) updateSchedule(o *observation, t, y float64) *job {
	if s.forecaster.points < minPoints {
		return nil
	}

	floor := s.scaleFloor(o, s.origin+float64(s.schedule.level))
	if confirmed := s.schedule.add(t, y, s.step, floor); confirmed {
		s.statistics.restart() // the limits include the first runs
	}
	return s.schedule.running(t, y, s.step)
}

// scheduledResult returns the result for a point of a run of j. The band extends from the level to
// the highest accepted peak.
func (s *Series) scheduledResult(j *job, scale float64) Result {
	level := s.origin + float64(s.schedule.level)
	peak := float64(j.peak)
	s.expected = s.kind.untransform(level + peak)
	r := Result{Scored: true, Expected: s.expected, Score: s.smooth(&verdict{})}
	r.Lower, _ = s.band(level+min(0, runMargin*peak), scale)
	_, r.Upper = s.band(level+max(0, runMargin*peak), scale)
	return r
}

// dropArtifacts clears the evidence that the forecasting model itself causes.
func (s *Series) dropArtifacts(ev *evidence, p *forecast) {
	if s.forecaster.best == linear {
		ev.strengths[extreme] = 0 // a trend reaches new extremes all the time
	}
	if p.widening > highWidening && ev.values[roughness] < 0 {
		ev.strengths[roughness] = 0 // the errors are small because they were scaled down
	}
}

// shrink returns the value to learn. A rate from a much smaller sample than usual has proportionally
// less weight.
func (s *Series) shrink(o *observation, y, expected float64) float64 {
	enough := s.trials / clamp(s.forecaster.points, 1, countMemory) / 4
	if s.kind != Rate || o.trials == 0 || o.trials >= enough {
		return y
	}
	return expected + (y-expected)*o.trials/enough
}

// advance updates the clocks and the resolution and returns the seconds since the last observation.
func (s *Series) advance(o *observation) (gap float64) {
	if s.forecaster.points == 0 {
		s.origin = o.y
		s.repeats.previous = o.value
		s.step = 1
	} else if s.seeded < seedPoints {
		gap = seconds(s.observedAt, o.at)
		if s.age == 0 {
			s.step = gap
		}

		s.step = smoothInterval(s.step, gap)
		s.age += min(gap, 3*s.step)
		s.repeats.add(o.value)
	}

	s.observedAt = o.at
	return gap
}

// scaleFloor returns the minimum scale. For a gauge, this is about the standard deviation that a few
// changes of the smallest size would give its history.
func (s *Series) scaleFloor(o *observation, level float64) float64 {
	if s.kind.hasNoiseModel() {
		return clamp(s.kind.minScale(level, o.weight, o.interval), minScale, maxMagnitude)
	}

	floor := s.repeats.resolution * clamp(3/math.Sqrt(s.forecaster.points+1), 0.1, 0.5)
	return clamp(max(floor, 1e-14*math.Abs(level), 1e-6*math.Abs(level-s.origin)), minScale, maxMagnitude)
}

// band returns the range of three standard deviations around a transformed level.
func (s *Series) band(level, scale float64) (lower, upper float64) {
	lower, upper = s.kind.untransform(level-3*scale), s.kind.untransform(level+3*scale)
	if s.kind.hasNoiseModel() {
		lower = max(lower, min(0, s.expected))
	}
	return lower, upper
}

// frozen reports whether an observation is withheld from the baseline.
func (s *Series) frozen(v *verdict) bool {
	e := &s.episode
	if s.kind.hasNoiseModel() {
		isEarlyOnset := e.onset == v.at && s.forecaster.points < 64
		return e.open || v.withheld || isEarlyOnset
	}

	if !e.open { // an outlier that awaits confirmation would distort a short history
		return s.forecaster.points < 2*warmUpPoints && math.Abs(v.z) >= outageSize && seconds(e.onset, v.at) < 2.5*s.step
	}

	// Until the daily profile is known, a gradual change is likely to be part of it.
	return e.severe || s.age > 3*day
}

// learn adds a normal observation to the baseline.
func (s *Series) learn(o *observation, p *forecast, y, floor float64) {
	const retained = 1 - 1/countMemory
	s.events, s.trials = retained*s.events+o.events, retained*s.trials+o.trials
	s.forecaster.learn(p, y, s.step, floor)
	if s.statistics.learn(y, s.step, s.falseAlarmsPerDay) && s.forecaster.choose(s.step, floor) {
		s.statistics.restart()
	}
	if s.forecaster.points == minPoints {
		s.recenter(o)
	}
}

// recenter moves the origin from the first value, which can be an outlier, to the median, and
// discards the errors of the forecasts so far.
func (s *Series) recenter(o *observation) {
	f := &s.forecaster
	median := f.models[steady].level
	s.origin += median
	*f = forecaster{points: f.points, first: f.first}
	for i := range minPoints {
		f.first[i] -= median
	}
	f.warmUp(s.scaleFloor(o, s.origin))
	s.schedule = schedule{scale: float32(f.scale)}
	s.statistics = statistics{points: f.points, trialFactor: s.statistics.trialFactor, rough: f.scale, usualRough: f.scale}
}
