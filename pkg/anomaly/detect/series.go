package detect

import (
	"math"
	"slices"
)

// recentPoints is the number of points from which the reporting interval is estimated.
const recentPoints = 10

// Point is one value at the end of its interval.
type Point struct {
	At     int64 // Unix ns
	Value  float64
	Weight float64 // number of observations, or 0 if unknown
	// Exposure is the seconds that a rate covers times its sampling probability, or 0 if unknown.
	Exposure float64
}

// Status reports whether a point was accepted.
type Status int

// Results of Add.
const (
	Accepted  Status = iota
	Late             // at or before the last point
	NotFinite        // the value or weight is NaN or infinite, or the weight is negative
)

// Change is the effect of a point on its series' anomaly.
type Change int

// Anomaly transitions.
const (
	None Change = iota
	Opened
	Extended
	Closed
)

// Anomaly is an interval in which a series deviates from its baseline. Times are in Unix
// nanoseconds.
type Anomaly struct {
	Pattern    Pattern
	Up         bool
	Score      float64 // peak absolute score
	Value      float64 // value at the peak
	Expected   float64 // baseline median at the peak
	Scale      float64 // baseline spread, in the unit of the value
	Confidence float64 // highest confidence so far
	Start      int64
	Last       int64
	End        int64 // 0 while the anomaly is open
}

// Series detects anomalies in one time series. It is not safe for concurrent use.
type Series struct {
	verdict      verdict
	latest       Anomaly
	kind         Kind
	options      tuning
	base         baseline
	points       []Point // oldest first, at most recentPoints
	accumulator  accumulator
	guard        []guardedPoint
	recent       []verdict // most recent evaluated points
	open         *Anomaly
	normalStreak int      // consecutive normal points during the open anomaly
	excluded     []sample // anomalous points withheld from the baseline
}

// observation is one point, or several accumulated ones, ready for scoring.
type observation struct {
	at       int64
	value    float64
	weight   float64
	interval float64 // seconds
	sample
}

// guardedPoint is a point that has not joined the baseline yet.
type guardedPoint struct {
	sample
	at      int64
	suspect bool
}

// New returns an empty series of the given kind.
func New(k Kind, _ Options) *Series {
	o := settings()
	return &Series{kind: k, options: o, base: baseline{window: o.Window}}
}

// Clone returns an independent copy.
func (s *Series) Clone() *Series {
	c := *s
	c.base.fifo, c.base.sorted = slices.Clone(s.base.fifo), slices.Clone(s.base.sorted)
	c.points, c.guard = slices.Clone(s.points), slices.Clone(s.guard)
	c.recent, c.excluded = slices.Clone(s.recent), slices.Clone(s.excluded)
	if s.open != nil {
		open := *s.open
		c.open = &open
	}
	return &c
}

// Expected returns the median of the baseline and whether the baseline is long enough for scoring.
func (s *Series) Expected() (float64, bool) {
	return s.kind.untransform(s.base.median()), s.base.size() >= s.options.MinBaseline
}

// LastAt returns the time of the latest point, or 0 if there is none.
func (s *Series) LastAt() int64 {
	if len(s.points) == 0 {
		return 0
	}
	return s.points[len(s.points)-1].At
}

// Due returns the Unix ns at which the next point is overdue: three mean intervals after the last.
func (s *Series) Due() int64 { return s.LastAt() + int64(3*meanGap(s.points)) }

// Open returns the open anomaly, or nil.
func (s *Series) Open() *Anomaly { return s.open }

// Add processes a point. If the anomaly changed, it also returns its new state.
func (s *Series) add(p Point) (Status, Change, Anomaly) {
	switch {
	case !finite(p.Value) || !finite(p.Weight) || p.Weight < 0:
		return NotFinite, None, Anomaly{}
	case len(s.points) > 0 && p.At <= s.LastAt():
		return Late, None, Anomaly{}
	}
	gap := 0.0
	if len(s.points) > 0 {
		gap = float64(p.At-s.LastAt()) / 1e9
	}
	s.appendHistory(p)
	if s.kind == DisplayOnly {
		return Accepted, None, Anomaly{}
	}
	o, enough := s.accumulator.add(s.kind, p, gap)
	if !enough {
		return Accepted, None, Anomaly{}
	}
	v := evaluate(s.kind, &s.base, s.options, o)
	s.verdict = v
	change, a := s.applyVerdict(v)
	if accepted := s.updateBaseline(o, v); accepted && s.open != nil {
		change, a = Closed, s.end(o.at)
	}
	return Accepted, change, a
}

// Resolve ends the open anomaly at the given time because the series is idle.
func (s *Series) Resolve(at int64) (Change, Anomaly) {
	if s.open == nil {
		return None, Anomaly{}
	}
	return Closed, s.end(at)
}

func (s *Series) appendHistory(p Point) {
	if len(s.points) == recentPoints {
		copy(s.points, s.points[1:])
		s.points = s.points[:len(s.points)-1]
	}
	s.points = append(s.points, p)
}

// applyVerdict applies one verdict to the anomaly state.
func (s *Series) applyVerdict(v verdict) (Change, Anomaly) {
	if !v.evaluated {
		return None, Anomaly{}
	}
	if len(s.recent) == recentVerdicts {
		s.recent = append(s.recent[:0], s.recent[1:]...)
	}
	s.recent = append(s.recent, v)
	strength, first, opens := shouldOpen(s.recent, s.options.Threshold)
	if s.open == nil {
		if !opens {
			return None, Anomaly{}
		}
		s.open, s.normalStreak = &Anomaly{Up: v.score > 0, Start: first.at}, 0
		s.extend(first, strength)
		s.extend(v, strength)
		return Opened, *s.open
	}
	if v.suspect(s.options.Threshold) && v.score > 0 == s.open.Up {
		s.normalStreak = 0
		s.extend(v, strength)
		return Extended, *s.open
	}
	if s.normalStreak++; s.normalStreak >= s.options.CloseAfter {
		return Closed, s.end(v.at)
	}
	return None, Anomaly{}
}

// extend adds a verdict to the open anomaly, whose score is always at least the threshold.
func (s *Series) extend(v verdict, strength float64) {
	a := s.open
	a.Last = v.at
	score := math.Abs(v.score)
	if a.Score == 0 || score > a.Score {
		a.Score, a.Value, a.Expected, a.Scale = score, v.value, v.expected, v.scale
	}
	a.Score = math.Max(a.Score, s.options.Threshold)
	a.Confidence = math.Max(a.Confidence, confidence(strength, s.base.size(), pointsPerDay(s.points)))
}

func (s *Series) end(at int64) Anomaly {
	a := *s.open
	a.End = at
	s.open, s.normalStreak, s.excluded = nil, 0, nil
	s.recent = s.recent[:0]
	return a
}

// updateBaseline moves a point through the guard and reports whether the deviation has become the
// new level.
func (s *Series) updateBaseline(o observation, v verdict) (accepted bool) {
	s.guard = append(s.guard, guardedPoint{sample: o.sample, at: o.at, suspect: v.suspect(s.options.Threshold)})
	if len(s.guard) <= s.options.Guard {
		return false
	}
	w := s.guard[0]
	s.guard = append(s.guard[:0], s.guard[1:]...)
	if s.open == nil || !w.suspect || w.at < s.open.Start {
		s.base.add(w.sample, s.options.Alpha)
		return false
	}
	if s.excluded = append(s.excluded, w.sample); len(s.excluded) < s.options.AcceptAfter {
		return false
	}
	s.base = baseline{window: s.options.Window}
	for _, excluded := range s.excluded {
		s.base.add(excluded, s.options.Alpha)
	}
	return true
}

// pointsPerDay extrapolates from the recent points.
func pointsPerDay(points []Point) float64 {
	const day = 86400e9
	if gap := meanGap(points); gap > 0 {
		return math.Max(1, day/gap)
	}
	return 1
}

// meanGap returns the mean nanoseconds between recent points, or 0 if there are fewer than two.
func meanGap(points []Point) float64 {
	n := len(points)
	if n < 2 {
		return 0
	}
	return float64(points[n-1].At-points[0].At) / float64(n-1)
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }
