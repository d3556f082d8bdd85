package incident

import (
	"slices"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
)

// Group holds the alerts of one incident, in the order in which they have joined.
type Group []*alert.Alert

// Deciding returns the alerts that page or, if there are none, all alerts. They decide the time and the state of the incident.
func (g Group) Deciding() Group {
	paging := slices.DeleteFunc(slices.Clone(g), func(a *alert.Alert) bool { return !a.Pages() })
	if len(paging) == 0 {
		return g
	}

	return paging
}

// IsOpen reports whether a deciding alert fires.
func (g Group) IsOpen() bool { return slices.ContainsFunc(g.Deciding(), (*alert.Alert).IsFiring) }

// Pages reports whether any alert is more than a notice.
func (g Group) Pages() bool { return slices.ContainsFunc(g, (*alert.Alert).Pages) }

// Range returns the time of the first and of the latest harm of the deciding alerts. g must not be empty.
func (g Group) Range() (start, last int64) {
	deciding := g.Deciding()
	start = deciding[0].Start

	for _, a := range deciding {
		start = min(start, a.Start)
		last = max(last, a.Last)
	}

	return start, last
}

// LeftoverLogs returns the error logs that page and continue after all other deciding alerts have resolved.
func (g Group) LeftoverLogs() (logs Group) {
	var others Group

	for _, a := range g {
		if a.Pages() && a.Kind != detect.NewErrorLog {
			others = append(others, a)
		}
	}

	if len(others) == 0 || others.IsOpen() {
		return nil
	}

	_, last := others.Range()

	for _, a := range g {
		if a.Kind == detect.NewErrorLog && a.Pages() && a.IsFiring() && a.Last > last+alert.Aftermath.Milliseconds() {
			logs = append(logs, a)
		}
	}

	return logs
}

// Lead returns the alert that says most about the fault: the first of the deciding alerts that has an origin, or else the first.
func (g Group) Lead() *alert.Alert {
	deciding := g.Deciding()
	if n := slices.IndexFunc(deciding, hasOrigin); n >= 0 {
		return deciding[n]
	}

	return deciding[0]
}

// hasOrigin reports whether an alert shows where its requests wait or fail. A log, a metric or an absence does not.
func hasOrigin(a *alert.Alert) bool { return !a.IsSymptom() }

// parties returns the entities that the deciding alerts name. They may repeat.
func (g Group) parties() (ids []string) {
	for _, a := range g.Deciding() {
		ids = append(ids, a.Parties()...)
	}

	return ids
}

func isChronic(a *alert.Alert) bool { return a.Variant == detect.Chronic }

// ClassOf puts together the kinds of harm that an operator would call the same.
func ClassOf(a *alert.Alert) detect.Kind {
	switch {
	case a.Kind == detect.Slow, a.Kind == detect.Unfinished:
		return detect.Slow
	case a.IsSymptom():
		return a.Kind
	}

	return detect.Failed
}
