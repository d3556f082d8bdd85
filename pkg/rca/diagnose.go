// Package rca finds incidents and their root causes in a snapshot of telemetry. Its functions are
// deterministic, do not modify their arguments and are safe for concurrent use.
//
// Its packages form layers, each of which imports only those above it:
//
//	evidence, fact, baseline              the snapshot; a fact and its symptoms; what is normal for a series
//	harm, knowledge, cause, result        who is harmed; the fault types; the ranking of facts; the answer
//	profile, meter, detect                the usual requests; requests in metrics; sequential tests
//	incident, gauge, state                severity and impact; deviations of other metrics; bad states
//	cohort, change, recovery              which requests; what changed; the end of the harm
//	alert, group                          the state of each harm; which alerts form one incident
//	rca                                   runs, their links, and the facts and the story of an incident
package rca

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

// Model holds the parameters of the analysis. The zero value is the default model.
type Model struct {
	// These fields are as in cause.Model.
	Knowledge *knowledge.Base
	Examples  []cause.Example
	Outcomes  []cause.Outcome
	// Facts may be nil. The ranking then has only the alerts, the bad states and the changes.
	Facts FactSource
}

func (m Model) knowledge() *knowledge.Base { return cmp.Or(m.Knowledge, knowledge.Default()) }

func (m Model) ranking() cause.Model {
	return cause.Model{Knowledge: m.Knowledge, Examples: m.Examples, Outcomes: m.Outcomes}
}

type (
	// Diagnosis explains the symptoms of one window.
	Diagnosis = result.Diagnosis
	// Cause is an entity and its fault type.
	Cause = result.Cause
)

// Diagnose explains the harm in r. If there are several faults, the result is the one that affects the
// entity whose name or ID is service, or else the most severe. The others are in its Concurrent field.
//
// If no detector finds such a fault, Diagnose ranks the facts of r. Only a bad state can then confirm a cause.
func Diagnose(s *evidence.Snapshot, r evidence.Range, service string, m Model, known ...incident.Known) Diagnosis {
	var focus []string
	for _, e := range s.Entities {
		if service != "" && entity.MatchService(service, e.ID) {
			focus = append(focus, e.ID)
		}
	}

	known = withBaseline(known)
	w := window(afterBaseline(s, r, m, known), affecting(s, known, focus))

	found := Detect(s, m, known...)
	found.only = r
	found.Runs = slices.DeleteFunc(found.Runs, func(run Run) bool {
		return len(during(r, []Incident{{Incident: run.Incident}})) == 0
	})

	health := found.health(r, func(*Run) bool { return true })
	found.Runs = slices.DeleteFunc(found.Runs, func(run Run) bool { return run.TelemetryLost })

	faults := byRelevance(found.incidents(), r, focus)

	if len(faults) == 0 || len(focus) > 0 && !affects(faults[0], focus) {
		if ranked := found.diagnoseWindow(w, focus); len(faults) == 0 || affects(ranked, focus) {
			faults = slices.Insert(faults, 0, ranked)
		}
	}

	d := faults[0]
	d.Concurrent = faults[1:]
	d.Health = health

	return d
}

// affecting returns the known incidents that affect an entity in focus, or all if there is none.
func affecting(s *evidence.Snapshot, known []incident.Known, focus []string) (relevant []incident.Known) {
	graph := incident.NewGraph(s)

	for _, k := range known {
		if len(focus) == 0 || slices.ContainsFunc(focus, func(id string) bool { return graph.Affects(k, id) }) {
			relevant = append(relevant, k)
		}
	}
	return relevant
}

// afterBaseline returns the part of r that can be compared with earlier data. If r starts before the data
// or with it, that part starts with the first incident. Without an incident, r is limited to the data.
func afterBaseline(s *evidence.Snapshot, r evidence.Range, m Model, known []incident.Known) evidence.Range {
	first := firstTime(s)
	hasBaseline := r.Start.Sub(first) >= baseline.MinHistory
	if hasBaseline || first >= r.End {
		return r
	}

	r.Start = max(r.Start, first)
	for _, i := range during(r, Analyze(s, m, known...)) {
		if len(i.Window.Baseline) > 0 {
			r.Start = max(r.Start, i.Window.Fault.Start)
			break
		}
	}
	return r
}

// during returns the incidents that overlap r by more than the uncertainty of their ends, or lie within it.
func during(r evidence.Range, incidents []Incident) (overlapping []Incident) {
	for _, i := range incidents {
		fault := i.Window.Fault
		if i.Ongoing {
			fault.End = max(fault.End, r.End)
		}

		overlap := min(fault.End, r.End).Sub(max(fault.Start, r.Start))
		if overlap >= min(baseline.MinDuration, fault.Duration()/2, r.Duration()/2) {
			overlapping = append(overlapping, i)
		}
	}
	return overlapping
}

// byRelevance returns the diagnoses of some incidents. Those that affect an entity in focus come first, then
// the more severe, and then those that began nearer to the start of r.
func byRelevance(incidents []Incident, r evidence.Range, focus []string) (faults []Diagnosis) {
	slices.SortStableFunc(incidents, func(a, b Incident) int {
		isFirst := affects(a.Diagnosis, focus)
		if isFirst == affects(b.Diagnosis, focus) {
			if a.Severity == b.Severity {
				return cmp.Compare(a.Window.Fault.Start.Sub(r.Start).Abs(), b.Window.Fault.Start.Sub(r.Start).Abs())
			}

			isFirst = incident.MaxSeverity(a.Severity, b.Severity) == a.Severity
		}

		if isFirst {
			return -1
		}
		return 1
	})

	for _, i := range incidents {
		if len(i.Diagnosis.Causes) > 0 {
			faults = append(faults, i.Diagnosis)
		}
	}
	return faults
}

// affects reports whether the first cause of d affects one of the entities.
func affects(d Diagnosis, entities []string) bool {
	for _, id := range entities {
		if len(d.Causes) > 0 && (d.Causes[0].Entity == id || slices.Contains(d.Causes[0].Affected, id)) {
			return true
		}
	}
	return false
}

// window returns r with all earlier time outside the given incidents as its baseline.
func window(r evidence.Range, known []incident.Known) evidence.Window {
	byStart := func(a, b incident.Known) int { return cmp.Compare(a.Window.Fault.Start, b.Window.Fault.Start) }
	w, from := evidence.Window{Fault: r}, evidence.Time(0)

	for _, k := range slices.SortedFunc(slices.Values(known), byStart) {
		if until := min(k.Window.Fault.Start, r.Start); from < until {
			w.Baseline = append(w.Baseline, evidence.Range{Start: from, End: until})
		}

		from = max(from, k.Window.Fault.End)
	}

	if from < r.Start {
		w.Baseline = append(w.Baseline, evidence.Range{Start: from, End: r.Start})
	}

	return w
}
