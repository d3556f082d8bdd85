package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
)

// OrphanTracker detects parent spans that never arrive. A parent may end long after its children,
// so it is reported only once its trace has been idle for a timeout.
type OrphanTracker struct {
	timeout   time.Duration
	maxTraces int

	tracked map[id.Trace]*orphanedTrace
	checks  []scheduledCheck // one entry per tracked trace
	// Dropped counts traces that were not tracked because the limit was reached.
	Dropped uint64
}

type orphanedTrace struct {
	orphans  []Orphan
	deadline time.Time
}

type scheduledCheck struct {
	trace id.Trace
	at    time.Time
}

// NewOrphanTracker returns a tracker for at most maxTraces traces.
func NewOrphanTracker(timeout time.Duration, maxTraces int) *OrphanTracker {
	return &OrphanTracker{timeout: timeout, maxTraces: maxTraces, tracked: make(map[id.Trace]*orphanedTrace)}
}

// Watch starts waiting for the parents of orphans. It takes ownership of the slice.
func (ot *OrphanTracker) Watch(t id.Trace, orphans []Orphan, now time.Time) {
	if ot.Watched(t) || len(orphans) == 0 {
		return
	}
	if len(ot.tracked) >= ot.maxTraces {
		ot.Dropped++
		return
	}

	deadline := now.Add(ot.timeout)
	ot.tracked[t] = &orphanedTrace{orphans, deadline}
	ot.checks = append(ot.checks, scheduledCheck{t, deadline})
}

// Watched reports whether t is tracked, in which case its late spans must be passed to ObserveSpan.
func (ot *OrphanTracker) Watched(t id.Trace) bool {
	_, ok := ot.tracked[t]
	return ok
}

// ObserveSpan resolves the orphans of a late span and restarts the trace's timeout.
func (ot *OrphanTracker) ObserveSpan(t id.Trace, span id.Span, now time.Time) {
	if w := ot.tracked[t]; w != nil {
		w.deadline = now.Add(ot.timeout)
		w.orphans = slices.DeleteFunc(w.orphans, func(o Orphan) bool { return o.Parent == span })
	}
}

// Expire stops tracking timed-out traces and returns a fault for each missing parent.
func (ot *OrphanTracker) Expire(now time.Time) []Fault {
	var faults []Fault
	n := 0
	for ; n < len(ot.checks) && !ot.checks[n].at.After(now); n++ {
		t := ot.checks[n].trace
		w := ot.tracked[t]
		if len(w.orphans) > 0 && w.deadline.After(now) {
			ot.checks = append(ot.checks, scheduledCheck{t, w.deadline})
			continue
		}
		delete(ot.tracked, t)

		for _, o := range w.orphans {
			faults = append(faults, o.fault(t, ot.timeout))
		}
	}

	ot.checks = slices.Delete(ot.checks, 0, n)
	return faults
}

func (o *Orphan) fault(t id.Trace, timeout time.Duration) Fault {
	from := "an unknown caller"
	if o.Client != "" {
		from = "the same process"
	}
	return Fault{
		Cause: ParentMissing, Location: o.Location, Trace: t, Spans: []id.Span{o.Span},
		Detail: fmt.Sprintf("%s %s: parent %s from %s is still missing after the trace was idle for %v", o.Service, o.Operation, o.Parent, from, timeout),
	}
}
