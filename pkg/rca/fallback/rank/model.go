package rank

import (
	_ "embed"
	"encoding/json"

	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Features that compare the harm to a candidate with the harm to the whole system, from 0 to 1.
const (
	// ExplainedHarm is the share of all harm that a fault of the candidate would account for.
	ExplainedHarm result.Feature = "explained_harm"
	// OwnHarm is the harm to the candidate that none of its dependencies accounts for.
	OwnHarm result.Feature = "own_harm"
)

// Features that compare entities whose dependencies no traces show. Each is the decimal logarithm of a
// quantity relative to its largest value, from -2 to 0.
const (
	// Slowdown is the factor by which its latency rose. It falls from a callee to its caller, whose
	// usual latency includes that of the callee.
	Slowdown result.Feature = "slowdown"
	// AddedTime is its added latency times its request rate. It does not grow towards a caller,
	// because the callee may have other callers.
	AddedTime result.Feature = "added_time"
	// FailureRatio and Failures are the rise of its error ratio, and of its errors per second.
	FailureRatio result.Feature = "failure_ratio"
	Failures     result.Feature = "failures"
	// Depth is the usual speed of a failing entity. Errors pass unchanged from a callee to its slower
	// caller.
	Depth result.Feature = "depth"
)

// Features that stand for groups of symptoms, from 0 to the weight of the symptom in the knowledge base.
const (
	CriticalPath result.Feature = "critical_path"
	OwnTime      result.Feature = "own_time"
	ErrorOrigin  result.Feature = "error_origin"
	OwnErrors    result.Feature = "own_errors"
	Resources    result.Feature = "resources"
	Silence      result.Feature = "silence"
	CodePath     result.Feature = "code_path"
	ErrorLogs    result.Feature = "error_logs"
	Changes      result.Feature = "changes"
	Precedence   result.Feature = "precedence"
	// BadState and Pattern stand for the states, texts and metrics that the knowledge base defines.
	BadState result.Feature = "bad_state"
	Pattern  result.Feature = "pattern"
	// Other stands for changes of traffic and of metrics without a known meaning.
	Other result.Feature = "other"
)

// Features that count against a candidate, from -1 to 0.
const (
	// Unharmed means that its requests are measured and unaffected.
	Unharmed result.Feature = "unharmed"
	// Unlocated means that spans or logs show the fault, but no symptom locates it in the candidate.
	Unlocated result.Feature = "unlocated"
	// Late means that its own symptoms began after the fault.
	Late result.Feature = "late"
)

// The calibration, which is part of Weights.
const (
	// Unlisted is the log-odds of a cause that is not a candidate.
	Unlisted result.Feature = "unlisted"
	// Scale multiplies all log-odds (temperature scaling, Guo et al. 2017).
	Scale result.Feature = "scale"
)

// Weights has the log-odds of being the cause per unit of each feature, and the calibration.
type Weights map[result.Feature]float64

//go:embed weights.json
var fittedWeights []byte

// DefaultWeights returns a new map with the weights that test/eval has fitted. See
// docs/decisions/0089-fitted-ranking.md.
func DefaultWeights() Weights {
	w := Weights{}
	return must(w, json.Unmarshal(fittedWeights, &w))
}

// featureOf returns the feature that a symptom contributes to, or "" if it only measures harm.
func featureOf(s *knowledge.Symptom) result.Feature {
	switch s.Name {
	case symptom.Latency, symptom.CallLatency, symptom.Errors, symptom.CallErrors:
		return ""
	case symptom.CriticalPath:
		return CriticalPath
	case symptom.SelfTime, symptom.Transit, symptom.PoolWait, symptom.Lag, faulttype.HeldConnections, faulttype.Stalls:
		return OwnTime
	case symptom.ErrorOrigin:
		return ErrorOrigin
	case symptom.OwnErrors, symptom.Unanswered:
		return OwnErrors
	case symptom.CPU, symptom.Memory, symptom.Disk, symptom.Network, faulttype.OneNode:
		return Resources
	case symptom.Silence:
		return Silence
	case symptom.CodePath, symptom.LostContext:
		return CodePath
	case symptom.ErrorLogs:
		return ErrorLogs
	case faulttype.NewVersion, faulttype.NewConfig:
		return Changes
	case faulttype.Precedence:
		return Precedence
	case heldLocks:
		return BadState
	}

	switch {
	case s.Severity != "":
		return BadState
	case s.Text != nil || s.Metric != nil:
		return Pattern
	}
	return Other
}

// Model holds the parameters of ranking. The zero value is the default model.
type Model struct {
	// Knowledge defaults to knowledge.Default.
	Knowledge *knowledge.Base
	// Examples update the prior and conditional probabilities of Knowledge.
	Examples []faulttype.Example
	// Outcomes update the prior probabilities of entities and of their fault types.
	Outcomes []faulttype.Outcome
	// Weights defaults to DefaultWeights if nil.
	Weights Weights
	// MayBeHealthy omits improbable causes with weak evidence. It suits a window that a user chose
	// rather than one in which an incident was detected.
	MayBeHealthy bool
}

// Types returns the parameters of m that determine fault types.
func (m Model) Types() faulttype.Model {
	return faulttype.Model{Knowledge: m.Knowledge, Examples: m.Examples, Outcomes: m.Outcomes}
}
