package rca

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/fallback"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// A condition is a bad state of an entity with charges that has no fixed limit: growing memory, a backlog, stopped work
// or a changed code path. Only a backlog is an alert beside the fault that explains it.

// conditionFinder turns conditions and lost telemetry into runs.
type conditionFinder struct {
	snapshot *evidence.Snapshot
	graph    incident.Graph
	known    []incident.Known
}

// find returns a run for each group of conditions that none of the other runs explains, and for their backlogs.
func (f *conditionFinder) find(conditions []episode.Episode, others []Incident) []Run {
	var unexplained, backlogs []episode.Episode

	for _, c := range conditions {
		c = f.afterEndedFaults(c, others)

		switch at := slices.IndexFunc(others, func(i Incident) bool { return f.explains(i, c) }); {
		case at < 0:
			unexplained = append(unexplained, c)
		case f.isBacklogOf(others[at], c):
			backlogs = append(backlogs, c)
		}
	}

	return slices.Concat(f.group(unexplained, others, f.continues), f.group(backlogs, others, f.continues))
}

// afterEndedFaults returns the part of a condition that follows the faults that it has long outlasted. It is then a
// fault of its own.
func (f *conditionFinder) afterEndedFaults(c episode.Episode, found []Incident) episode.Episode {
	// A runtime may keep the memory that it needed during a fault.
	if c.Kind == symptom.Memory && !c.Rising {
		return c
	}

	all := slices.Clone(found)
	for _, k := range f.known {
		all = append(all, Incident{Incident: incident.Incident{Window: k.Window, Ongoing: k.Ongoing, Impact: incident.Impact{Entities: k.Entities}}})
	}

	whole := c

	for n, i := range all {
		isExtended := n < len(found) && f.isBacklogOf(i, whole)
		isOutlasted := !i.Ongoing && !isExtended && whole.Range.End.Sub(i.Window.Fault.End) > baseline.MaxSpread

		if isOutlasted && f.explains(i, whole) {
			c.Range.Start = max(c.Range.Start, i.Window.Fault.End)
		}
	}
	return c
}

// isBacklogOf reports whether a fault that has paged has built up a backlog. That must have been visible before the
// fault ended, because it would otherwise reopen the incident.
func (f *conditionFinder) isBacklogOf(i Incident, c episode.Episode) bool {
	wasVisible := i.Window.Fault.End.Sub(c.Range.Start) >= baseline.MinDuration+2*c.Step

	return c.Kind == symptom.Lag && i.Severity != incident.Info && wasVisible && f.isSignificant(c) && f.dependsOnFault(i, c)
}

func (f *conditionFinder) isSignificant(e episode.Episode) bool {
	return e.Significance >= baseline.Threshold(len(f.snapshot.Series))
}

// explains reports whether a condition is a cause or an effect of the fault of an incident.
func (f *conditionFinder) explains(i Incident, c episode.Episode) bool {
	isConnected := slices.ContainsFunc(i.Impact.Entities, func(id string) bool { return !f.graph.Separates(id, c.Entity) })

	// A trace has the time of its start, and the ledger counts a request when it ends.
	reach := evidence.Range{Start: c.Range.Start, End: max(c.Range.End, c.Opened)}

	if i.Chronic || !isConnected || !i.Window.Fault.Overlaps(reach) {
		return false
	}

	// A code path that was reported without harm keeps its incident. Metrics may show harm one export later.
	if c.Sampled && i.Window.Fault.Start.Sub(c.Opened) > time.Minute {
		return false
	}

	// Minor harm that has had time to become a page must not hide one. The silence of its own cause adds no harm.
	isSameOutage := c.Kind == symptom.Silence && c.Entity == causeOf(i)
	isWorse := i.Severity == incident.Info && severityOf(c) != incident.Info && !isSameOutage

	if isWorse && c.Range.Duration() > baseline.MaxSpread {
		return false
	}

	// A fault disturbs the code paths and the memory of everything around it.
	mayFollow := severityOf(c) == incident.Info || f.dependsOnFault(i, c)

	switch delay := c.Range.Start.Sub(i.Window.Fault.Start); {
	case delay.Abs() <= baseline.Smoothing:
		return true
	case delay.Abs() <= baseline.MaxSpread:
		return mayFollow
	case delay < 0:
		return f.hasLedTo(c, i)
	}

	return mayFollow && i.Severity != incident.Info
}

// hasLedTo reports whether a condition that long precedes an incident is its cause, as a leak is that of a crash.
func (f *conditionFinder) hasLedTo(c episode.Episode, i Incident) bool {
	if c.Sampled || !slices.Contains(f.responsibleFor(c.Entity), causeOf(i)) {
		return false
	}
	return c.Kind != symptom.Memory || !c.Ongoing || i.Diagnosis.Causes[0].Mechanism == knowledge.Memory
}

// dependsOnFault reports whether an entity that is responsible for a condition is harmed in an incident, or needs its cause.
func (f *conditionFinder) dependsOnFault(i Incident, c episode.Episode) bool {
	return slices.ContainsFunc(f.responsibleFor(c.Entity), func(id string) bool {
		return slices.Contains(i.Impact.Entities, id) || f.graph.Reaches(id, causeOf(i))
	})
}

// causeOf returns the entity of the first cause of an incident, or "".
func causeOf(i Incident) string {
	if len(i.Diagnosis.Causes) == 0 {
		return ""
	}
	return i.Diagnosis.Causes[0].Entity
}

func severityOf(c episode.Episode) incident.Severity {
	return incident.Severity(c.Shows.Severity().String())
}

// responsibleFor returns an entity and, if it is a queue or a broker, its queues and their consumers.
func (f *conditionFinder) responsibleFor(id string) []string {
	ids := []string{id}

	for _, e := range f.snapshot.Entities {
		isOnBroker := e.Kind == evidence.Queue && slices.Contains(f.snapshot.Edges, evidence.Edge{Caller: e.ID, Callee: id})
		if isQueue := e.Kind == evidence.Queue && e.ID == id; !isQueue && !isOnBroker {
			continue
		}

		for _, delivery := range f.snapshot.Edges {
			if delivery.Async && delivery.Caller == e.ID {
				ids = append(ids, e.ID, delivery.Callee)
			}
		}
	}
	return ids
}

// continues reports whether a later condition repeats one of a set, or began with one.
func (f *conditionFinder) continues(set []episode.Episode, later episode.Episode) bool {
	isDismissed := incident.WasDismissed(f.known, evidence.Range{Start: set[0].Range.Start, End: later.Range.Start}, baseline.Smoothing, later.Entity)

	return slices.ContainsFunc(set, func(earlier episode.Episode) bool {
		pause := later.Range.Start.Sub(earlier.Range.End)

		if earlier.Entity == later.Entity && earlier.Kind == later.Kind {
			return pause <= 0 || pause <= baseline.Recurrence && !isDismissed
		}

		mayHaveSpread := pause <= baseline.Propagation && later.Range.Start.Sub(earlier.Range.Start) <= baseline.MaxSpread

		return mayHaveSpread && !f.graph.Separates(earlier.Entity, later.Entity)
	})
}

// group returns a run for each set of significant episodes that belong together and concern the range of the
// snapshot. The other incidents are left out of its baseline.
func (f *conditionFinder) group(all []episode.Episode, others []Incident, belongs func([]episode.Episode, episode.Episode) bool) (runs []Run) {
	s := f.snapshot
	abnormal := fallback.Abnormal(f.known, others)

	all = slices.DeleteFunc(all, func(e episode.Episode) bool { return !f.isSignificant(e) })
	slices.SortStableFunc(all, func(a, b episode.Episode) int { return cmp.Compare(a.Range.Start, b.Range.Start) })

	for _, set := range episode.Partition(all, belongs) {
		i := combine(set, s.Range.End)

		excluded := f.graph.Times(abnormal, 0)(set[0].Entity)
		i.Window.Baseline = baseline.Before(i.Window.Fault, firstTime(s), excluded)
		abnormal = append(abnormal, incident.Known{Window: i.Window, Entities: i.Impact.Entities})

		awaitsPoint := i.Ongoing && s.Range.Start.Sub(i.Window.Fault.End) < set[0].Step
		if i.Window.Fault.Overlaps(s.Range) || awaitsPoint {
			runs = append(runs, Run{Incident: i, conditions: set})
		}
	}
	return runs
}

// combine returns the incident that some episodes, which are sorted by start, form at a time. It has no baseline.
func combine(set []episode.Episode, now evidence.Time) (i incident.Incident) {
	fault := set[0].Range

	var longestPause time.Duration

	for _, e := range set {
		i.Severity = incident.MaxSeverity(i.Severity, severityOf(e))
		i.Impact.Add(e.Entity)
	}

	// A minor condition does not prolong a page.
	fault.End = 0

	for _, e := range set {
		if severityOf(e) != i.Severity {
			continue
		}

		if fault.End != 0 {
			longestPause = max(longestPause, e.Range.Start.Sub(fault.End))
		}

		fault.End = max(fault.End, e.Range.End)
		i.Ongoing = i.Ongoing || e.Ongoing
		i.Adopted = i.Adopted || e.Adopted
	}

	i.Window.Fault = fault
	i.Ongoing = i.Ongoing || baseline.MayRecur(longestPause, now.Sub(fault.End))
	i.Adopted = i.Adopted && !i.Ongoing
	i.Episodes = episode.Symptoms(set)

	return i
}
