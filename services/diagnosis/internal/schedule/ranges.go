package schedule

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

const (
	// margin is analyzed before a task, because an incident is recognized after its start.
	margin = 5 * time.Minute
	// influence is the length of later data for which a write may be the baseline.
	influence = 15 * time.Minute
	// maxExtension limits how far a range grows to include an incident. Longer incidents keep the
	// diagnosis of their first part.
	maxExtension = 30 * time.Minute
)

// Coverage has the sorted and disjoint ranges in which a tenant has telemetry.
type Coverage []evidence.Range

// Following returns the first data after t, whose analysis depends on the data before t.
func (c Coverage) Following(t evidence.Time) (evidence.Range, bool) {
	for _, r := range c {
		if r.End > t {
			start := max(r.Start, t)
			return evidence.Range{Start: start, End: c.lastUntil(start.Add(influence))}, true
		}
	}
	return evidence.Range{}, false
}

// Continues reports whether there is data shortly after t.
func (c Coverage) Continues(t evidence.Time) bool { return c.After(t) > t }

// After returns the end of the data that shows whether harm has ended at t, or 0.
func (c Coverage) After(t evidence.Time) evidence.Time { return c.lastUntil(t.Add(influence)) }

// lastUntil returns the end of the data up to t, or 0.
func (c Coverage) lastUntil(t evidence.Time) evidence.Time {
	for _, r := range slices.Backward(c) {
		if r.Start < t {
			return min(r.End, t)
		}
	}
	return 0
}

// Expand returns the range of the snapshot for a task. It includes the starts of the incidents that the task may
// change. It ends with the task, so that an analysis never sees later data.
func Expand(task evidence.Range, known []incident.Known) evidence.Range {
	near := evidence.Range{Start: task.Start.Add(-margin), End: task.End}
	r := near

	for _, k := range known {
		fault := k.Window.Fault

		isNear := fault.Overlaps(near) || k.Ongoing && fault.Start < near.End
		if isNear && task.Start.Sub(fault.Start) <= maxExtension {
			r.Start = min(r.Start, fault.Start)
		}
	}

	return r
}

// Affected returns the later range whose incidents a write up to t may change. It includes the data for which that
// is the baseline, and the ends of the incidents in that time.
func (c Coverage) Affected(t evidence.Time, known []incident.Known, now evidence.Time) (later evidence.Range, ok bool) {
	later, ok = c.Following(t)
	if !ok || later.Start >= now {
		return later, false
	}

	for _, k := range known {
		fault := k.Window.Fault

		if fault.Start < later.End && fault.End.Sub(later.End) <= maxExtension {
			later.End = max(later.End, c.After(fault.End))
		}
	}

	return later, true
}
