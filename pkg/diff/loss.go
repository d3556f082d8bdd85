package diff

import (
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/summary"
)

// edgeMillis is the time by which the senders differ at the start and the end of a loss, because of their batches and retries.
const edgeMillis = 10_000

// pause is a time between two windows in which a replica has sent a signal, or from its last window to the end of the data.
type pause struct {
	summary.Range
	service string
	signal  entity.Signal
	// usualMillis is the length of the longest pause in the baseline.
	usualMillis int64
}

func (p pause) millis() int64 { return p.End - p.Start }

// due returns the window by which the replica would usually have sent the signal again.
func (p pause) due() int64 { return p.Start + p.usualMillis }

// isExplainedBy reports whether a replica that has sent as usual would have p if the telemetry of a time was lost.
func (p pause) isExplainedBy(lost summary.Range) bool {
	includes := p.Start <= lost.Start && lost.End <= p.End
	isDue := p.due() >= lost.Start-edgeMillis && p.due() <= lost.End+edgeMillis

	return includes && isDue && p.End <= lost.End+p.usualMillis+edgeMillis
}

// dataEnd returns the time up to which the absence of telemetry is evidence.
func (c *comparison) dataEnd() int64 { return min(c.Period.End, c.Settled) }

// pausesOf returns the pauses in a signal of a replica that reach into the period, and are longer than any in the baseline. It
// returns nil if the baseline has too few pauses.
func (c *comparison) pausesOf(a *activity, r *replica, signal entity.Signal) (pauses []pause) {
	var (
		current     []summary.Range
		usualMillis int64
		usualGaps   int
	)

	for _, gap := range c.gapsBetween(r.windows[signal]) {
		isUsual := slices.ContainsFunc(c.Baseline, func(b summary.Range) bool { return b.Start <= gap.Start && gap.End <= b.End })
		isCurrent := gap.End > c.Period.Start+sliceTime.Milliseconds() && gap.Start > c.Period.Start-ChangeLookback.Milliseconds()

		switch {
		case isUsual:
			usualMillis = max(usualMillis, gap.End-gap.Start)
			usualGaps++
		case isCurrent:
			current = append(current, gap)
		}
	}

	for _, gap := range current {
		if usualGaps >= 2 && gap.End-gap.Start > usualMillis {
			pauses = append(pauses, pause{Range: gap, service: a.service, signal: signal, usualMillis: usualMillis})
		}
	}

	return pauses
}

// gapsBetween returns the time from each window to the next one, or to the end of the data. It sorts windows.
func (c *comparison) gapsBetween(windows []int64) (gaps []summary.Range) {
	slices.Sort(windows)

	for i, start := range windows {
		gap := summary.Range{Start: start, End: c.dataEnd()}
		if i+1 < len(windows) {
			gap.End = min(gap.End, windows[i+1])
		}

		if gap.Start < gap.End {
			gaps = append(gaps, gap)
		}
	}

	return gaps
}

// losses describes when telemetry may have been lost on its way, as happens if a Collector or Triflow is down.
type losses struct {
	// outages has the times in which nothing has arrived, although several services were due to send.
	outages []summary.Range
	// skipped has the pauses in the metrics of replicas that continue to run. They began within the period.
	skipped []pause
}

// findLosses examines the senders of all entities, including the entities that are not in scope.
func (c *comparison) findLosses(all []*activity) (found losses) {
	var pauses []pause

	for _, a := range all {
		for _, r := range a.replicas {
			pauses = append(pauses, c.pausesOf(a, r, entity.Traces)...)

			for _, p := range c.pausesOf(a, r, entity.Metrics) {
				pauses = append(pauses, p)

				if c.beginsLater(p) && c.hasSkippedExport(r, p) {
					found.skipped = append(found.skipped, p)
				}
			}
		}
	}

	if len(pauses) == 0 {
		return found
	}

	for _, gap := range c.gapsBetween(c.activeWindows()) {
		if c.isOutage(gap, pauses) {
			found.outages = append(found.outages, gap)
		}
	}

	return found
}

// hasSkippedExport reports whether a replica has sent telemetry after an export of its metrics was due.
func (c *comparison) hasSkippedExport(r *replica, p pause) bool {
	if p.End < c.dataEnd() {
		return p.End > p.due()+eventtime.Step.Milliseconds()
	}

	return r.lifetime.End > p.due()
}

// activeWindows returns the windows with any telemetry.
func (c *comparison) activeWindows() (windows []int64) {
	isActive := map[int64]bool{}

	for _, s := range c.Senders {
		for _, window := range s.Windows {
			if !isActive[window] {
				isActive[window] = true
				windows = append(windows, window)
			}
		}
	}

	return windows
}

// isOutage reports whether a gap in all telemetry explains the pauses of two services. The gaps between the exports of a system
// are no outages, even if some of its services have stopped.
func (c *comparison) isOutage(gap summary.Range, pauses []pause) bool {
	var first string

	// An export that was due just before the telemetry resumed may only be late.
	latestDue := gap.End - edgeMillis
	if gap.End == c.dataEnd() {
		latestDue += eventtime.Step.Milliseconds()
	}

	for _, p := range pauses {
		wasDue := p.due() > gap.Start && p.due() <= latestDue
		if !wasDue || !p.isExplainedBy(gap) {
			continue
		}

		if first != "" && first != p.service {
			return true
		}

		first = p.service
	}

	return false
}

// beginsLater reports whether a pause begins too late to explain the start of the period.
func (c *comparison) beginsLater(p pause) bool {
	return p.Start > c.Period.Start+sliceTime.Milliseconds()
}

// mayBeLost reports whether an outage explains a pause, or another service has had the same pause in its metrics. Some senders
// repeat their exports after an outage, or use another Collector.
func (c *comparison) mayBeLost(p pause) bool {
	if slices.ContainsFunc(c.losses.outages, p.isExplainedBy) {
		return true
	}

	for _, other := range c.losses.skipped {
		// Two senders export at different times within their intervals.
		offset := max(other.Start-p.Start, p.Start-other.Start, other.End-p.End, p.End-other.End)
		isSame := offset <= max(other.usualMillis, p.usualMillis)+eventtime.Step.Milliseconds() && other.Start < p.End && p.Start < other.End

		if isSame && other.service != p.service && c.beginsLater(p) {
			return true
		}
	}

	return false
}
