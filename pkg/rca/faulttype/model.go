package faulttype

import (
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Example is an incident whose cause a user confirmed or corrected.
type Example struct {
	Entity string         `json:"entity"`
	Kind   knowledge.Kind `json:"kind"`
	// Symptoms has the strength of each measured symptom of the entity, from Diagnosis.Symptoms.
	Symptoms map[symptom.Kind]float64 `json:"symptoms,omitempty"`
}

// Outcome is the result of a remediation that addressed a cause.
type Outcome struct {
	Entity    string         `json:"entity"`
	Kind      knowledge.Kind `json:"kind"`
	Recovered bool           `json:"recovered"`
}

// OutcomeOdds returns the factor by which the matching outcomes change a prior. Each counts less than
// an example, because a fault may end by itself and an action may not suit a correct diagnosis. The
// limit prevents diagnoses from reinforcing themselves.
func OutcomeOdds(outcomes []Outcome, matches func(Outcome) bool) float64 {
	const recovered, notRecovered, limit = 1.2, 0.9, 1.4
	odds := 1.0
	for _, o := range outcomes {
		switch {
		case !matches(o):
		case o.Recovered:
			odds *= recovered
		default:
			odds *= notRecovered
		}
	}
	return max(1/limit, min(odds, limit))
}

// Model holds the parameters of the fault types. The zero value is the default model.
type Model struct {
	// Knowledge defaults to knowledge.Default.
	Knowledge *knowledge.Base
	// Examples and Outcomes update the probabilities of Knowledge.
	Examples []Example
	Outcomes []Outcome
}
