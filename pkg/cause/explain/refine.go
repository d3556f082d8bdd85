package explain

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/cause/fact"
)

// refineAlerts corrects the facts of the alerts by the comparison, which knows the baseline of each step.
func (c *Case) refineAlerts() {
	var refined []*fact.Fact

	for _, f := range c.Facts {
		switch {
		case f.Source == fact.Ledger && (f.Symptom == fact.SelfTime || f.Symptom == fact.OwnErrors):
			refined = append(refined, c.divideCharge(f)...)
			continue
		case f.Source == fact.Ledger && f.Symptom == fact.CallLatency && c.onlyFails(f.Caller, f.Entity):
			f.Symptom = fact.CallErrors
		case f.Source == fact.Detector && f.Symptom == fact.Silence && f.Replica == "" && !c.hasStoppedSending(f.Entity):
			// The requests of a running service hang, or its callers have stopped.
			f.Symptom = fact.TrafficDown
			f.Strength = 1
		}

		refined = append(refined, f)
	}

	c.Facts = refined
}

// onlyFails reports whether some calls fail at once, and are not slow otherwise. Their retries then delay the requests.
func (c *Case) onlyFails(caller, callee string) (fails bool) {
	for _, f := range c.Facts {
		if f.Source != fact.Spans || f.Caller != caller || f.Entity != callee || f.Harm == 0 || !f.IsClear() {
			continue
		}
		if f.IsDelay() || f.Hangs() {
			return false
		}

		fails = true
	}

	return fails
}

// hasStoppedSending reports whether the comparison finds that an entity is silent, or nothing shows that it runs.
func (c *Case) hasStoppedSending(id string) bool {
	isSilent := slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool {
		return f.Source == fact.Metrics && f.Symptom == fact.Silence && f.Entity == id && f.IsClear()
	})

	return isSilent || !c.Entities[id].SendsMetrics
}

// divideCharge moves a charge for the own work of a service to its calls, as far as the unusual errors or the added time are in
// those. A request is charged for its longest wait, which need not be the wait that has grown. And a service may answer
// with an error of its own after a call was rejected.
func (c *Case) divideCharge(charge *fact.Fact) []*fact.Fact {
	var (
		calls []*fact.Fact
		total float64
	)

	for _, f := range c.Facts {
		isSameHarm := f.IsDelay() == charge.IsDelay() || f.IsDelay() && fact.IsTimeout(charge.Quote)
		if f.Source != fact.Spans || f.Harm == 0 || !f.IsClear() || !isSameHarm {
			continue
		}

		if f.Caller == charge.Entity {
			calls = append(calls, f)
		}
		if cmp.Or(f.Caller, f.Entity) == charge.Entity {
			total += f.Harm
		}
	}

	parts := []*fact.Fact{charge}
	harm := charge.Harm

	for _, call := range calls {
		part := *charge
		part.Symptom = call.Symptom
		part.Entity = call.Entity
		part.Caller = call.Caller
		part.Text = call.Text
		part.Quote = cmp.Or(call.Quote, charge.Quote)
		part.Mentions = slices.Clone(call.Mentions)
		part.Harm = harm * call.Harm / total

		if call.Step != nil && !call.IsDelay() {
			part.FailureRatio = min(1, call.Step.Harmed/max(1, call.Step.Calls))
		}

		charge.Harm = max(0, charge.Harm-part.Harm)
		parts = append(parts, &part)
	}

	return slices.DeleteFunc(parts, func(f *fact.Fact) bool { return f.Harm < harm*minChargePart })
}

// minChargePart omits the rest of a charge that has been divided.
const minChargePart = 0.01
