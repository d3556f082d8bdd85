package detect

import "math"

// closeAfter is the number of consecutive normal points that close an anomaly.
const closeAfter = 3

// After an anomaly, the limits are higher by the fraction holdOff, which decays over holdOffPoints.
const holdOff, holdOffPoints = 0.5, 100

// episode is the state of the current or latest anomaly.
type episode struct {
	anomaly  Anomaly
	open     bool
	severe   bool    // it was severe soon after it opened
	points   int32   // anomalous points since it opened
	normal   int32   // consecutive normal points
	onset    int64   // time of the first of the recent suspect points, or 0
	size     float64 // recent mean distance from the forecast, in standard deviations
	accepted float64 // progress from 0 to 1 towards becoming the new baseline
	holdOff  float64 // decaying increase of the limits after an anomaly, against flapping
}

// updateAnomaly opens, extends or closes the anomaly.
func (s *Series) updateAnomaly(v *verdict, ev *evidence) Change {
	e := &s.episode
	if !e.open {
		e.holdOff = max(0, e.holdOff-holdOff/holdOffPoints)
		e.trackOnset(v)
		if !v.opens {
			return None
		}
		s.begin(v)
		return Opened
	}
	if !s.continues(v, ev) {
		required := int32(closeAfter)
		if !s.kind.hasNoiseModel() && e.size < 4 && e.anomaly.Pattern != Flatline {
			required = 5
		}
		if e.normal++; e.normal < required {
			return None
		}
		s.end(v.at)
		return Closed
	}
	s.extend(v)
	if e.accepted += s.step / s.acceptAfter(v, ev); e.accepted < 1 {
		return Extended
	}
	s.accept()
	s.end(v.at)
	return Closed
}

// trackOnset remembers when the current run of suspect points began, tolerating one normal point.
func (e *episode) trackOnset(v *verdict) {
	if math.Abs(v.z) >= suspectScore || v.opens {
		e.normal = 0
		if e.onset == 0 {
			e.onset = v.at
		}
	} else if e.normal++; e.normal > 1 {
		e.onset, e.normal = 0, 0
	}
}

func (s *Series) begin(v *verdict) {
	a := Anomaly{Pattern: v.pattern, Up: v.z > 0, Start: s.episode.onset}
	if v.pattern == Variance {
		a.Up = s.statistics.rough > s.statistics.usualRough
	}

	s.episode = episode{anomaly: a, open: true, size: math.Abs(v.z)}
	s.extend(v)
}

// continues reports whether a point belongs to the open anomaly.
func (s *Series) continues(v *verdict, ev *evidence) bool {
	e := &s.episode
	z := v.z
	if !e.anomaly.Up {
		z = -z
	}

	switch {
	case e.anomaly.Pattern == Flatline:
		return s.repeats.length > 0
	case e.anomaly.Pattern == Variance:
		return ev.strengths[roughness] >= 0.7
	case s.kind.hasNoiseModel() && e.anomaly.Pattern != Drift:
		return z*s.sensitivity >= suspectScore
	}
	return z >= clamp(e.size*0.4, 1, 3)
}

// extend adds a point to the open anomaly, whose score is always at least the threshold.
func (s *Series) extend(v *verdict) {
	e, a := &s.episode, &s.episode.anomaly
	e.size += (math.Abs(v.z) - e.size) / 4
	if v.severe && e.points < 16 {
		e.severe = true
	}

	e.normal = 0
	a.Last = v.at
	if e.points++; e.points > 5 && a.Pattern == Spike {
		a.Pattern = LevelShift
	}

	if v.score > a.Score || a.Score == 0 {
		a.Score = max(v.score, Threshold)
		a.Value = v.value
		a.Expected = v.expected
		a.Scale = v.spread
	}

	a.Confidence = max(a.Confidence, confidence(v.combined, int(min(s.forecaster.points, 240)), max(1, day/s.step)))
}

// acceptAfter returns the seconds after which a deviation of the current size becomes the baseline.
// It is longer for larger deviations and for longer histories, but ends before the daily profile
// predicts the deviation.
func (s *Series) acceptAfter(v *verdict, ev *evidence) float64 {
	// A moderate change within the usual range, such as on a holiday, is not an outage.
	varies := s.forecaster.best == daily || s.forecaster.best == local
	moderate := math.Abs(v.value-v.expected) < max(math.Abs(v.value), math.Abs(v.expected))/2
	withinUsualRange := varies && math.Abs(ev.values[extreme]) < ev.limits[extreme]
	if moderate && withinUsualRange && s.episode.anomaly.Pattern <= Drift {
		return max(12*s.step, 2*hour)
	}

	longest := clamp(20*s.forecaster.points*s.step, 4*hour, 20*hour)
	return max(12*s.step, longest*clamp(square(s.episode.size/outageSize), 0.2, 1))
}

// accept makes the behavior during the open anomaly the baseline.
func (s *Series) accept() {
	s.forecaster.rebase()
	s.events, s.trials = 0, 0
	s.repeats.longest = max(s.repeats.longest, s.repeats.length)
	if s.repeats.length > 0 {
		s.repeats.changes = 0
	}
	if s.episode.anomaly.Pattern == Variance {
		s.statistics.usualRough = s.statistics.rough
	}
}

func (s *Series) end(at int64) {
	s.episode = episode{anomaly: s.episode.anomaly, holdOff: holdOff}
	s.episode.anomaly.End = at
	s.recent = recentScores{}
	if s.excess != nil {
		*s.excess = excess{}
	}
	s.statistics.clearAverages()
}
