// Package rank infers the causes of observed symptoms.
package rank

import (
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Rank explains the observations of a window.
func Rank(s *evidence.Snapshot, w symptom.Window, observations []symptom.Observation, focus []string, m Model) Diagnosis {
	return Diagnosis{Window: w, Verdict: Inconclusive}
}
