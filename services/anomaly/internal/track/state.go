package track

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
)

const (
	// MaxBackfill is the longest run of zeros that is assumed before the first point.
	MaxBackfill  = 240 * step
	maxRetention = 7 * 24 * time.Hour
	// After exactPeaks entries, only a score that is peakGrowth times the last one adds a peak.
	exactPeaks, peakGrowth = 32, 1.25
)

// summary is the part of a state that is not in its detector. Fields are exported for encoding/gob.
type summary struct {
	First, Last int64   // times of points, excluding filled zeros
	At          int64   // time of the latest point, filled zero or timeout
	Exposure    float64 // of the last point
	Anomalies   []Anomaly
}

// clone returns an independent copy.
func (s *summary) clone() summary {
	c := *s
	c.Anomalies = slices.Clone(s.Anomalies)
	return c
}

func (s *summary) isOpen() bool {
	return len(s.Anomalies) > 0 && s.Anomalies[len(s.Anomalies)-1].End == 0
}

// state is the result of evaluating a prefix of a series.
type state struct {
	summary
	detector     *detect.Series // nil before the first point
	trimmedUntil int64          // argument of detector.Trim, or 0 if it is not trimmed
	observe      func(Sample)   // if set, receives each evaluated point
}

// retention returns a quarter of the baseline's age or twice the time until a point is overdue,
// whichever is longer, up to maxRetention.
func (s *state) retention() time.Duration {
	if s.detector == nil {
		return 0
	}

	needed := max((s.Last-s.First)/4, 2*(s.detector.Due()-s.detector.LastAt()))
	return min(time.Duration(needed), maxRetention)
}

// feed evaluates the time up to p and then p.
func (t *Track) feed(s *state, p detect.Point) {
	t.idle(s, p.At-1, p.Exposure)

	// The zeros that were filled in at the start of a long gap are not a useful baseline.
	if s.detector == nil || t.followsLongGap(s, p) {
		s.detector = t.cfg.newDetector()
		s.First = p.At
		t.backfill(s, p)
	}

	t.add(s, p)
	s.Last = p.At
	s.Exposure = p.Exposure
}

// followsLongGap reports whether p ends a zero-filled gap that exceeds both the TTL and the
// retention of s. It returns false during an anomaly.
func (t *Track) followsLongGap(s *state, p detect.Point) bool {
	if t.cfg.ZeroFill <= 0 || s.isOpen() {
		return false
	}
	return p.At-s.Last > int64(max(t.cfg.TTL, s.retention()))
}

// backfill adds zeros before the first point p.
func (t *Track) backfill(s *state, p detect.Point) {
	if t.cfg.ZeroSince == nil {
		return
	}
	if t.zeroSince == nil {
		t.zeroSince = map[int64]int64{}
	}
	if t.zeroSince[p.At] == 0 {
		t.zeroSince[p.At] = t.cfg.ZeroSince(p.At)
	}

	for n := min(p.At-t.zeroSince[p.At], MaxBackfill) / step; n > 0; n-- {
		t.score(s, detect.Point{At: p.At - n*step, Exposure: p.Exposure})
	}
}

// idle evaluates the time without points up to until. An empty window has the lower exposure of the
// points around it, because it is weak evidence if either was heavily sampled.
func (t *Track) idle(s *state, until int64, nextExposure float64) {
	if s.detector == nil {
		return
	}

	for s.At+step <= min(until, s.Last+t.zeroFill(s)) {
		t.add(s, detect.Point{At: s.At + step, Exposure: min(s.Exposure, nextExposure)})
	}
	if !s.isOpen() {
		return
	}

	wait := max(int64(t.cfg.ResolveTimeout), step, s.detector.Due()-s.At)
	if timeout := max(s.At, t.outageEnd(s.At, s.At+wait)) + wait; timeout <= until {
		s.At = timeout
		s.record(s.detector.Resolve(s.detector.LastAt()))
	}
}

func (t *Track) zeroFill(s *state) int64 {
	if s.isOpen() {
		return int64(max(t.cfg.ZeroFill, t.cfg.OpenZeroFill))
	}
	return int64(t.cfg.ZeroFill)
}

func (t *Track) outageEnd(from, to int64) int64 {
	if t.cfg.OutageEnd == nil {
		return 0
	}
	return t.cfg.OutageEnd(from, to)
}

func (t *Track) add(s *state, p detect.Point) {
	s.At = p.At
	if t.cfg.Skip != nil && t.cfg.Skip(p.At) {
		return
	}
	if t.cfg.ZeroFill > 0 && t.outageEnd(p.At, p.At) != 0 {
		if expected, _ := s.detector.Expected(); p.Value < expected {
			return
		}
	}
	t.score(s, p)
}

func (t *Track) score(s *state, p detect.Point) {
	if p.At > s.trimmedUntil {
		t.untrim(s)
	}

	r := s.detector.Add(p)
	if s.observe != nil {
		s.observe(Sample{p, r})
	}
	if r.Change != detect.None {
		s.record(r.Change, s.detector.Anomaly())
	}
}

func (s *state) record(change detect.Change, a detect.Anomaly) {
	switch change {
	case detect.None:
		return
	case detect.Opened:
		s.Anomalies = append(s.Anomalies, Anomaly{})
	}

	open := &s.Anomalies[len(s.Anomalies)-1]
	if open.isNewPeak(a) {
		open.Peaks = append(slices.Clip(open.Peaks), a) // clones share the slice
	}

	open.Anomaly = a
	if change == detect.Closed {
		open.EndDetect = s.At
	}
}

// isNewPeak reports whether next must be added to a.Peaks. Beyond exactPeaks entries, the score must
// have grown by the factor peakGrowth.
func (a *Anomaly) isNewPeak(next detect.Anomaly) bool {
	n := len(a.Peaks)
	if n == 0 {
		return true
	}
	if next.Score == a.Score && next.Confidence == a.Confidence {
		return false
	}
	return n < exactPeaks || next.Score >= peakGrowth*a.Peaks[n-1].Score
}
