package flow

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// earlyResponseFactor is the speedup from which a callee is taken to have returned early. Load
// and caches change a median by less.
const earlyResponseFactor = 4

// firstChanges drops the changes that follow a divergence in another entity in most of their traces,
// and keeps the most significant of simultaneous changes in one operation.
func firstChanges(changes []pathChange) (first []pathChange) {
	origins := map[*evidence.Trace]string{}
	offsets := map[*evidence.Trace]time.Duration{}
	for _, c := range changes {
		for _, t := range c.period.hits() {
			if old, ok := offsets[t.trace]; !ok || c.divergence(t.request) < old {
				origins[t.trace] = t.Entity
				offsets[t.trace] = c.divergence(t.request)
			}
		}
	}
	slices.SortStableFunc(changes, func(a, b pathChange) int { return cmp.Compare(b.significance(), a.significance()) })

	for _, c := range changes {
		own := filter(c.period.hits(), func(t trial) bool { return origins[t.trace] == t.Entity })
		duplicate := func(o pathChange) bool { return o.operation == c.operation && o.extent().Overlaps(c.extent()) }
		if 2*len(own) > c.during.Hits && !slices.ContainsFunc(first, duplicate) {
			first = append(first, c)
		}
	}
	return first
}

// lastAnswer returns the callee after whose response the violating requests stop, or nil.
func (c pathChange) lastAnswer() *request {
	m := c.request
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
	early := c.during.Hits >= minTrials &&
		earlyResponseFactor*responseTime(c.period.hits(), callee.operation()) < responseTime(c.trials.misses(), callee.operation())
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
