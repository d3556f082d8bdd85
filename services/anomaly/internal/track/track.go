// Package track runs a detector over a series whose recent points can still change.
//
// A Track keeps its recent points and a detector checkpoint from before them. When a point that was
// already evaluated changes, it evaluates them again from the checkpoint. The anomalies therefore
// depend only on the points and the watermark, and not on the order of arrival.
//
// All times are event times in Unix nanoseconds. This is the only package that calls a detector.
package track

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/eventtime"
)

const (
	step = int64(eventtime.Step)
	// minPoints is the number of latest points that are ignored when measuring lateness, so that a
	// few wrong timestamps cannot make other points late. maxPoints bounds the revisable points.
	minPoints, maxPoints = 8, 4096
)

// BackfillPoints is the maximum number of zeros added before the first point.
const BackfillPoints = 240

// Config configures a Track.
type Config struct {
	Kind    detect.Kind
	Options detect.Options
	// ResolveTimeout is the time without points after which an anomaly ends. TTL is the time after
	// which the baseline is discarded.
	ResolveTimeout, TTL time.Duration
	// ZeroFill is how long after a point the windows without one count as zero.
	ZeroFill time.Duration
	// ZeroSince, if set, returns since when a series whose first point is at the given time was zero.
	ZeroSince func(at int64) int64
	// InOutage, if set, reports whether data for a time may have been lost. Values below the baseline
	// are then skipped.
	InOutage func(at int64) bool
	// Skip, if set, reports whether the value at a time is ignored. Call Invalidate when it changes.
	Skip func(at int64) bool
}

// Anomaly is a detector's anomaly and the times at which its fields became known.
type Anomaly struct {
	detect.Anomaly
	// Peaks holds the state on opening and after each change of score or confidence. The Last field
	// of an entry is the time of that change.
	Peaks     []detect.Anomaly
	EndDetect int64 // when End was decided
}

// Detect returns the time of the point that opened the anomaly.
func (a Anomaly) Detect() int64 { return a.Peaks[0].Last }

// Track is one monitored series. It is not safe for concurrent use.
type Track struct {
	cfg        Config
	checkpoint state          // before points[0]
	points     []detect.Point // revisable, oldest first
	head       state          // after points[:evaluated]
	evaluated  int
	stale      bool // head must be rebuilt
	watermark  int64
	zeroSince  map[int64]int64 // results of Config.ZeroSince, so that all evaluations agree
}

// New returns an empty Track.
func New(cfg Config) *Track { return &Track{cfg: cfg} }

// Final returns the time up to which points can no longer change.
func (t *Track) Final() int64 { return t.checkpoint.at }

// Replace sets the points in [from, to], which must be sorted. It ignores those up to Final.
func (t *Track) Replace(from, to int64, points []detect.Point) {
	points = points[search(points, t.Final()+1):]
	i, j := search(t.points, from), search(t.points, to+1)
	for i < j && len(points) > 0 && t.points[i] == points[0] {
		i, points = i+1, points[1:]
	}
	if i < j && t.head.dependsOn(t.points[i]) || len(points) > 0 && t.head.dependsOn(points[0]) {
		t.stale = true
	}
	t.points = slices.Replace(t.points, i, j, points...)
}

// Invalidate makes the next Advance evaluate all revisable points again.
func (t *Track) Invalidate() { t.stale = true }

// LastBefore returns the time of the latest point before at, or 0 if it is unknown.
func (t *Track) LastBefore(at int64) int64 {
	if i := search(t.points, at); i > 0 {
		return t.points[i-1].At
	}
	if t.checkpoint.last.At < at {
		return t.checkpoint.last.At
	}
	return 0
}

// Advance evaluates the series up to the highest watermark given so far.
func (t *Track) Advance(watermark int64) {
	t.watermark = max(t.watermark, watermark)
	if t.stale {
		t.head, t.evaluated, t.stale = t.checkpoint.clone(), 0, false
	}
	for ; t.evaluated < len(t.points) && t.points[t.evaluated].At <= t.watermark; t.evaluated++ {
		t.feed(&t.head, t.points[t.evaluated])
	}
	next := t.head.last
	if t.evaluated < len(t.points) {
		next = t.points[t.evaluated]
	}
	t.idle(&t.head, t.watermark, next)
}

// Compact makes the points final that are more than eventtime.MaxLateness behind both complete and
// the latest points. It removes and returns the anomalies that ended with them. Call it after Advance.
func (t *Track) Compact(complete int64) []Anomaly {
	if t.evaluated < minPoints {
		return nil
	}
	before := min(complete, t.points[t.evaluated-minPoints].At) - int64(eventtime.MaxLateness)
	for t.points[0].At < before || t.evaluated > maxPoints {
		t.feed(&t.checkpoint, t.points[0])
		delete(t.zeroSince, t.points[0].At)
		t.points, t.evaluated = t.points[1:], t.evaluated-1
	}
	final := t.checkpoint.anomalies
	if n := len(final); n > 0 && final[n-1].End == 0 {
		final = final[:n-1]
	}
	if len(final) > 0 {
		t.checkpoint.anomalies, t.stale = t.checkpoint.anomalies[len(final):], true
		t.Advance(t.watermark)
	}
	return final
}

// Anomalies returns the revisable anomalies, oldest first. They are valid until the next call.
func (t *Track) Anomalies() []Anomaly { return t.head.anomalies }

// HasBaseline reports whether points are being scored.
func (t *Track) HasBaseline() bool {
	if t.head.detector == nil {
		return false
	}
	_, ok := t.head.detector.Expected()
	return ok
}

func search(points []detect.Point, at int64) int {
	i, _ := slices.BinarySearchFunc(points, at, func(p detect.Point, at int64) int { return cmp.Compare(p.At, at) })
	return i
}
