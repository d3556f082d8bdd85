// Package query turns the alerts of an incident into the period, the entities and the story of its explanation. It is pure.
package query

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/cohort"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/incident"
)

// The facts of a fault cover between minPeriod and maxPeriod from its start, unless its leading alert has fired later.
const (
	minPeriod = 30 * time.Second
	maxPeriod = 5 * time.Minute
)

// Incident is a group of alerts at one time.
type Incident struct {
	// Group has the alerts of the incident, and is not empty. Others has the alerts of the other incidents that are open or
	// have ended recently.
	Group  incident.Group
	Others []incident.Group
	// Time is the end of the latest judged window.
	Time evidence.Time
}

// LatestEpisode omits the alerts that had all resolved before the harm of a group returned.
func LatestEpisode(g incident.Group) incident.Group {
	deciding := slices.SortedFunc(slices.Values(g.Deciding()), func(a, b *alert.Alert) int { return cmp.Compare(a.Start, b.Start) })

	var returned, resolved int64

	for _, a := range deciding {
		if a.Start > resolved {
			returned = a.Start
		}

		resolved = max(resolved, cmp.Or(a.Resolved, math.MaxInt64))
	}

	return slices.DeleteFunc(slices.Clone(g), func(a *alert.Alert) bool { return !a.IsFiring() && a.Resolved < returned })
}

// Lag returns the time by which the timestamps of the harm are behind the clock of the loop.
func (i *Incident) Lag() time.Duration { return i.Group.Lead().Lag }

// Fault returns the time from the first to the latest harm, by the timestamps of its telemetry.
func (i *Incident) Fault() evidence.Range {
	start, last := i.Group.Range()
	return evidence.Range{Start: evidence.Time(start).Add(-i.Lag()), End: evidence.Time(last).Add(-i.Lag())}
}

// Until returns the end of the telemetry that the explanation may use.
func (i *Incident) Until() evidence.Time { return i.Time.Add(max(0, -i.Lag())) }

// Affected returns the parties of the deciding alerts, sorted.
func (i *Incident) Affected() (ids []string) {
	for _, a := range i.Group.Deciding() {
		ids = append(ids, a.Parties()...)
	}

	return sortedIDs(ids)
}

// whole is like Fault, but extends to the present while the incident is open.
func (i *Incident) whole() evidence.Range {
	r := i.Fault()
	if i.Group.IsOpen() {
		r.End = max(r.End, i.Time.Add(-i.Lag()))
	}

	return r
}

// Query returns the comparison that explains the incident.
func (i *Incident) Query() explain.Query {
	period, affected := i.whole(), i.Affected()

	var others []evidence.Range

	for _, g := range i.Others {
		other := Incident{Group: g, Time: i.Time}
		isRelated := slices.ContainsFunc(other.Affected(), func(id string) bool { return slices.Contains(affected, id) })

		if lead := g.Lead(); isRelated && g.Pages() && lead.Class == detect.Entry && lead.Variant != detect.Chronic {
			others = append(others, other.Fault())
		}
	}

	// The symptoms of a later fault are no evidence.
	for _, r := range others {
		if r.Start.Sub(period.Start) >= evidence.Smoothing {
			period.End = min(period.End, r.Start)
		}
	}

	lead := i.Group.Lead()
	q := explain.Query{Services: affected, Affected: affected, Conditions: i.conditions(), IsChronic: lead.Variant == detect.Chronic}

	// The period must include the harm for which the leading alert has fired.
	fired := evidence.Time(max(lead.Fired, lead.Start+minPeriod.Milliseconds())).Add(-i.Lag())
	end := min(period.End, max(period.Start.Add(maxPeriod), fired))
	q.Period = evidence.Range{Start: period.Start, End: max(end, period.Start.Add(minPeriod))}

	// The harm elsewhere in the system belongs to another incident, if one pages at the same time.
	q.IncludesSystem = !slices.ContainsFunc(i.Others, func(g incident.Group) bool {
		other := Incident{Group: g, Time: i.Time}
		return g.Pages() && other.Fault().Overlaps(q.Period)
	})

	// Only the routes separate two faults of one service.
	if slices.ContainsFunc(others, q.Period.Overlaps) {
		for _, a := range i.Group.Deciding() {
			if a.Class == detect.Entry && a.Metric == "" {
				q.Routes = append(q.Routes, a.Name)
			}
		}

		q.Routes = sortedIDs(q.Routes)
	}

	return q
}

// HasCause reports whether the incident can have a cause. Lost telemetry has none in the system that it describes.
func (i *Incident) HasCause() bool {
	return slices.ContainsFunc(i.Group.Deciding(), func(a *alert.Alert) bool { return a.Kind != detect.LostTelemetry && a.OwnerID != "" })
}

// WorstEntry returns the alert of requests whose traces may show a cohort, or nil.
func (i *Incident) WorstEntry() (worst *alert.Alert) {
	size := func(a *alert.Alert) []float64 {
		return []float64{oneIf(a.Pages()), oneIf(a.Name != ""), oneIf(a.Kind == detect.Failed), oneIf(a.Detail == ""), a.Total.Excess()}
	}

	for _, a := range i.Group {
		if a.Class == detect.Entry && a.Metric == "" && !a.IsSymptom() && (worst == nil || slices.Compare(size(a), size(worst)) > 0) {
			worst = a
		}
	}

	return worst
}

// harmedShare returns the share of the requests that an alert harms. Its first window has healthy requests too.
func harmedShare(a *alert.Alert) float64 { return max(a.Total.Share(), a.Recent.Share()) }

// MayHaveCohort reports whether enough requests of WorstEntry are healthy for a comparison of traces.
func (i *Incident) MayHaveCohort() bool {
	worst := i.WorstEntry()
	return worst != nil && harmedShare(worst) < cohort.NearlyAll
}

// sortedIDs returns the distinct IDs that are not empty.
func sortedIDs(ids []string) []string {
	sorted := slices.Compact(slices.Sorted(slices.Values(ids)))
	return slices.DeleteFunc(sorted, func(id string) bool { return id == "" })
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}

	return 0
}
