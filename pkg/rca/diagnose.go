// Package rca finds incidents and their root causes in a snapshot of telemetry. Its functions are
// deterministic, do not modify their arguments and are safe for concurrent use.
package rca

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/flow"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

type (
	// Model holds the parameters of the analysis. The zero value is the default model.
	Model = rank.Model
	// Diagnosis explains the symptoms of one window.
	Diagnosis = rank.Diagnosis
	// Cause is an entity and its fault type.
	Cause = rank.Cause
)

// Diagnose explains the symptoms in r, with the earlier data outside known incidents as the baseline.
// If service is the name or ID of an entity, it prefers the fault that affects that entity.
func Diagnose(s *evidence.Snapshot, r evidence.Range, service string, m Model, known ...incident.Known) Diagnosis {
	var focus []string
	for _, e := range s.Entities {
		if service != "" && entity.MatchService(service, e.ID) {
			focus = append(focus, e.ID)
		}
	}

	m.MayBeHealthy = true
	return DiagnoseWindow(s, window(r, withBaseline(known)), focus, m)
}

// window returns r with all earlier time outside the given incidents as its baseline.
func window(r evidence.Range, known []incident.Known) symptom.Window {
	byStart := func(a, b incident.Known) int { return cmp.Compare(a.Window.Fault.Start, b.Window.Fault.Start) }
	w, from := symptom.Window{Fault: r}, evidence.Time(0)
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

// DiagnoseWindow explains the symptoms in w. If there are several independent faults, the result is
// the one that affects most of the entities in focus, and the others are in its Concurrent field.
func DiagnoseWindow(s *evidence.Snapshot, w symptom.Window, focus []string, m Model) Diagnosis {
	return rank.Rank(s, w, append(observe(s, w, m), findStates(s, m).in(w.Fault).observations()...), focus, m)
}

// observe returns the deviations from the baseline.
func observe(s *evidence.Snapshot, w symptom.Window, m Model) []symptom.Observation {
	return slices.Concat(series.Observe(s, w), flow.Observe(s, w), observeCustomMetrics(s, w, m))
}

// observeCustomMetrics tests for the symptoms that the knowledge base defines by a metric name.
func observeCustomMetrics(s *evidence.Snapshot, w symptom.Window, m Model) []symptom.Observation {
	var observations []symptom.Observation
	for _, definition := range cmp.Or(m.Knowledge, knowledge.Default()).Symptoms {
		if definition.Metric == nil {
			continue
		}

		for i := range s.Series {
			metric := &s.Series[i]
			if metric.Signal != "" || !definition.Metric.MatchString(metric.Name) {
				continue
			}
			if o, ok := series.Deviation(metric, w); ok {
				o.Kind = definition.Name
				observations = append(observations, o)
			}
		}
	}
	return observations
}
