package profile

import (
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// minuteOf returns the bit of Hour.Minutes for the period that ends at a time.
func minuteOf(t evidence.Time) uint64 {
	return 1 << (max(0, int64(t-1)/time.Minute.Milliseconds()) % 60)
}

// IsUsualPause reports whether the service had no requests at the time of a gap, and for about as long, on several
// days of the last week or one week earlier. Those pauses may have begun earlier than the gap by up to lead.
func (t *Traffic) IsUsualPause(gap evidence.Range, lead time.Duration) bool {
	minLength := max(gap.Duration()-baseline.Jitter, gap.Duration()/2)

	days := 0
	for lag := day; lag <= week; lag += day {
		if !t.pausesAt(gap.Start.Add(-lag), lead, minLength) {
			continue
		}

		days++
		if days >= baseline.MinRepetitions || lag == week {
			return true
		}
	}
	return false
}

// pausesAt reports whether a pause began between lead before a time and baseline.Jitter after it, and lasted for
// minLength. The part of a pause that precedes the jitter does not count. Without earlier requests there is no pause,
// because the service may not have been observed.
func (t *Traffic) pausesAt(start evidence.Time, lead, minLength time.Duration) bool {
	var lastActive evidence.Time

	for at := start.Add(-lead - time.Minute); ; at = at.Add(time.Minute) {
		if t.hasRequests(at) {
			lastActive = at
		}

		if lastActive > start.Add(baseline.Jitter) || lastActive == 0 && at > start {
			return false
		}

		isPaused := lastActive != 0 && lastActive < at
		if isPaused && at.Sub(max(lastActive, start.Add(-baseline.Jitter))) >= minLength {
			return true
		}
	}
}

// hasRequests reports whether there were requests in the minute of a time.
func (t *Traffic) hasRequests(at evidence.Time) bool {
	if len(t.Hours) != trafficHours {
		return false
	}

	h := t.Hours[hourOf(at)%trafficHours]
	if h.Number != hourOf(at) || h.Requests == 0 {
		return false
	}

	// Older checkpoints do not have the minutes.
	return h.Minutes == 0 || h.Minutes&minuteOf(at) != 0
}
