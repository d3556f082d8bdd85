package fallback

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/silence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// findSilences returns the silences that can be symptoms, and those that mean lost telemetry. Only that of an
// entity that is down is harm.
func (f *finder) findSilences() (symptoms, lost episodes) {
	for _, p := range silence.Find(silence.Input{Snapshot: f.Snapshot, Prepared: f.Prepared, Known: f.knownTimes, Stopped: f.Stopped}) {
		e := episode.Episode{Step: p.Step, Usual: p.Usual, Shows: harm.Unmeasured(harm.Unanswered, p.Entity, p.Start)}
		e.Episode = symptom.Episode{Kind: symptom.Silence, Entity: p.Entity, Range: p.Range, Ongoing: p.Ongoing, Significance: p.Significance()}

		if !p.Usual && (p.Reason == silence.Lost || p.Reason == silence.Unexplained) {
			lost = append(lost, e)
		}

		if !p.Usual && p.Reason != silence.Down {
			e.Significance = 0
			e.Evidence = true
		}

		if p.Reason != silence.Lost {
			symptoms = append(symptoms, e)
		}
	}
	return symptoms, lost
}

// explainsSilence reports whether the cause of d affects a silent entity, or is called by it.
func (f *finder) explainsSilence(d Diagnosed, e episode.Episode) bool {
	if len(d.Diagnosis.Causes) == 0 || !d.Window.Fault.Overlaps(e.Range) {
		return false
	}

	cause := d.Diagnosis.Causes[0]
	stoppedWithCallee := f.calls[call{e.Entity, cause.Entity}] && e.Range.Start.Sub(d.Window.Fault.Start).Abs() <= propagation
	return stoppedWithCallee || slices.Contains(cause.Affected, e.Entity)
}

// lostTelemetry returns an incident without a cause for each set of silences that began together and
// that no other incident explains.
func (f *finder) lostTelemetry(lost episodes, others []Diagnosed) (incidents []Diagnosed) {
	lost = lost.filter(func(e episode.Episode) bool {
		return !slices.ContainsFunc(others, func(d Diagnosed) bool { return f.explainsSilence(d, e) })
	})

	// Systems without calls between them may share a Collector.
	for _, g := range f.groupByOnset(lost, beganTogether) {
		if !g.overlaps(f.Snapshot.Range) {
			continue
		}

		i := incident.Incident{Window: f.window(g), Ongoing: g.ongoing, Severity: incident.Info, Episodes: g.symptoms(), TelemetryLost: true}
		for _, e := range i.Episodes {
			i.Impact.Entities = append(i.Impact.Entities, e.Entity)
		}
		slices.Sort(i.Impact.Entities)
		incidents = append(incidents, Diagnosed{i, rank.Diagnosis{Window: i.Window, Verdict: rank.Inconclusive}})
	}
	return incidents
}
