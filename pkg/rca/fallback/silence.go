package fallback

import (
	"slices"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// judgeSilences returns the episodes that can be symptoms, and the silences that mean lost telemetry.
// A silence opens an incident only if the demand for its entity is unmet.
func (f *finder) judgeSilences(all episodes) (symptoms, lost episodes) {
	for _, e := range all {
		if e.Kind != symptom.Silence {
			symptoms = append(symptoms, e)
			continue
		}

		demand := series.DemandOf(f.Snapshot, f.Prepared, e.Entity, e.Range)
		if e.Stalled && !f.Stopped(e.Entity, e.Range) {
			demand = series.UnmetDemand // the demand for a worker is its own schedule
		}

		if demand == series.UnknownDemand && f.leavesCalleeIdle(e) && f.runsContinuously(e.Entity) && !f.Stopped(e.Entity, e.Range) {
			demand = series.UnmetDemand
		}

		shouldSend := demand == series.UnknownDemand && f.runsContinuously(e.Entity) && !f.Stopped(e.Entity, e.Range)
		if demand == series.MetDemand || shouldSend && !e.Benign {
			lost = append(lost, e)
		}
		if demand != series.UnmetDemand {
			e.Significance = 0
		}
		if demand != series.MetDemand {
			symptoms = append(symptoms, e)
		}
	}
	return symptoms, lost
}

// leavesCalleeIdle reports whether the metrics of a silent entity have ended, and a service that it called
// keeps running but has received no requests since. If only telemetry were lost, the calls would continue.
func (f *finder) leavesCalleeIdle(silence episode.Episode) bool {
	s := f.Snapshot
	before := evidence.Range{Start: silence.Range.Start.Add(-propagation), End: silence.Range.Start}
	during := evidence.Range{Start: silence.Range.Start.Add(propagation), End: silence.Range.End.Add(-propagation)}
	if len(s.Windows(silence.Entity, evidence.Metrics)) == 0 {
		return false
	}

	sends := func(id string, source evidence.Source, r evidence.Range) bool {
		return slices.ContainsFunc(s.Windows(id, source), r.Contains)
	}

	for _, e := range s.Edges {
		stoppedTogether := e.Caller == silence.Entity && sends(e.Callee, evidence.Spans, before) && !sends(e.Callee, evidence.Spans, during)
		if stoppedTogether && sends(e.Callee, evidence.Metrics, during) {
			return true
		}
	}
	return false
}

// runsContinuously reports whether an entity is kept running or serves requests or messages, unlike a job.
func (f *finder) runsContinuously(id string) bool {
	if slices.ContainsFunc(f.Snapshot.Entities, func(e evidence.Entity) bool { return e.ID == id && e.RunsContinuously() }) {
		return true
	}

	const server, consumer = 2, 5 // OTLP span kinds
	traced := false
	for _, t := range f.Snapshot.Traces {
		for _, s := range t.Spans {
			if s.Entity == id && (s.Kind == server || s.Kind == consumer) {
				return true
			}

			traced = traced || s.Entity == id
		}
	}

	hasRequests := func(p series.Prepared) bool {
		return p.Entity == id && !p.Client && (p.Class == semantics.Traffic || p.Class == semantics.Latency)
	}
	return !traced && slices.ContainsFunc(f.Prepared, hasRequests)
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
	for _, g := range f.groupByOnset(lost) {
		if !g.overlaps(f.Snapshot.Range) {
			continue
		}

		i := incident.Incident{Window: f.window(g.fault), Ongoing: g.ongoing, Severity: incident.Info, Episodes: g.symptoms(), TelemetryLost: true}
		for _, e := range i.Episodes {
			i.Impact.Entities = append(i.Impact.Entities, e.Entity)
		}
		slices.Sort(i.Impact.Entities)
		incidents = append(incidents, Diagnosed{i, rank.Diagnosis{Window: i.Window, Verdict: rank.Inconclusive}})
	}
	return incidents
}
