package rca

import (
	"github.com/triflow/triflow/pkg/rca/evidence"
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
	return nil
}
