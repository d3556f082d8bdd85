package flow

import (
	"slices"
	"time"
)

// earlyResponseFactor is the speedup from which a callee is taken to have returned early.
const earlyResponseFactor = 4

// lastAnswer returns the callee after whose response the violating requests stop, or nil.
func (c pathChange) lastAnswer() *request {
	m := c.typical()
	if len(m.calls) == 0 || len(c.skippedCalls()) == 0 {
		return nil
	}
	last := m.calls[len(m.calls)-1]
	if last.async() || last.Offset >= c.divergence(m) {
		return nil
	}
	return last.callee
}

// source returns the entity in which c begins. A callee without logs, child spans or status shows no
// divergence of its own. It is the source if requests stop after its response, and either it responds
// much sooner than usual or the requests of another caller also stop there.
func (c pathChange) source(changes []pathChange) string {
	callee := c.lastAnswer()
	if callee == nil {
		return c.operation.entity
	}
	stopsThere := func(o pathChange) bool {
		if o.operation.entity == c.operation.entity || !o.extent().Overlaps(c.extent()) {
			return false
		}
		other := o.lastAnswer()
		return other != nil && other.Entity == callee.Entity
	}
	conforming := filter(c.trials, func(t trial) bool { return !t.hit })
	early := c.during.hits >= minTrials &&
		earlyResponseFactor*responseTime(c.period.hits(), callee.operation()) < responseTime(conforming, callee.operation())
	if early || slices.ContainsFunc(changes, stopsThere) {
		return callee.Entity
	}
	return c.operation.entity
}

// responseTime returns the median duration of an operation that the requests of ts call.
func responseTime(ts trials, op operation) time.Duration {
	var responses samples
	for _, t := range ts {
		for _, c := range t.calls {
			if c.callee != nil && c.callee.operation() == op {
				responses = append(responses, sample{request: c.callee, total: c.callee.Duration, count: 1})
			}
		}
	}
	return responses.quantile(median)
}
