package rca

import (
	"slices"

	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/stats/bayesnet"
)

// The Bayesian network of health has the state of an entity as the parent of three indicators. These are the prior of the
// states healthy, degraded and failing, and the probability of each indicator in these states. They are chosen, not
// fitted, so that an outage means failing, harmed requests mean degraded, and a warning counts only while requests are not measured.
var (
	healthStates      = []result.State{result.Healthy, result.Degraded, result.Failing}
	healthPrior       = []float64{0.9, 0.07, 0.03}
	outageGivenState  = []float64{0.001, 0.01, 0.95}
	impactGivenState  = []float64{0.01, 0.85, 0.99}
	warningGivenState = []float64{0.03, 0.5, 0.5}
)

// indicators is what the detectors show of one entity.
type indicators struct {
	// isObserved is true if the entity has current telemetry with a baseline, and hasRequests if that counts its requests.
	isObserved, hasRequests bool
	// outage, impact and warning are probabilities. reason states the worst of them.
	outage, impact, warning float64
	reason                  string
	// certain is set if a bad state or lost telemetry decides without the network.
	certain result.State
}

// Health returns the state of every entity in r, sorted by ID. Harm that has ended does not count.
func (d *Detection) Health(r evidence.Range) []result.Health {
	return d.health(r, func(run *Run) bool { return run.Ongoing })
}

func (d *Detection) health(r evidence.Range, counts func(*Run) bool) (states []result.Health) {
	s := d.snapshot
	byEntity := map[string]*indicators{}

	of := func(id string) *indicators {
		if byEntity[id] == nil {
			byEntity[id] = &indicators{}
		}

		return byEntity[id]
	}

	observe := func(id string, times evidence.Range, countsRequests bool) {
		if times.End > r.Start && r.End.Sub(times.Start) >= baseline.MinHistory {
			of(id).isObserved = true
			of(id).hasRequests = of(id).hasRequests || countsRequests
		}
	}

	for id, times := range s.Owners() {
		observe(id, times, true)
	}

	for i := range s.Series {
		series := &s.Series[i]

		// A series from spans has no points while it is idle.
		hasBaseline := len(series.Times) >= baseline.MinPoints || len(series.Times) > 0 && series.Signal != ""

		if hasBaseline && series.Source != evidence.Logs && series.Signal != evidence.Items {
			observe(series.Entity, evidence.Range{Start: series.Times[0], End: series.Times[len(series.Times)-1]}, series.Signal != "")
		}
	}

	for i := range d.Runs {
		if run := &d.Runs[i]; counts(run) {
			run.indicate(of)
		}
	}

	for _, e := range s.Entities {
		h := of(e.ID).health()
		h.Entity = e.ID
		states = append(states, h)
	}

	return states
}

// indicate adds the harm of r to the indicators of its entities.
func (r *Run) indicate(of func(entity string) *indicators) {
	switch {
	case r.states != nil:
		i := of(r.states.own[0].Entity)

		if i.certain != result.Failing {
			i.certain = result.Degraded
			i.reason = r.states.own[0].Text
		}
		if r.Severity != incident.Info {
			i.certain = result.Failing
		}
	case r.TelemetryLost:
		i := of(r.signal.Entity)
		i.certain = result.Unknown
		i.reason = r.signal.text
	case r.fault != nil:
		for _, s := range r.fault.shares {
			of(s.owner).addHarm(s.Harm, s.String())
			of(s.Entry.Entity).addHarm(s.Harm, s.String())
		}
	case r.signal != nil:
		of(r.signal.place()).addHarm(r.signal.harms[0], r.signal.text)
	case r.Severity == incident.Info:
		of(r.Episodes[0].Entity).addHarm(harm.Unmeasured(harm.BadState, "", 0), r.Title+".")
	default:
		of(r.Episodes[0].Entity).addHarm(harm.Unmeasured(harm.Unfinished, "", 0), r.Title+".")
	}
}

func (i *indicators) addHarm(h harm.Harm, statement string) {
	var outage float64

	switch {
	case h.Kind == harm.BadState:
		i.warning = 1
	case h.Kind == harm.Unanswered && !h.IsMeasured():
		outage = 1
		i.impact = 1
	case h.Kind != harm.Slow && h.Kind != harm.Degraded && h.Requests > 0:
		outage = min(1, h.Harmed/h.Requests/harm.CriticalShare)
		i.impact = 1
	default:
		i.impact = 1
	}

	if i.certain == "" && (i.reason == "" || outage > i.outage) {
		i.reason = statement
	}

	i.outage = max(i.outage, outage)
}

func (i *indicators) health() result.Health {
	switch {
	case i.certain == result.Failing:
		return result.Health{State: result.Failing, Failing: 1, Reason: i.reason}
	case i.certain == result.Degraded && i.impact == 0:
		return result.Health{State: result.Degraded, Degraded: 1, Reason: i.reason}
	case i.certain == result.Unknown && i.impact == 0:
		return result.Health{State: result.Unknown, Unknown: 1, Reason: i.reason}
	case !i.isObserved && i.reason == "":
		return result.Health{State: result.Unknown, Unknown: 1, Reason: "There is too little telemetry to compare with a baseline."}
	}

	p, err := i.posterior()
	if err != nil {
		return result.Health{State: result.Unknown, Unknown: 1, Reason: "The state cannot be inferred: " + err.Error() + "."}
	}

	h := result.Health{State: healthStates[slices.Index(p, slices.Max(p))], Healthy: p[0], Degraded: p[1], Failing: p[2]}
	if h.State != result.Healthy {
		h.Reason = i.reason
	}

	return h
}

// posterior returns the probabilities of healthStates.
func (i *indicators) posterior() ([]float64, error) {
	type indicator struct {
		givenState []float64
		strength   float64
	}

	known := []indicator{{warningGivenState, i.warning}}
	if i.hasRequests || i.impact > 0 {
		known = append(known, indicator{impactGivenState, i.impact}, indicator{outageGivenState, i.outage})
	}

	var network bayesnet.Network

	state, err := network.Add(nil, [][]float64{healthPrior})
	if err != nil {
		return nil, err
	}

	observed := bayesnet.Evidence{}

	for _, next := range known {
		var table [][]float64
		var marginal float64

		for n, p := range next.givenState {
			table = append(table, []float64{1 - p, p})
			marginal += healthPrior[n] * p
		}

		v, err := network.Add([]bayesnet.Variable{state}, table)
		if err != nil {
			return nil, err
		}

		// A strength is the probability of the indicator, so its likelihood ratio excludes the prior (Jeffrey's rule).
		observed[v] = []float64{(1 - next.strength) / (1 - marginal), next.strength / marginal}
	}

	marginals, _, err := network.Marginals(observed)
	if err != nil {
		return nil, err
	}

	return marginals[state], nil
}
