package track

import (
	"slices"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/eventtime"
)

// state is the result of evaluating a prefix of a series.
type state struct {
	detector  *detect.Series // nil before the first point
	last      detect.Point   // latest point, excluding filled zeros
	at        int64          // time of the latest point, filled zero or timeout
	anomalies []Anomaly
}

func (s *state) clone() state {
	c := *s
	if s.detector != nil {
		c.detector = s.detector.Clone()
	}
	c.anomalies = slices.Clone(s.anomalies)
	return c
}

// dependsOn reports whether adding or removing p invalidates s. A sampled point also affects the
// zeros before it.
func (s *state) dependsOn(p detect.Point) bool {
	sampled := p.Exposure > 0 && p.Exposure < eventtime.Step.Seconds()
	return p.At <= s.at || sampled && s.at > s.last.At
}

// feed evaluates the time up to p and then p.
func (t *Track) feed(s *state, p detect.Point) {
	t.idle(s, p.At-1, p)
	if s.detector == nil || p.At-s.last.At > int64(t.cfg.TTL) {
		s.detector = detect.New(t.cfg.Kind, t.cfg.Options)
		t.backfill(s, p)
	}
	t.add(s, p)
	s.last = p
}

// backfill adds up to one baseline of zeros before the first point p.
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
	for n := min((p.At-t.zeroSince[p.At])/step, BackfillPoints); n > 0; n-- {
		s.detector.Add(detect.Point{At: p.At - n*step, Exposure: p.Exposure})
	}
}

// idle evaluates the time without points up to until. An empty window has the lower exposure of the
// points around it, because it is weak evidence if either was heavily sampled.
func (t *Track) idle(s *state, until int64, next detect.Point) {
	if s.detector == nil {
		return
	}
	for end := min(until, s.last.At+int64(min(t.cfg.ZeroFill, t.cfg.TTL))); s.at+step <= end; {
		t.add(s, detect.Point{At: s.at + step, Exposure: min(s.last.Exposure, next.Exposure)})
	}
	if s.detector.Open() == nil {
		return
	}
	timeout := max(s.at+int64(t.cfg.ResolveTimeout), s.at+step, s.detector.Due())
	if timeout = min(timeout, s.last.At+int64(t.cfg.TTL)); timeout <= until {
		s.at = timeout
		s.record(s.detector.Resolve(s.detector.LastAt()))
	}
}

func (t *Track) add(s *state, p detect.Point) {
	s.at = p.At
	if t.cfg.Skip != nil && t.cfg.Skip(p.At) {
		return
	}
	if t.cfg.InOutage != nil && t.cfg.InOutage(p.At) {
		if expected, _ := s.detector.Expected(); p.Value < expected {
			return
		}
	}
	change := s.detector.Add(p).Change
	s.record(change, s.detector.Anomaly())
}

func (s *state) record(change detect.Change, a detect.Anomaly) {
	switch change {
	case detect.None:
		return
	case detect.Opened:
		s.anomalies = append(s.anomalies, Anomaly{})
	}
	open := &s.anomalies[len(s.anomalies)-1]
	if a.Score != open.Score || a.Confidence != open.Confidence {
		open.Peaks = append(slices.Clip(open.Peaks), a) // clones share the slice
	}
	open.Anomaly = a
	if change == detect.Closed {
		open.EndDetect = s.at
	}
}
