package monitor

import (
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
)

// minOnTime is how long current telemetry must arrive to be a stream, and not a recording that includes the present.
const minOnTime = 30 * time.Second

// futureFilter keeps a sender whose clock is far ahead from turning each live analysis of its tenant into a replay of
// the future. Its telemetry is analyzed when that of the other senders reaches its time. The zero value is ready to use.
type futureFilter struct {
	// Current telemetry has arrived without a pause from first to last, which are wall-clock times.
	first, last time.Time
	// present is the end of that telemetry.
	present evidence.Time
	// withheld is the end of the latest range that was not scheduled.
	withheld evidence.Time
}

// filter returns the ranges to schedule, given those that were written since the previous call.
func (f *futureFilter) filter(written []evidence.Range, now time.Time) []evidence.Range {
	for _, r := range written {
		f.observe(r, now)
	}

	if !f.isStreaming(now) {
		if f.withheld > f.present {
			written = append(written, evidence.Range{Start: f.present, End: f.withheld})
		}

		f.withheld = 0
		return written
	}

	for _, r := range written {
		if isFuture(r, now) {
			f.withheld = max(f.withheld, r.End)
		}
	}
	return f.clip(written, now)
}

func (f *futureFilter) observe(r evidence.Range, now time.Time) {
	current := evidence.Range{Start: evidence.TimeOf(now.Add(-lifecycle.MaxLiveLag)), End: evidence.TimeOf(now)}
	if !r.Overlaps(current) {
		return
	}

	if now.Sub(f.last) > lifecycle.MaxLiveLag {
		f.first = now
	}

	if isFuture(r, now) {
		r.End = current.End
	}

	f.last = now
	f.present = max(f.present, r.End)
}

// clip returns ranges without the future, if the tenant has a stream of current telemetry.
func (f *futureFilter) clip(ranges []evidence.Range, now time.Time) (clipped []evidence.Range) {
	if !f.isStreaming(now) {
		return ranges
	}

	for _, r := range ranges {
		if isFuture(r, now) || r.End <= f.withheld {
			r.End = min(r.End, f.present)
		}

		if r.Start < r.End {
			clipped = append(clipped, r)
		}
	}
	return clipped
}

func (f *futureFilter) isStreaming(now time.Time) bool {
	return f.last.Sub(f.first) >= minOnTime && now.Sub(f.last) <= lifecycle.MaxLiveLag
}

func isFuture(r evidence.Range, now time.Time) bool {
	return r.End.UTC().Sub(now) > lifecycle.MaxLiveLag
}
