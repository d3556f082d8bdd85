package rca

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/change"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/fallback"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Incident is an incident with its diagnosis.
type Incident = fallback.Diagnosed

// Analyze returns the incidents that overlap s.Range, sorted by start. known has the incidents that
// earlier calls returned for the same tenant.
//
// Incidents and their owners come from the request ledger. Package fallback adds those of the entities without
// charges. A bad state that neither explains is an incident of its own.
func Analyze(s *evidence.Snapshot, m Model, known ...incident.Known) []Incident {
	s = change.WithEdits(s)
	all := findStates(s, m)
	prepared := series.Prepare(s)
	known = withBaseline(known)
	detection := detectHarm(s, known)
	charged := findInLedger(s, detection, prepared, m, all, known, evidence.Range{})

	episodes := episode.Find(episode.Input{
		Snapshot: s, Prepared: prepared, Known: knownTimes(s, known),
		Stopped: func(entity string, r evidence.Range) bool { return all.wasStopped(s, entity, r) },
	}, detection)

	episodes.Uncharged = withoutPastEffects(s, detection, episodes.Uncharged)

	observeExcept := func(w symptom.Window, ignored []string) []symptom.Observation {
		symptoms := slices.DeleteFunc(observe(s, prepared, w, m), func(o symptom.Observation) bool {
			return slices.Contains(ignored, cmp.Or(o.Peer, o.Entity))
		})
		return append(symptoms, all.explaining(s, w.Fault, symptoms).observations()...)
	}

	ranked := fallback.Find(fallback.Input{Snapshot: s, Episodes: episodes.Uncharged, Model: m, Known: known, Charged: charged, Observe: observeExcept})
	incidents := slices.Concat(charged, ranked)

	conditions := conditionFinder{snapshot: s, graph: incident.NewGraph(s), known: known, model: m, observe: observeExcept}
	incidents = conditions.addIncidents(incidents, episodes.Conditions)
	incidents = append(incidents, conditions.lostTelemetry(episodes.Lost, incidents)...)

	incidents = withChanges(s, all.addIncidents(s, incidents, m))
	for i := range incidents {
		describeChronic(&incidents[i])
	}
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

// withChanges answers the fifth question for each incident, and joins those that have the same answer.
func withChanges(s *evidence.Snapshot, incidents []Incident) []Incident {
	for i := range incidents {
		incidents[i].Diagnosis = change.Explain(s, incidents[i].Diagnosis)
	}
	return joinIncidents(incidents, haveSameObject)
}

// withBaseline omits the incidents that consist of bad states. They may last for weeks, during which
// the rest of the system needs a recent baseline.
func withBaseline(known []incident.Known) []incident.Known {
	return slices.DeleteFunc(slices.Clone(known), func(k incident.Known) bool { return len(k.Window.Baseline) == 0 })
}
