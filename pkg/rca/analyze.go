package rca

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/alert"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/group"
	"github.com/triflow/triflow/pkg/rca/incident"
)

// Incident is an incident with its diagnosis.
type Incident struct {
	incident.Incident
	Diagnosis Diagnosis `json:"diagnosis"`
}

// Analyze returns the incidents that overlap s.Range, sorted by start. known has the incidents that
// earlier calls returned for the same tenant.
func Analyze(s *evidence.Snapshot, m Model, known ...incident.Known) []Incident {
	return Detect(s, m, known...).incidents()
}

// incidents groups and explains all runs, as if no earlier alert had fired.
func (d *Detection) incidents() (incidents []Incident) {
	var added []*group.Member

	for _, a := range alert.Step(nil, d.Observations(), d.snapshot.Range.End) {
		a.Range = a.Observation.Range
		added = append(added, &group.Member{Alert: a})
	}

	grouping := d.Group(nil, added, func(parts []Part, _ *group.Incident) *Finding { return d.Explain(parts) })

	for _, g := range grouping.Incidents {
		if found := grouping.Findings[g]; found != nil {
			incidents = append(incidents, found.Incident)
		}
	}

	slices.SortStableFunc(incidents, func(a, b Incident) int { return cmp.Compare(a.Window.Fault.Start, b.Window.Fault.Start) })

	return incidents
}

// detectHarm continues detection from the checkpoint of s to its end.
func detectHarm(s *evidence.Snapshot, known []incident.Known) *detect.State {
	state := detect.Resume(s)
	state.Advance(s, s.Range.End, incident.Dismissals(known))

	return state
}

// describeChronic makes a chronic incident say what was counted. Its failures did not rise, and have no onset.
func describeChronic(i *Incident) {
	if !i.Chronic || i.Impact.Worst == nil {
		return
	}

	statement := i.Impact.Worst.Entry.Name() + " has failed since it was first seen"
	if len(i.Diagnosis.Causes) == 0 {
		i.Diagnosis.Title = statement
		return
	}

	c := &i.Diagnosis.Causes[0]
	c.Explanation = statement + ", so there is no healthy time to compare with. " + i.Impact.Worst.String()
	if c.HarmShare != "" {
		c.Explanation += " " + c.HarmShare
	}

	c.Title = statement + ": " + c.Title
}

// withBaseline omits the incidents that consist of bad states. They may last for weeks, during which
// the rest of the system needs a recent baseline.
func withBaseline(known []incident.Known) []incident.Known {
	return slices.DeleteFunc(slices.Clone(known), func(k incident.Known) bool { return len(k.Window.Baseline) == 0 })
}

// causeOf returns the entity of the first cause of an incident, or "".
func causeOf(i Incident) string {
	if len(i.Diagnosis.Causes) == 0 {
		return ""
	}

	return i.Diagnosis.Causes[0].Entity
}
