package rank

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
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
var warningKinds = slices.Concat(resourceKinds, []symptom.Kind{symptom.ErrorLogs, symptom.CodePath, symptom.LostContext})

// AssessHealth returns the state of every entity, sorted by ID, given the observations of a window.
func AssessHealth(s *evidence.Snapshot, w symptom.Window, observations []symptom.Observation, m Model) []Health {
	return newAnalysis(s, w, observations, m).health()
}

func (a *analysis) health() []Health {
	all := make([]Health, len(a.nodes))
	for i, n := range a.nodes {
		all[i] = n.health()
	}
	return all
}

func (n *node) health() Health {
	impact, warning := n.find(impactKinds...), n.find(warningKinds...)
	if state := n.badState(); state != nil && state.definition.Severity != "info" {
		return Health{Entity: n.ID, State: Failing, Failing: 1, Reason: state.Statement}
	} else if state != nil && !impact.present() {
		return Health{Entity: n.ID, State: Degraded, Degraded: 1, Reason: state.Statement}
	}
	if silence := n.find(symptom.Silence); silence.present() && len(silence.Instances) == 0 && !n.has(failureKinds...) {
		return Health{Entity: n.ID, State: Unknown, Unknown: 1, Reason: silence.Statement}
	}
	if impact == nil && warning == nil {
		return Health{Entity: n.ID, State: Unknown, Unknown: 1, Reason: "There is too little telemetry to compare with a baseline."}
	}

	p := healthPrior
	if impact != nil {
		p.update(impactGivenState, impact.Strength)
		p.update(outageGivenState, n.outage())
	}
	if warning != nil {
		p.update(warningGivenState, warning.Strength)
	}

	h := Health{Entity: n.ID, State: []State{Healthy, Degraded, Failing}[argmax(p[:])], Healthy: p[0], Degraded: p[1], Failing: p[2]}
	switch {
	case h.State == Failing:
		h.Reason = n.find(append(slices.Clone(failureKinds), symptom.Silence)...).Statement
	case h.State == Degraded:
		h.Reason = n.find(slices.Concat(impactKinds, warningKinds)...).Statement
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
	for _, f := range n.findings {
		if f.Kind == symptom.Silence && len(f.Instances) == 0 {
			outage = max(outage, f.Strength)
		} else if slices.Contains(failureKinds, f.Kind) && f.Kind != symptom.ErrorOrigin { // its errors may be handled
			outage = max(outage, f.Strength*min(1, (f.During-f.Before)/harm.CriticalShare))
		}
	}
	return outage
}
