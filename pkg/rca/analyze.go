package rca

import (
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/flow"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Incident is an incident with its diagnosis.
type Incident = incident.Diagnosed

// Analyze returns the incidents that overlap s.Range, sorted by start. known has the incidents that
// earlier calls returned for the same tenant.
func Analyze(s *evidence.Snapshot, m Model, known ...incident.Known) []Incident {
	return incident.Find(incident.Input{
		Snapshot: s,
		Prepared: series.Prepare(s),
		Known:    known,
		Episodes: flow.Episodes(s),
		Diagnose: func(w symptom.Window, focus []string) Diagnosis { return DiagnoseWindow(s, w, focus, m) },
	})
}
