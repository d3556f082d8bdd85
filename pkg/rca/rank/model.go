package rank

import (
	_ "embed"
	"encoding/json"

	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Feature is a kind of evidence that a candidate is the cause.
type Feature string

// Features that compare the harm to a candidate with the harm to the whole system, from 0 to 1.
const (
	// ExplainedHarm is the share of all harm that a fault of the candidate would account for.
	ExplainedHarm Feature = "explained_harm"
	// OwnHarm is the harm to the candidate that none of its dependencies accounts for.
	OwnHarm Feature = "own_harm"
)

// Features that compare entities whose dependencies no traces show. Each is the decimal logarithm of a
// quantity relative to its largest value, from -2 to 0.
const (
	// Slowdown is the factor by which its latency rose. It falls from a callee to its caller, whose
	// usual latency includes that of the callee.
	Slowdown Feature = "slowdown"
	// AddedTime is its added latency times its request rate. It does not grow towards a caller,
	// because the callee may have other callers.
	AddedTime Feature = "added_time"
	// FailureRatio and Failures are the rise of its error ratio, and of its errors per second.
	FailureRatio Feature = "failure_ratio"
	Failures     Feature = "failures"
	// Depth is the usual speed of a failing entity. Errors pass unchanged from a callee to its slower
	// caller.
	Depth Feature = "depth"
)

// Features that stand for groups of symptoms, from 0 to the weight of the symptom in the knowledge base.
const (
	CriticalPath Feature = "critical_path"
	OwnTime      Feature = "own_time"
	ErrorOrigin  Feature = "error_origin"
	OwnErrors    Feature = "own_errors"
	Resources    Feature = "resources"
	Silence      Feature = "silence"
	CodePath     Feature = "code_path"
	ErrorLogs    Feature = "error_logs"
	Changes      Feature = "changes"
	Precedence   Feature = "precedence"
	// BadState and Pattern stand for the states, texts and metrics that the knowledge base defines.
	BadState Feature = "bad_state"
	Pattern  Feature = "pattern"
	// Other stands for changes of traffic and of metrics without a known meaning.
	Other Feature = "other"
)

// Features that count against a candidate, from -1 to 0.
const (
	// Unharmed means that its requests are measured and unaffected.
	Unharmed Feature = "unharmed"
	// Unlocated means that spans or logs show the fault, but no symptom locates it in the candidate.
	Unlocated Feature = "unlocated"
	// Late means that its own symptoms began after the fault.
	Late Feature = "late"
)

// The calibration, which is part of Weights.
const (
	// Unlisted is the log-odds of a cause that is not a candidate.
	Unlisted Feature = "unlisted"
	// Scale multiplies all log-odds (temperature scaling, Guo et al. 2017).
	Scale Feature = "scale"
)

// Features has the value of each feature for one candidate. Missing values are 0.
type Features map[Feature]float64

// Weights has the log-odds of being the cause per unit of each feature, and the calibration.
type Weights map[Feature]float64

//go:embed weights.json
var fittedWeights []byte

// DefaultWeights returns a new map with the weights that test/eval has fitted. See
// docs/decisions/0089-fitted-ranking.md.
func DefaultWeights() Weights {
	w := Weights{}
	return must(w, json.Unmarshal(fittedWeights, &w))
}

// featureOf returns the feature that a symptom contributes to, or "" if it only measures harm.
func featureOf(s *knowledge.Symptom) Feature {
	switch s.Name {
	case symptom.Latency, symptom.CallLatency, symptom.Errors, symptom.CallErrors:
		return ""
	case symptom.CriticalPath:
		return CriticalPath
	case symptom.SelfTime, symptom.Transit, symptom.PoolWait, symptom.Lag, heldConnections, stalls:
		return OwnTime
	case symptom.ErrorOrigin:
		return ErrorOrigin
	case symptom.OwnErrors, symptom.Unanswered:
		return OwnErrors
	case symptom.CPU, symptom.Memory, symptom.Disk, symptom.Network, oneNode:
		return Resources
	case symptom.Silence:
		return Silence
	case symptom.CodePath, symptom.LostContext:
		return CodePath
	case symptom.ErrorLogs:
		return ErrorLogs
	case newVersion, newConfig:
		return Changes
	case precedence:
		return Precedence
	}

	switch {
	case s.Severity != "":
		return BadState
	case s.Text != nil || s.Metric != nil:
		return Pattern
	}
	return Other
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
