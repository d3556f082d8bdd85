package explain

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/summary"
)

// refineAlerts corrects the facts of the alerts by the comparison, which knows the baseline of each step.
func (c *Case) refineAlerts() {
	var refined []*fact.Fact

	for _, f := range c.Facts {
		c.locateMetricAlert(f)

		switch {
		case f.Source == fact.Ledger && (f.Symptom == fact.SelfTime || f.Symptom == fact.OwnErrors):
			refined = append(refined, c.divideCharge(f)...)
			continue
		case f.Source == fact.Ledger && c.outlastsCaller(f):
			refined = append(refined, c.moveCharge(f, (*fact.Fact).IsDelay)...)
			continue
		case (f.Symptom == fact.CallLatency || f.Symptom == fact.Transit) && c.isSilent(f.Entity):
			f.Symptom = c.symptomOfSilentCalls(f)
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

// locateMetricAlert gives the fact of a request metric the versions and the replica to which the comparison confines its harm.
func (c *Case) locateMetricAlert(alerted *fact.Fact) {
	if !alerted.IsAlert() || alerted.Series == nil || alerted.Series.Source != evidence.Metrics || alerted.Caller != "" {
		return
	}

	for _, f := range c.Facts {
		isSameHarm := f.Symptom == fact.Latency && alerted.IsDelay() || f.Symptom == fact.Errors && !alerted.IsDelay()

		if f.Source == fact.Metrics && f.Entity == alerted.Entity && isSameHarm && (f.Confined != "" || len(f.Versions) > 0) {
			alerted.Confined = f.Confined
			alerted.Version = f.Version
			alerted.Replica = f.Replica
			alerted.Versions = f.Versions

			return
		}
	}
}

// outlastsCaller reports whether a charge is for a wait for a service whose own calls hang. Its caller has given up before those
// calls ended, so the charge could not follow them.
func (c *Case) outlastsCaller(charge *fact.Fact) bool {
	isWait := charge.Symptom == fact.CallLatency || charge.Symptom == fact.Unanswered && charge.Hangs()

	return isWait && slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool {
		hangs := f.Step != nil && f.Step.Seconds >= summary.HangTime.Seconds()
		return f.Source == fact.Spans && f.Symptom == fact.CallLatency && f.Caller == charge.Entity && f.IsClear() && hangs
	})
}

// isSilent reports whether a service has stopped both its requests and its exports.
func (c *Case) isSilent(id string) bool {
	has := func(source fact.Source, symptom fact.Symptom) bool {
		return slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool {
			return f.Source == source && f.Symptom == symptom && f.Entity == id && f.Caller == "" && f.Replica == "" && f.IsClear()
		})
	}

	return has(fact.Metrics, fact.Silence) && has(fact.Spans, fact.TrafficDown)
}

// symptomOfSilentCalls returns the symptom of slow calls to a silent service. Their time is no queueing, even if that service
// handles them after the period. They are unanswered if their caller gives up. Otherwise only the telemetry may be missing.
func (c *Case) symptomOfSilentCalls(slow *fact.Fact) fact.Symptom {
	givesUp := slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool {
		return f.Source == fact.Spans && f.Entity == slow.Entity && f.Caller == slow.Caller && f.IsClear() && f.Hangs()
	})

	if givesUp {
		return fact.Unanswered
	}

	return fact.CallLatency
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
	return c.moveCharge(charge, func(f *fact.Fact) bool {
		return f.IsDelay() == charge.IsDelay() || f.IsDelay() && fact.IsTimeout(charge.Quote)
	})
}

// moveCharge gives the calls of the charged service their part of its harm. isSameHarm selects the facts of spans that count.
func (c *Case) moveCharge(charge *fact.Fact, isSameHarm func(*fact.Fact) bool) []*fact.Fact {
	var (
		calls []*fact.Fact
		total float64
	)

	for _, f := range c.Facts {
		if f.Source != fact.Spans || f.Harm == 0 || !f.IsClear() || !isSameHarm(f) {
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
