package detect

const (
	// Points with more than maxExcessTrials observations are significant on their own.
	maxExcessTrials = 100
	// minExcessPoints is the number of elevated points that distinguishes a run from a burst.
	minExcessPoints = 6
	// maxSurplus bounds the CUSUM and the contribution of one point, in events.
	maxSurplus = 4
)

// excess pools a run of points in which a ratio is elevated. A CUSUM (Page 1954) delimits the run.
type excess struct {
	start                 int64
	baseRatio, baseTrials float32 // before the run
	events, trials        float32
	surplus               float32 // events above the reference ratio
	points                int32   // above the reference ratio
	opened                bool    // the run opened the current anomaly
}

func (x *excess) add(events, trials float32) {
	reference := 2*x.baseRatio + 0.02
	if x.opened {
		reference = (x.baseRatio + x.events/x.trials) / 2
	}
	if events > reference*trials {
		x.points++
	}

	events = min(events, reference*trials+maxSurplus)
	x.events, x.trials = x.events+events, x.trials+trials
	x.surplus = min(max(x.surplus+events-reference*trials, 0), maxSurplus)
}

func (x *excess) score() float64 {
	return countScore(Ratio, float64(x.events), float64(x.trials), float64(x.baseRatio*x.baseTrials), float64(x.baseTrials))
}

// scoreExcess detects a sustained increase of a ratio whose points have too few observations to be
// significant individually, such as two errors in every 15 requests.
func (s *Series) scoreExcess(v *verdict, o *observation) {
	x := s.excess
	alreadyDetected := s.episode.open || v.opens
	unsuitable := o.trials > maxExcessTrials || s.trials == 0
	if !x.opened && (alreadyDetected || unsuitable) {
		*x = excess{}
		return
	}

	if !x.opened && x.surplus == 0 {
		*x = excess{start: o.at, baseRatio: float32(max(s.events/s.trials, v.expected)), baseTrials: float32(s.trials)}
	}

	if x.add(float32(o.events), float32(o.trials)); x.surplus == 0 {
		return
	}

	z := x.score()
	v.withheld = z >= suspectScore && x.points > 1
	if !x.opened && (x.points < minExcessPoints || !(z*s.sensitivity >= Threshold)) {
		return
	}

	x.opened, s.episode.onset = true, x.start
	v.opens = true
	v.pattern = LevelShift
	if z > v.z {
		v.z = z
		v.score = z * s.sensitivity
		v.combined = z * s.sensitivity
		v.value, v.expected = float64(x.events/x.trials), float64(x.baseRatio)
	}
}
