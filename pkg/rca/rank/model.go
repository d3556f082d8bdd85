package rank

import (
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Method is a source of evidence that can be weighted.
type Method string

// The methods.
const (
	// Deviation compares the robust deviation scores of entities.
	Deviation Method = "deviation"
	// Graph propagates symptoms along dependencies.
	Graph        Method = "graph"
	CriticalPath Method = "critical_path"
	ErrorOrigin  Method = "error_origin"
	// Sequences uses broken span and log sequences.
	Sequences Method = "sequences"
	Logs      Method = "logs"
	Granger   Method = "granger"
	Changes   Method = "changes"
)

// Weights scales the log-likelihood ratio of each method. A missing or zero weight disables it.
type Weights map[Method]float64

// DefaultWeights returns a new map with the weight of every method. The weights follow the ablation
// in docs/decisions/0067-cause-ranking.md.
func DefaultWeights() Weights {
	return Weights{Deviation: 1, Graph: 1, CriticalPath: 1, ErrorOrigin: 1, Sequences: 1.5, Logs: 1, Granger: 0.5, Changes: 1}
}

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

// outcomeOdds returns the factor by which the matching outcomes change a prior. Each counts less than
// an example, because a fault may end by itself and an action may not suit a correct diagnosis. The
// limit prevents diagnoses from reinforcing themselves.
func outcomeOdds(outcomes []Outcome, matches func(Outcome) bool) float64 {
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

// Model holds the parameters of ranking. The zero value is the default model.
type Model struct {
	// Knowledge defaults to knowledge.Default.
	Knowledge *knowledge.Base
	// Examples update the prior and conditional probabilities of Knowledge.
	Examples []Example
	// Outcomes update the prior probabilities of entities and of their fault types.
	Outcomes []Outcome
	// Weights defaults to DefaultWeights if nil.
	Weights Weights
	// MayBeHealthy omits improbable causes with weak evidence. It suits a window that a user chose
	// rather than one in which an incident was detected.
	MayBeHealthy bool
}

// of returns the weight of the method that observes a symptom.
func (w Weights) of(kind symptom.Kind) float64 {
	switch kind {
	case symptom.CriticalPath:
		return w[CriticalPath]
	case symptom.ErrorOrigin:
		return w[ErrorOrigin]
	case symptom.CodePath:
		return w[Sequences]
	case symptom.ErrorLogs:
		return w[Logs]
	case precedence:
		return w[Granger]
	case newVersion, newConfig:
		return w[Changes]
	}
	return 1
}
