// Package track runs a detector over a series. Each point is judged once, in the order of time.
//
// A Track adds what the detector lacks: zeros for the windows without events, timeouts, the peaks and
// the chart of each anomaly, and a baseline from peers. A Track without anomalies can be packed into
// bytes between its points.
//
// All times are event times in Unix nanoseconds.
package track

import (
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/eventtime"
)

const (
	step = int64(eventtime.Step)
	// MaxBackfill is the longest run of zeros that is assumed before the first point.
	MaxBackfill  = 240 * step
	maxRetention = 7 * 24 * time.Hour
)

// Config configures Tracks, which may share it.
type Config struct {
	Workspace *Workspace
	Kind      detect.Kind
	Options   detect.Options
	// ResolveTimeout is the minimum time without points after which an anomaly ends. A
	// zero-filled baseline is discarded after a gap that exceeds both TTL and Track.Retention.
	ResolveTimeout, TTL time.Duration
	// ZeroFill is how long after a point the windows without one count as zero. OpenZeroFill extends
	// it while an anomaly is open.
	ZeroFill, OpenZeroFill time.Duration
	// ZeroSince, if set, returns since when a series whose first point is at the given time was zero.
	ZeroSince func(at int64) int64
	// OutageEnd, if set, returns the end of the last interval that overlaps [from, to] and in which
	// data may have been lost, or 0. Timeouts restart after it, and low zero-filled rates are skipped.
	OutageEnd func(from, to int64) int64
	// Skip, if set, reports whether a point is ignored. expected is the current forecast.
	Skip func(p detect.Point, expected float64) bool

	spare []*detect.Series // see Track.Recycle
}

// state is the part of a Track that is not in its detector. Fields are exported for encoding/gob.
type state struct {
	First, Last int64   // times of points, excluding filled zeros
	At          int64   // time of the latest point, filled zero or timeout
	Exposure    float64 // of the last point
	Anomalies   []*Anomaly
}

// Track is one monitored series. It is not safe for concurrent use.
type Track struct {
	cfg          *Config
	state        state
	detector     *detect.Series // nil before the first point, unless the Track is seeded
	trimmedUntil int64          // argument of detector.Trim, or 0 if it is not trimmed
	slot         uint32         // has the detector from when it was last trimmed or evicted; may be 0
}

// New returns an empty Track. It retains cfg. Call Release when it is no longer needed.
func New(cfg *Config) Track { return Track{cfg: cfg} }

// Release deletes the record of t from the storage. Afterward, t must not be advanced.
func (t *Track) Release() { t.cfg.Workspace.free(&t.slot) }

// Kind returns the kind of the series.
func (t *Track) Kind() detect.Kind { return t.cfg.Kind }

// First returns the time of the first point of the baseline, or 0.
func (t *Track) First() int64 { return t.state.First }

// Last returns the time of the last judged point, or 0.
func (t *Track) Last() int64 { return t.state.Last }

// Add judges the time up to p and then p. It ignores p if its time has been judged.
func (t *Track) Add(p detect.Point) {
	wasZeroFilled := t.cfg.ZeroFill > 0 && p.At <= t.state.At
	if p.At <= t.state.Last || wasZeroFilled {
		return
	}

	t.Advance(p.At - 1)

	// The zeros that were filled in at the start of a long gap are not a useful baseline.
	if t.detector == nil || t.followsLongGap(p) {
		t.detector = t.cfg.newDetector()
		t.state.First = p.At
		t.backfill(p)
	}

	t.judge(p)
	t.state.Last = p.At
	t.state.Exposure = p.Exposure
}

// Advance judges the time without points up to until. An empty window has the exposure of the last
// point, because it is weak evidence if the series is heavily sampled.
func (t *Track) Advance(until int64) {
	s := &t.state
	if s.Last == 0 {
		return
	}

	for s.At+step <= min(until, s.Last+t.zeroFill()) {
		t.judge(detect.Point{At: s.At + step, Exposure: s.Exposure})
	}
	if !t.HasOpenAnomaly() {
		return
	}

	wait := max(int64(t.cfg.ResolveTimeout), step, t.detector.Due()-s.At)
	if timeout := max(s.At, t.outageEnd(s.At, s.At+wait)) + wait; timeout <= until {
		s.At = timeout
		t.EndAnomaly()
	}
}

// followsLongGap reports whether p ends a zero-filled gap that exceeds both the TTL and the
// retention. It returns false during an anomaly.
func (t *Track) followsLongGap(p detect.Point) bool {
	if t.cfg.ZeroFill <= 0 || t.HasOpenAnomaly() {
		return false
	}
	return p.At-t.state.Last > int64(max(t.cfg.TTL, t.Retention()))
}

// backfill adds zeros before the first point p.
func (t *Track) backfill(p detect.Point) {
	if t.cfg.ZeroSince == nil {
		return
	}

	for n := min(p.At-t.cfg.ZeroSince(p.At), MaxBackfill) / step; n > 0; n-- {
		t.score(detect.Point{At: p.At - n*step, Exposure: p.Exposure})
	}
}

func (t *Track) zeroFill() int64 {
	if t.HasOpenAnomaly() {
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

// judge scores p unless missing data may have distorted it.
func (t *Track) judge(p detect.Point) {
	t.state.At = p.At

	expected, _ := t.detector.Expected()
	if t.cfg.Skip != nil && t.cfg.Skip(p, expected) {
		return
	}
	if t.cfg.ZeroFill > 0 && p.Value < expected && t.outageEnd(p.At, p.At) != 0 {
		return
	}
	t.score(p)
}

func (t *Track) score(p detect.Point) {
	if p.At > t.trimmedUntil {
		t.untrim()
	}

	r := t.detector.Add(p)
	if r.Change != detect.None {
		t.record(r.Change, t.detector.Anomaly())
	}

	for _, a := range t.state.Anomalies {
		a.addSample(Sample{p, r})
	}
}

// HasBaseline reports whether points are being scored.
func (t *Track) HasBaseline() bool {
	if t.detector == nil {
		return false
	}

	_, ok := t.detector.Expected()
	return ok
}

// Interval returns the usual time between points, or 0 before the second point.
func (t *Track) Interval() int64 { return t.overdueAfter() / 3 }

// overdueAfter returns the time after a point at which the next point is overdue. It is three intervals.
func (t *Track) overdueAfter() int64 {
	if t.detector == nil {
		return 0
	}
	return t.detector.Due() - t.detector.LastAt()
}

// Retention returns how long the baseline should be kept without new points. It grows with the age
// of the baseline, so that a long gap does not discard weeks of seasonality.
func (t *Track) Retention() time.Duration {
	needed := max((t.state.Last-t.state.First)/4, 2*t.overdueAfter())
	return min(time.Duration(needed), maxRetention)
}
