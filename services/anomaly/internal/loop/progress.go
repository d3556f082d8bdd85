package loop

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

const (
	stepMillis = int64(eventtime.Step / time.Millisecond)

	// maxCurrentLag is the age up to which telemetry is current: the export interval of metrics, and the time to store it.
	maxCurrentLag = 90 * time.Second
	// Older telemetry is live if its lag has stayed within steadyTime for that long, and is at most maxSteadyLag.
	steadyTime   = 30 * time.Second
	maxSteadyLag = 24 * time.Hour
	// usualLagTime is the time after which a steady lag is taken for the offset of a clock, instead of a delay.
	usualLagTime = 10 * time.Minute
)

// progress describes the stored telemetry of a tenant at one moment. Times are in Unix milliseconds.
type progress struct {
	now int64
	// stored has the windows that may have telemetry.
	stored summary.Ranges
	// watermark is the end of the latest complete window, or 0.
	watermark int64
	// backlog is the age of the oldest telemetry that has been accepted but not stored.
	backlog time.Duration
	// written is the wall-clock time of the latest write.
	written int64
	// updates lists the writes up to revision.
	updates  metricstore.UpdateLogs
	revision uint64
	// isFinal is true if the input has ended.
	isFinal bool
}

// readProgress returns the progress of each tenant that has telemetry.
func (s *Server) readProgress(hasInputEnded bool) map[string]progress {
	// The watermarks are read first, so that the ranges include all data before them.
	marks := s.deps.Watermarks()
	logs, revision := s.deps.Store.Updates()

	var backlog time.Duration
	for _, b := range marks.Backlogs {
		backlog = max(backlog, b)
	}

	all := map[string]progress{}

	for name, bySource := range logs {
		p := progress{now: s.deps.Now().UnixMilli(), backlog: backlog, updates: bySource, revision: revision, isFinal: hasInputEnded}
		p.watermark = marks.Tenants[name] / int64(time.Millisecond) / stepMillis * stepMillis

		for _, log := range bySource {
			for _, e := range log {
				p.stored = append(p.stored, summary.Range{Start: e.Start / stepMillis * stepMillis, End: alignUp(e.End)})
				p.written = max(p.written, revisionTime(e.Revision))
			}
		}

		if p.stored = union(p.stored); len(p.stored) == 0 {
			continue
		}
		if hasInputEnded {
			p.watermark = p.end()
		}

		all[name] = p
	}

	return all
}

// revisionTime returns the wall-clock time of a write to the metric store.
func revisionTime(revision uint64) int64 { return int64(revision / 1000) }

func alignUp(t int64) int64 { return (t + stepMillis - 1) / stepMillis * stepMillis }

func union(ranges summary.Ranges) (merged summary.Ranges) {
	slices.SortFunc(ranges, func(a, b summary.Range) int { return cmp.Compare(a.Start, b.Start) })

	for _, r := range ranges {
		if last := len(merged) - 1; last >= 0 && r.Start <= merged[last].End {
			merged[last].End = max(merged[last].End, r.End)
		} else {
			merged = append(merged, r)
		}
	}

	return merged
}

// end returns the end of the stored telemetry.
func (p progress) end() int64 {
	if len(p.stored) == 0 {
		return 0
	}

	return p.stored[len(p.stored)-1].End
}

// next returns the first complete windows after a time that may have telemetry, up to a length. It may be empty.
func (p progress) next(after int64, length time.Duration) summary.Range {
	i := slices.IndexFunc(p.stored, func(r summary.Range) bool { return r.End > after })
	if i < 0 {
		return summary.Range{}
	}

	start := max(after, p.stored[i].Start)
	limit := min(p.watermark, start+length.Milliseconds())
	found := summary.Range{Start: start, End: start}

	for _, r := range p.stored[i:] {
		if r.Start < limit {
			found.End = max(found.End, min(r.End, limit))
		}
	}

	return found
}

// lag returns the age that the most punctual telemetry had when it was accepted.
func (p progress) lag() time.Duration {
	return time.Duration(p.now-p.watermark)*time.Millisecond - p.backlog - time.Duration(watermark.Grace)
}

// liveness tells telemetry that arrives as it is produced from a backfill. Its fields are exported for encoding/gob.
type liveness struct {
	// Lag has been about the same since the wall-clock time Since.
	Lag   time.Duration
	Since int64
	// PeakLag is the highest lag since then. UsualLag is the lag that makes no update late.
	PeakLag, UsualLag time.Duration
	// IsFollowing is true if the loop has reached a live stream, which has not been interrupted by a backfill since. All of
	// its windows are then live, however late they are judged.
	IsFollowing bool
}

// isLive reports whether the window that ends at a time is live.
func (l *liveness) isLive(p progress, end int64) bool {
	lag := p.lag()
	if l.Since == 0 || (lag-l.Lag).Abs() > steadyTime {
		l.Lag = lag
		l.Since = p.now
		l.PeakLag = lag
	}

	l.PeakLag = max(l.PeakLag, lag)
	if !l.IsFollowing || p.now-l.Since >= usualLagTime.Milliseconds() {
		l.UsualLag = l.PeakLag
	}

	isSteady := lag <= maxSteadyLag && p.written-l.Since >= steadyTime.Milliseconds()
	isStream := !p.isFinal && (lag <= maxCurrentLag || isSteady)
	isRecent := p.watermark-end <= maxCurrentLag.Milliseconds()

	// A stream may be delayed for a while, as by a Collector that retries.
	mayContinue := l.IsFollowing && !p.isFinal && lag <= maxSteadyLag
	l.IsFollowing = mayContinue || isStream && isRecent

	return l.IsFollowing
}

// delay returns the time by which the live window that ends at a time is judged late. The watermark shows a backlog, and only the
// wall clock shows a pause of the process or of the senders.
func (l *liveness) delay(p progress, end int64) time.Duration {
	behindWatermark := time.Duration(p.watermark-end)*time.Millisecond + p.backlog
	return behindWatermark + max(0, p.lag()-max(0, l.UsualLag))
}
