// Package track runs a detector over a series whose recent points can still change.
//
// A Track scores the points of a Source once and periodically copies the detector as a checkpoint.
// When a point that was already evaluated changes, it evaluates again from the final checkpoint. The
// anomalies therefore depend only on the points and the watermark, and not on the order of arrival.
//
// Checkpoints are rarely needed, so they are kept in a Storage. A Track without anomalies can also be
// packed into bytes between its points.
//
// All times are event times in Unix nanoseconds.
package track

import (
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/eventtime"
)

const (
	step = int64(eventtime.Step)
	// outlierPoints is the number of latest points that are ignored when measuring lateness, so that
	// a few wrong timestamps cannot make other points late.
	outlierPoints = 8
	// minPoints is the number of points that stay revisable however old they are.
	minPoints = 60
)

// Config configures Tracks, which may share it.
type Config struct {
	Workspace *Workspace
	Kind      detect.Kind
	Options   detect.Options
	// A checkpoint is taken every CheckpointPoints points and is final at the latest MaxPoints points
	// later. The source must retain as many points as their sum.
	CheckpointPoints, MaxPoints int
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
	// Skip, if set, reports whether the value at a time is ignored. Call Invalidate when it changes.
	Skip func(at int64) bool

	spare []*detect.Series // see Track.Recycle
}

// Source holds the points of a series.
type Source interface {
	// AppendAfter appends the points after a time to dst.
	AppendAfter(dst Points, at int64) Points
}

// Anomaly is a detector's anomaly and the times at which its fields became known.
type Anomaly struct {
	detect.Anomaly
	// Peaks holds the state on opening and after changes of score or confidence. The Last field of an
	// entry is the time of that change.
	Peaks     []detect.Anomaly
	EndDetect int64 // when End was decided
}

// Detect returns the time of the point that opened the anomaly.
func (a Anomaly) Detect() int64 { return a.Peaks[0].Last }

// Track is one monitored series. It is not safe for concurrent use.
type Track struct {
	cfg        *Config
	source     Source
	checkpoint checkpoint   // the final one, before the revisable points
	pending    []checkpoint // later checkpoints, oldest first
	head       state        // after the points up to watermark
	watermark  int64
	revisable  int             // points between checkpoint and head
	headSlot   uint32          // has the detector of head from when it was last trimmed or evicted; may be 0
	stale      bool            // head and pending must be rebuilt
	zeroSince  map[int64]int64 // results of Config.ZeroSince, so that all evaluations agree
}

// New returns an empty Track. It retains cfg. Call Release when it is no longer needed.
func New(cfg *Config, source Source) Track { return Track{cfg: cfg, source: source} }

// Kind returns the kind of the series.
func (t *Track) Kind() detect.Kind { return t.cfg.Kind }

// Final returns the time of the last point that can no longer change, or 0.
func (t *Track) Final() int64 { return t.checkpoint.Last }

// Last returns the time of the last evaluated point, or 0.
func (t *Track) Last() int64 { return t.head.Last }

// Changed must be called when the source has changed from the given time on.
func (t *Track) Changed(from int64) {
	if max(from, t.Final()+1) <= t.head.At {
		t.stale = true
	}
}

// Invalidate makes the next Advance evaluate all revisable points again.
func (t *Track) Invalidate() { t.stale = true }

// Advance evaluates the series up to the highest watermark given so far.
func (t *Track) Advance(watermark int64) {
	t.watermark = max(t.watermark, watermark)
	if t.stale {
		t.rewind()
	}
	t.evaluate(&t.head, func() bool {
		for i := range t.pending {
			if c := &t.pending[i]; t.head.Last > c.Last+int64(eventtime.MaxLateness) {
				c.pointsAfterDeadline++
			}
		}
		if t.revisable++; t.revisable == (len(t.pending)+1)*t.cfg.CheckpointPoints {
			t.pending = append(t.pending, t.newCheckpoint(&t.head))
		}
		return true
	})
}

// evaluate advances s to the watermark. It calls next after each point and stops if it returns false.
func (t *Track) evaluate(s *state, next func() bool) {
	w := t.cfg.Workspace
	w.points = t.source.AppendAfter(w.points[:0], s.Last)
	for _, p := range w.points {
		if p.At > t.watermark {
			t.idle(s, t.watermark, p.Exposure)
			return
		}
		if t.feed(s, p); !next() {
			return
		}
	}
	t.idle(s, t.watermark, s.Exposure)
}

// Compact makes the checkpoints final that are more than eventtime.MaxLateness behind both complete
// and the latest points. If there are any, it first calls before, which is the last chance to chart
// their points. It removes and returns the anomalies that ended with them. Call it after Advance.
func (t *Track) Compact(complete int64, before func()) []Anomaly {
	n := 0
	for n < len(t.pending) && t.isFinal(n, complete) {
		n++
	}
	if n == 0 {
		return nil
	}
	before()

	t.cfg.Workspace.free(&t.checkpoint.slot)
	t.freeAll(t.pending[:n-1])
	t.checkpoint = t.pending[n-1]
	t.pending = slices.Delete(t.pending, 0, n)
	t.revisable -= n * t.cfg.CheckpointPoints
	maps.DeleteFunc(t.zeroSince, func(at, _ int64) bool { return at <= t.Final() })

	final := t.checkpoint.Anomalies
	if t.checkpoint.isOpen() {
		final = final[:len(final)-1]
	}

	removeFinal := func(s *summary) { s.Anomalies = slices.Clone(s.Anomalies[len(final):]) }
	removeFinal(&t.checkpoint.summary)
	removeFinal(&t.head.summary)

	for i := range t.pending {
		removeFinal(&t.pending[i].summary)
	}
	return final
}

// isFinal reports whether the points up to the ith pending checkpoint can no longer change.
func (t *Track) isFinal(i int, complete int64) bool {
	later, last := t.revisable-(i+1)*t.cfg.CheckpointPoints, t.pending[i].Last
	deadline := last + int64(eventtime.MaxLateness)
	return later >= t.cfg.MaxPoints ||
		later >= minPoints && min(complete, t.Last()) > deadline && t.pending[i].pointsAfterDeadline >= outlierPoints
}

// Anomalies returns the revisable anomalies, oldest first. They are valid until the next call.
func (t *Track) Anomalies() []Anomaly { return t.head.Anomalies }

// HasBaseline reports whether points are being scored.
func (t *Track) HasBaseline() bool {
	if t.head.detector == nil {
		return false
	}

	_, ok := t.head.detector.Expected()
	return ok
}

// Due returns the time at which the next point is overdue, or 0 before the first point.
func (t *Track) Due() int64 {
	if t.head.detector == nil {
		return 0
	}
	return t.head.detector.Due()
}

// Retention returns how long the baseline should be kept without new points. It grows with the age
// of the baseline, so that a long gap does not discard weeks of seasonality.
func (t *Track) Retention() time.Duration { return t.head.retention() }
