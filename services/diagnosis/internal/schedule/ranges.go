package schedule

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

const (
	// margin is analyzed on both sides of a task, because an incident is recognized after its start.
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
func (c Coverage) Continues(t evidence.Time) bool { return c.lastUntil(t.Add(influence)) > t }

// lastUntil returns the end of the data up to t, or 0.
func (c Coverage) lastUntil(t evidence.Time) evidence.Time {
	for _, r := range slices.Backward(c) {
		if r.Start < t {
			return min(r.End, t)
		}
	}
	return 0
}

// Expand returns the range of the snapshot for a task. It includes the incidents that the task may
// change, and does not extend past the data.
func (c Coverage) Expand(task evidence.Range, known []incident.Known) evidence.Range {
	near := evidence.Range{Start: task.Start.Add(-margin), End: task.End.Add(margin)}
	r := near
	for _, k := range known {
		fault := k.Window.Fault
		if !fault.Overlaps(near) && (!k.Ongoing || fault.Start >= near.End) {
			continue
		}
		if task.Start.Sub(fault.Start) <= maxExtension {
			r.Start = min(r.Start, fault.Start)
		}
		if fault.End.Sub(task.End) <= maxExtension {
			r.End = max(r.End, fault.End.Add(margin))
		}
	}

	r.End = max(task.End, c.lastUntil(r.End))
	return r
}
