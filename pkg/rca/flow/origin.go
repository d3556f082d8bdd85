package flow

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// A timeout is too short if it is below shortTimeoutFactor times the median successful call, so
	// that ordinary variation exceeds it.
	shortTimeoutFactor = 1.5
	// fullShare is the share of the added errors or time from which an entity is fully implicated.
	// It leaves room for simultaneous faults.
	fullShare = 0.15
)

// origin is the entity in which an error began. The zero value is no error.
type origin struct{ entity, text string }

// errorTest has the requests of one operation, and whether they saw the errors of one entity first.
type errorTest struct {
	entity    string
	operation operation
	trials    trials
	// comparison is set by observeErrorOrigins.
	comparison
}

func (x *index) errorTests() (tests []errorTest) {
	for op, requests := range x.errorGroups.all() {
		var byOrigin groups[string, *request]
		for _, r := range requests {
			r.origin = x.originIn(r)
			byOrigin.add(r.origin.entity, r)
		}

		for _, entity := range filter(byOrigin.keys, func(entity string) bool { return entity != "" }) {
			ts := requestTrials(requests, func(r *request) bool { return r.origin.entity == entity })
			tests = append(tests, errorTest{entity: entity, operation: op, trials: ts})
		}
	}
	return tests
}

// abandoned reports whether the caller stopped waiting before the callee had finished. A callee that
// is canceled ends at almost the same time as one that responds, so the error decides then.
func (c *call) abandoned() bool {
	return c.Failed && c.callee != nil && !c.async() && c.Span != c.callee.Span && !hasResponse(c.Error) &&
		(c.callee.Duration > c.Duration || symptom.IsTimeout(c.Error) && c.callee.Error != c.Error)
}

// originIn returns the origin of the error that first appears in r. There is none if r has no
// error, passes on that of a callee, or was canceled by a caller.
func (x *index) originIn(r *request) origin {
	i := slices.IndexFunc(r.calls, func(c *call) bool { return c.Failed || c.failed() && !c.async() })
	if i < 0 && r.failure == nil || r.canceled() {
		return origin{}
	}
	if i < 0 {
		return origin{r.Entity, r.errorText()}
	}

	switch c := r.calls[i]; {
	case c.abandoned() && float64(c.Duration) < shortTimeoutFactor*float64(x.usualDuration(edge{r.Entity, c.peer})):
		return origin{r.Entity, c.Error}
	case c.abandoned():
		return origin{c.bottleneck(), c.Error}
	case c.callee != nil && (c.callee.failure != nil || slices.ContainsFunc(c.callee.calls, (*call).failed)):
		return origin{}
	default:
		return origin{c.responsible(), c.Error}
	}
}

func (r *request) canceled() bool {
	for ; r.caller != nil; r = r.caller.from {
		if r.caller.abandoned() {
			return true
		}
	}
	return false
}

// errorText prefers an error log to a bare response code.
func (r *request) errorText() string {
	if !hasMessage(r.failure) {
		for _, o := range slices.Backward(r.steps) {
			if o.IsProblem && o.IsLog {
				return exampleOf(o.template)
			}
		}
	}
	return r.failure.Error
}

// usualDuration returns the median duration of the successful calls on an edge.
func (x *index) usualDuration(e edge) time.Duration {
	if _, ok := x.usualDurations[e]; !ok {
		var successful samples
		for _, c := range filter(x.calls.get(e), func(c *call) bool { return !c.Failed }) {
			successful = append(successful, sample{request: c.from, total: c.Duration, count: 1})
		}

		x.usualDurations[e] = successful.quantile(median)
	}
	return x.usualDurations[e]
}

// responsible returns the entity that accounts for the duration or failure of c itself. A pool
// belongs to the caller, but a rejected connection is the fault of the peer.
func (c *call) responsible() string {
	if c.peer == "" || c.Connect && !(c.Failed && symptom.IsUnreachable(c.Error)) {
		return c.from.Entity
	}
	return c.peer
}

// bottleneck returns the entity in which a call spent most of its time.
func (c *call) bottleneck() string {
	for c.callee != nil && len(c.callee.calls) > 0 {
		longest := slices.MaxFunc(c.callee.calls, func(a, b *call) int { return cmp.Compare(a.Duration, b.Duration) })
		if longest.Offset > end(c.Span) || 2*longest.Duration < c.Duration {
			break
		}

		c = longest
	}
	return c.responsible()
}

// added returns the expected number of errors in excess of the baseline.
func (t errorTest) added() float64 { return (t.during.ratio() - t.before.ratio()) * t.during.Weight }

func (x *index) observeErrorOrigins(w symptom.Window) (observations []symptom.Observation) {
	var byEntity groups[string, errorTest]
	var total float64
	for _, t := range x.errorTests() {
		t.comparison = t.trials.compareAround(w.Fault)
		if t.strength() >= presentStrength {
			byEntity.add(t.entity, t)
			total += t.added()
		}
	}
	if total == 0 {
		return nil
	}

	for entity, tests := range byEntity.all() {
		r := slices.MaxFunc(tests, func(a, b errorTest) int { return cmp.Compare(a.added(), b.added()) })
		o := r.observation(symptom.ErrorOrigin, entity, "")
		o.Score = sum(tests, errorTest.added) / total
		o.ErrorText = mostCommon(r.period.hits(), func(t trial) string { return t.origin.text })
		o.Strength *= min(1, o.Score/fullShare)
		o.Statement = fmt.Sprintf("%.0f%% of the additional errors originate in %s: %s", 100*o.Score, nameOf(entity),
			r.sentence("requests to "+r.operation.String(), "have such an error"))
		if entity == r.operation.entity {
			o.Instances = r.confinedTo()
		}

		observations = append(observations, o)
	}
	return x.withAbsent(observations, w, symptom.ErrorOrigin, "No additional errors originate in %s.")
}

// withAbsent adds an absent symptom for each other entity that the traces of the fault reach. format
// takes the name of the entity.
func (x *index) withAbsent(observations []symptom.Observation, w symptom.Window, kind symptom.Kind, format string) []symptom.Observation {
	seen := map[string]bool{}
	for i := range observations {
		if observations[i].Kind == kind {
			seen[observations[i].Entity] = true
		}
	}

	for e, calls := range x.calls.all() {
		c := callTrials(calls, (*call).failed).compare(w.Fault)
		for _, entity := range []string{e.caller, e.callee} {
			if !seen[entity] && min(c.before.N, c.during.N) >= minTrials {
				seen[entity] = true
				observations = append(observations, symptom.Observation{Kind: kind, Entity: entity, Statement: fmt.Sprintf(format, nameOf(entity))})
			}
		}
	}
	return observations
}
