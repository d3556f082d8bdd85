package rca

import (
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Severity grades the impact of an incident.
type Severity string

// The severities.
const (
	Minor    Severity = "minor"
	Major    Severity = "major"
	Critical Severity = "critical"
)

// Incident is the period during which one fault caused symptoms.
type Incident struct {
	// Range extends from the first to the last symptom.
	Range evidence.Range
	// Ongoing is true if no later data shows a recovery.
	Ongoing bool
	// Entities lists the IDs of the affected entities, sorted.
	Entities []string
	Severity Severity
	// Impact describes the effect on requests in one sentence.
	Impact string
	// Episodes is sorted by start.
	Episodes  []symptom.Episode
	Diagnosis Diagnosis
}

// Analyze returns the incidents that overlap s.Range, sorted by start.
func Analyze(s *evidence.Snapshot, m Model) []Incident {
	return nil
}
