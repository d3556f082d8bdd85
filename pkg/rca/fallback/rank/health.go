package rank

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// stateValues has one value for each of the states healthy, degraded and failing.
type stateValues [3]float64

// The naive Bayes model of health: the prior, and the probability of each indicator given the state.
// The values are set by hand so that an outage means failing, affected requests mean degraded, and a
// warning counts only while requests are not measured. They do not affect the ranking.
var (
	healthPrior       = stateValues{0.9, 0.07, 0.03}
	outageGivenState  = stateValues{0.001, 0.01, 0.95}
	impactGivenState  = stateValues{0.01, 0.85, 0.99}
	warningGivenState = stateValues{0.03, 0.5, 0.5}
)

// warningKinds indicate a fault without measuring its effect on requests.
var warningKinds = slices.Concat(faulttype.ResourceKinds, []symptom.Kind{symptom.ErrorLogs, symptom.CodePath, symptom.LostContext})

// AssessHealth returns the state of every entity, sorted by ID, given the observations of a window.
func AssessHealth(s *evidence.Snapshot, w symptom.Window, observations []symptom.Observation, m Model) []result.Health {
	return newAnalysis(s, w, observations, m).health()
}

func (a *analysis) health() []result.Health {
	all := make([]result.Health, len(a.nodes))
	for i, n := range a.nodes {
		all[i] = n.health()
	}
	return all
}

func (n *node) health() result.Health {
	impact, warning := n.Find(faulttype.ImpactKinds...), n.Find(warningKinds...)
	if state := n.BadState(); state != nil && state.Definition.Severity != "info" {
		return result.Health{Entity: n.ID, State: result.Failing, Failing: 1, Reason: state.Statement}
	} else if state != nil && !impact.Present() {
		return result.Health{Entity: n.ID, State: result.Degraded, Degraded: 1, Reason: state.Statement}
	}
	if silence := n.Find(symptom.Silence); silence.Present() && len(silence.Instances) == 0 && !n.Has(faulttype.FailureKinds...) {
		return result.Health{Entity: n.ID, State: result.Unknown, Unknown: 1, Reason: silence.Statement}
	}
	if impact == nil && warning == nil {
		return result.Health{Entity: n.ID, State: result.Unknown, Unknown: 1, Reason: "There is too little telemetry to compare with a baseline."}
	}

	p := healthPrior
	if impact != nil {
		p.update(impactGivenState, impact.Strength)
		p.update(outageGivenState, n.outage())
	}
	if warning != nil {
		p.update(warningGivenState, warning.Strength)
	}

	h := result.Health{Entity: n.ID, State: []result.State{result.Healthy, result.Degraded, result.Failing}[argmax(p[:])], Healthy: p[0], Degraded: p[1], Failing: p[2]}
	switch {
	case h.State == result.Failing:
		h.Reason = n.Find(append(slices.Clone(faulttype.FailureKinds), symptom.Silence)...).Statement
	case h.State == result.Degraded:
		h.Reason = n.Find(slices.Concat(faulttype.ImpactKinds, warningKinds)...).Statement
	}
	return h
}

// update conditions p on an indicator that is present with the given probability (Jeffrey's rule).
func (p *stateValues) update(likelihood stateValues, present float64) {
	marginal := 0.0
	for i := range p {
		marginal += p[i] * likelihood[i]
	}

	for i := range p {
		p[i] *= present*likelihood[i]/marginal + (1-present)*(1-likelihood[i])/(1-marginal)
	}
}

// outage returns the probability that the entity is silent or fails many of its requests.
func (n *node) outage() float64 {
	outage := 0.0
	for _, f := range n.Findings {
		if f.Kind == symptom.Silence && len(f.Instances) == 0 {
			outage = max(outage, f.Strength)
		} else if slices.Contains(faulttype.FailureKinds, f.Kind) && f.Kind != symptom.ErrorOrigin { // its errors may be handled
			outage = max(outage, f.Strength*min(1, (f.During-f.Before)/harm.CriticalShare))
		}
	}
	return outage
}

func argmax(values []float64) int { return slices.Index(values, slices.Max(values)) }
