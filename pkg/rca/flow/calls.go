package flow

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

func (x *index) observeCalls(w symptom.Window) (observations []symptom.Observation) {
	for e, calls := range x.calls.all() {
		subjects := fmt.Sprintf("calls from %s to %s", nameOf(e.caller), nameOf(e.callee))
		if c := retryTrials(calls).compare(w.Fault); c.measured() {
			o := c.observation(symptom.Retries, e.caller, e.callee)
			o.Statement = c.sentence(subjects, "are repeated after a failure")
			observations = append(observations, o)
		}
		if !x.traced[e.callee] {
			continue
		}
		if c := callTrials(calls, x.unanswered).compare(w.Fault); c.measured() {
			o := c.observation(symptom.Unanswered, e.caller, e.callee)
			o.Statement = c.sentence(subjects, "fail without being processed")
			unanswered := filter(calls, func(c *call) bool { return x.unanswered(c) && w.Fault.Contains(c.from.trace.Start) })
			o.ErrorText = mostCommon(unanswered, func(c *call) string { return c.Error })
			observations = append(observations, o)
		}
		if c := callTrials(calls, x.detached).compare(w.Fault); c.measured() && c.strength() >= presentStrength && x.startsTraces(e.callee, c.extent()) {
			o := c.observation(symptom.LostContext, e.caller, "")
			o.Statement, o.Instances = c.sentence(subjects, "continue in a new trace"), c.confinedTo()
			observations = append(observations, o)
		}
	}
	return observations
}

// unanswered reports whether a call failed before its peer started to process it. A call for a request
// that had already been abandoned is canceled before it is sent.
func (x *index) unanswered(c *call) bool {
	for r := c.from; r.caller != nil; r = r.caller.from {
		if r.caller.abandoned() && end(r.caller.Span) < c.Offset {
			return false
		}
	}
	return c.Failed && (x.lacksCallee(c) || c.callee != nil && !c.async() && c.callee.Offset > end(c.Span))
}

// detached reports whether a call succeeded without a span of its peer.
func (x *index) detached(c *call) bool { return !c.Failed && x.lacksCallee(c) }

// startsTraces reports whether more requests of an entity are trace roots while calls to it are
// detached. This distinguishes lost context from spans that are late or were dropped.
func (x *index) startsTraces(entity string, detached evidence.Range) bool {
	return slices.ContainsFunc(x.requests.keys, func(op operation) bool {
		if op.entity != entity {
			return false
		}

		requests := filter(x.requests.get(op), func(r *request) bool { return r.trace.Start <= detached.End })
		roots := requestTrials(requests, func(r *request) bool { return r.caller == nil && !r.Orphan && !r.logsOnly })

		return roots.compare(detached).strength() >= presentStrength
	})
}

// retryTrials tests for requests that repeat a failed call. A loop that continues after a failure
// does not count, because it makes no more calls than it does without failures.
func retryTrials(calls []*call) (ts trials) {
	type site struct {
		from *request
		name string
	}
	var attempts groups[site, *call]
	if !slices.ContainsFunc(calls, (*call).failed) {
		return callTrials(calls, (*call).failed)
	}

	for _, c := range calls {
		attempts.add(site{c.from, c.Name}, c)
	}

	usual := map[[2]string]int{}
	for s, group := range attempts.all() {
		if key := [2]string{s.from.Name, s.name}; !slices.ContainsFunc(group, (*call).failed) {
			usual[key] = max(usual[key], len(group))
		}
	}

	for s, group := range attempts.all() {
		failed := slices.IndexFunc(group[:len(group)-1], (*call).failed)
		// An SDK may end an aborted span shortly after the next attempt has started.
		repeated := failed >= 0 && group[len(group)-1].Offset > group[failed].Offset+group[failed].Duration/2
		ts = ts.with(s.from, repeated && len(group) > usual[[2]string{s.from.Name, s.name}])
	}
	return ts
}
