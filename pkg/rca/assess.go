package rca

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
	"github.com/triflow/triflow/pkg/stats/bayesnet"
)

// The Bayesian network of health has the state of an entity as the parent of three indicators. These are the prior of the
// states healthy, degraded and failing, and the probability of each indicator in these states. They are set by hand so
// that an outage means failing, affected requests mean degraded, and a warning counts only while requests are not measured.
var (
	healthStates      = []result.State{result.Healthy, result.Degraded, result.Failing}
	healthPrior       = []float64{0.9, 0.07, 0.03}
	outageGivenState  = []float64{0.001, 0.01, 0.95}
	impactGivenState  = []float64{0.01, 0.85, 0.99}
	warningGivenState = []float64{0.03, 0.5, 0.5}
)

var (
	failureKinds = []symptom.Kind{symptom.Errors, symptom.CallErrors, symptom.OwnErrors, symptom.Unanswered}
	// impactKinds measure the effect on requests.
	impactKinds = slices.Concat(failureKinds, []symptom.Kind{
		symptom.Latency, symptom.CallLatency, symptom.SelfTime, symptom.Transit, symptom.PoolWait, symptom.Lag, symptom.Silence,
	})
	// warningKinds indicate a fault without measuring its effect on requests.
	warningKinds = []symptom.Kind{symptom.CPU, symptom.Memory, symptom.Disk, symptom.Network, symptom.ErrorLogs, symptom.CodePath, symptom.LostContext}
)

// observations are those of one entity.
type observations []symptom.Observation

// strongest returns the strongest observation of some kinds, or nil.
func (all observations) strongest(kinds ...symptom.Kind) (best *symptom.Observation) {
	for i := range all {
		if o := &all[i]; slices.Contains(kinds, o.Kind) && (best == nil || o.Strength > best.Strength) {
			best = o
		}
	}

	return best
}

func isPresent(o *symptom.Observation) bool { return o != nil && o.Strength >= 0.5 }

// assessHealth returns the state of every entity, sorted by ID, given the observations of a window.
func assessHealth(s *evidence.Snapshot, all []symptom.Observation, base *knowledge.Base) (states []result.Health) {
	byEntity := map[string]observations{}
	for _, o := range all {
		byEntity[subjectOf(o)] = append(byEntity[subjectOf(o)], o)
	}

	for _, e := range s.Entities {
		h := byEntity[e.ID].health(base)
		h.Entity = e.ID
		states = append(states, h)
	}

	return states
}

func (all observations) health(base *knowledge.Base) result.Health {
	impact, warning, silence := all.strongest(impactKinds...), all.strongest(warningKinds...), all.strongest(symptom.Silence)

	var notice *symptom.Observation

	for i := range all {
		switch definition := base.Symptom(all[i].Kind); {
		case definition == nil, definition.Severity == "":
		case incident.Severity(definition.Severity) == incident.Info:
			notice = &all[i]
		default:
			return result.Health{State: result.Failing, Failing: 1, Reason: all[i].Statement}
		}
	}

	switch {
	case notice != nil && !isPresent(impact):
		return result.Health{State: result.Degraded, Degraded: 1, Reason: notice.Statement}
	case isPresent(silence) && len(silence.Instances) == 0 && !isPresent(all.strongest(failureKinds...)):
		return result.Health{State: result.Unknown, Unknown: 1, Reason: silence.Statement}
	case impact == nil && warning == nil:
		return result.Health{State: result.Unknown, Unknown: 1, Reason: "There is too little telemetry to compare with a baseline."}
	}

	p, err := all.posterior(impact, warning)
	if err != nil {
		return result.Health{State: result.Unknown, Unknown: 1, Reason: "The state cannot be inferred: " + err.Error() + "."}
	}

	h := result.Health{State: healthStates[slices.Index(p, slices.Max(p))], Healthy: p[0], Degraded: p[1], Failing: p[2]}
	if h.State != result.Healthy {
		h.Reason = all.strongest(slices.Concat(impactKinds, warningKinds)...).Statement
	}
	if failure := all.strongest(failureKinds...); h.State == result.Failing && isPresent(failure) {
		h.Reason = failure.Statement
	}

	return h
}

// posterior returns the probabilities of healthStates. Either argument may be nil.
func (all observations) posterior(impact, warning *symptom.Observation) ([]float64, error) {
	type indicator struct {
		givenState []float64
		strength   float64
	}

	var indicators []indicator

	if impact != nil {
		indicators = append(indicators, indicator{impactGivenState, impact.Strength}, indicator{outageGivenState, all.outage()})
	}
	if warning != nil {
		indicators = append(indicators, indicator{warningGivenState, warning.Strength})
	}

	var network bayesnet.Network

	state, err := network.Add(nil, [][]float64{healthPrior})
	if err != nil {
		return nil, err
	}

	observed := bayesnet.Evidence{}

	for _, i := range indicators {
		var table [][]float64
		var marginal float64

		for n, p := range i.givenState {
			table = append(table, []float64{1 - p, p})
			marginal += healthPrior[n] * p
		}

		v, err := network.Add([]bayesnet.Variable{state}, table)
		if err != nil {
			return nil, err
		}

		// A strength is the probability of the indicator, so its likelihood ratio excludes the prior (Jeffrey's rule).
		observed[v] = []float64{(1 - i.strength) / (1 - marginal), i.strength / marginal}
	}

	marginals, _, err := network.Marginals(observed)
	if err != nil {
		return nil, err
	}

	return marginals[state], nil
}

// outage returns the probability that the entity is silent or fails many of its requests.
func (all observations) outage() (outage float64) {
	for _, o := range all {
		if o.Kind == symptom.Silence && len(o.Instances) == 0 {
			outage = max(outage, o.Strength)
		} else if slices.Contains(failureKinds, o.Kind) {
			outage = max(outage, o.Strength*min(1, (o.During-o.Before)/harm.CriticalShare))
		}
	}

	return outage
}
