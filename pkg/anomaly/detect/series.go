package detect

import (
	"math"
	"slices"
)

// seedPoints is the number of points during which a seeded series can adopt a different level.
const seedPoints = 4

// Series detects anomalies in one time series. It is not safe for concurrent use.
type Series struct {
	falseAlarmsPerDay float64
	sensitivity       float64 // multiplies the z-scores of kinds with a noise model

	kind        Kind
	started     bool
	lastAt      int64
	interval    float64 // usual seconds between points
	counter     counter
	accumulator accumulator
	excess      *excess // only for a Ratio
	episode     episode
	silence     *silence // nil unless Options.Silence is set
	baseline
}

// baseline is the state that is learned from observations.
type baseline struct {
	observedAt     int64
	step           float64 // usual seconds between observations
	age            float64 // seconds, excluding gaps
	origin         float64 // subtracted from the transformed values for precision
	expected       float64 // latest forecast
	events, trials float64 // decaying sums for the count models
	smoothed       float64 // EWMA of the score
	seeded         int32   // remaining seedPoints
	recent         recentScores
	repeats        repeats
	schedule       schedule
	forecaster     forecaster
	statistics     statistics
}

// New returns an empty series of the given kind.
func New(k Kind, o Options) *Series {
	standard := DefaultOptions().FalseAlarmsPerDay
	if o.FalseAlarmsPerDay <= 0 {
		o.FalseAlarmsPerDay = standard
	}
	// A normal tail probability is roughly proportional to exp(-z²/2).
	z := math.Sqrt(max(9, Threshold*Threshold+2*math.Log(standard/o.FalseAlarmsPerDay)))
	s := &Series{kind: k, falseAlarmsPerDay: o.FalseAlarmsPerDay, sensitivity: Threshold / z}
	if o.Silence {
		s.silence = new(silence)
	}
	if k == Ratio {
		s.excess = new(excess)
	}
	return s
}

// Add evaluates a point and then learns from it.
func (s *Series) Add(p Point) Result {
	var r Result
	switch {
	case !finite(p.Value) || !finite(p.Weight) || p.Weight < 0:
		r.Status = NotFinite
	case s.started && p.At <= s.lastAt:
		r.Status = Late
	default:
		r = s.add(p)
		s.round()
	}

	r.Open = s.episode.open
	return r
}

func (s *Series) add(p Point) Result {
	gap := 0.0
	if s.started {
		gap = seconds(s.lastAt, p.At)
		s.interval = smoothInterval(s.interval, gap)
	}

	s.started, s.lastAt = true, p.At
	p.Value = clip(p.Value, maxMagnitude)
	if s.kind == Untyped {
		return s.addUntyped(p, gap)
	}

	o, enough := s.accumulator.add(s.kind, p, gap)
	if !enough {
		return Result{}
	}
	return s.process(&o)
}

// seconds returns the time between two increasing Unix nanosecond times.
func seconds(from, to int64) float64 { return float64(uint64(to-from)) / 1e9 }

// smoothInterval updates the usual interval, which one long gap changes little.
func smoothInterval(usual, gap float64) float64 {
	if usual == 0 {
		return gap
	}
	return usual + (min(gap, 4*usual)-usual)/8
}

// Clone returns an independent copy.
func (s *Series) Clone() *Series {
	c := *s
	if s.excess != nil {
		c.excess = new(*s.excess)
	}
	if s.silence != nil {
		c.silence = new(*s.silence)
	}
	if s.forecaster.first != nil {
		c.forecaster.first = new(*s.forecaster.first)
	}
	if s.forecaster.profiles != nil {
		c.forecaster.profiles = new(*s.forecaster.profiles)
		for i := range c.forecaster.profiles {
			p := &c.forecaster.profiles[i]
			p.means, p.spreads = slices.Clone(p.means), slices.Clone(p.spreads)
		}
	}
	return &c
}

// Seed starts an empty series from the baseline of a peer of the same kind, so that its first point
// is scored. The series adopts its own level if that is within a factor of about two of the peer's.
// Seed does nothing if the peer has too little history or is a counter.
func (s *Series) Seed(peer *Series) {
	if _, ready := peer.Expected(); !ready || peer.counter.active {
		return
	}

	s.baseline = peer.Clone().baseline
	s.seeded = seedPoints
	s.recent = recentScores{}
	s.smoothed = 0
	s.repeats.length = 0
	s.statistics.clearAverages()
	// The peer's history counts as short, so that the series soon learns its own noise.
	const weight = 2 * warmUpPoints
	s.forecaster.points, s.statistics.points = min(s.forecaster.points, weight), min(s.statistics.points, weight)
	s.statistics.blocks, s.repeats.changes = min(s.statistics.blocks, 4), 0
}

// adoptLevel shifts a seeded baseline to the mean of the first points and returns the shift.
func (s *Series) adoptLevel(expected, y float64) float64 {
	s.seeded--
	own, peer := s.kind.untransform(s.origin+y), s.kind.untransform(s.origin+expected)
	if math.Abs(own-peer) > min(math.Abs(own), math.Abs(peer)) {
		return 0
	}

	shift := (y - expected) / float64(seedPoints-s.seeded)
	s.origin += shift
	return shift
}

// Expected returns the latest forecast and whether the history is long enough for scoring.
func (s *Series) Expected() (float64, bool) { return s.expected, s.forecaster.points >= minPoints }

// LastAt returns the time of the latest point, or 0 if there is none.
func (s *Series) LastAt() int64 { return s.lastAt }

// Due returns the Unix ns at which the next point is overdue: three usual intervals after the last.
func (s *Series) Due() int64 { return s.lastAt + int64(3e9*s.interval) }

// Anomaly returns the open anomaly, or else the last one that closed.
func (s *Series) Anomaly() Anomaly { return s.episode.anomaly }

// Open returns the open anomaly, or nil. It is valid until the series changes.
func (s *Series) Open() *Anomaly {
	if !s.episode.open {
		return nil
	}
	return &s.episode.anomaly
}

// Resolve ends the open anomaly at the given time because the series is idle.
func (s *Series) Resolve(at int64) (Change, Anomaly) {
	if !s.episode.open {
		return None, Anomaly{}
	}
	s.end(at)
	return Closed, s.episode.anomaly
}
