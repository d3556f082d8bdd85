package flow

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// component is a part of the duration of requests. Its kind is SelfTime, Transit, PoolWait, or
// CallLatency for calls without a span of the peer.
type component struct {
	kind               symptom.Kind
	entity, peer, name string
}

func (c *call) latency() component {
	return component{symptom.CallLatency, c.from.Entity, c.peer, c.Name}
}

func (c component) onEdge() bool { return c.kind == symptom.Transit || c.kind == symptom.CallLatency }

func (c component) String() string {
	switch c.kind {
	case symptom.SelfTime:
		return "self time of " + operation{c.entity, c.name}.String()
	case symptom.Transit:
		return fmt.Sprintf("network and queueing time from %s to %s", nameOf(c.entity), nameOf(c.peer))
	case symptom.PoolWait:
		return "wait for a connection in " + nameOf(c.entity)
	default:
		return fmt.Sprintf("duration of calls from %s to %s", nameOf(c.entity), operation{c.peer, c.name})
	}
}

// sample is the time that one trace spends in a component.
type sample struct {
	request         *request
	total, critical time.Duration
	count           int
}

func (s sample) mean() time.Duration { return s.total / time.Duration(s.count) }

func (s sample) time() evidence.Time { return s.request.trace.Start }

type samples []sample

// Quantiles. The lower quartile is normal even if a fault affects most of the samples.
const median, lowerQuartile = 0.5, 0.25

// quantile returns a quantile with sampling weights, or 0 if ss is empty.
func (ss samples) quantile(q float64) (value time.Duration) {
	rest := q * sum(ss, func(s sample) float64 { return weightOf(s.request.trace) })
	for _, s := range slices.SortedFunc(slices.Values(ss), func(a, b sample) int { return cmp.Compare(a.mean(), b.mean()) }) {
		if rest > 0 {
			value = s.mean()
		}

		rest -= weightOf(s.request.trace)
	}
	return value
}

// above returns trials that are hits if the sample exceeds limit.
func (ss samples) above(limit time.Duration) trials {
	ts := make(trials, len(ss))
	for i, s := range ss {
		ts[i] = trial{request: s.request, hit: s.mean() > limit}
	}
	return ts
}

// timings has the samples of each component in time order.
type timings struct{ groups[component, sample] }

func (t *timings) record(c component, r *request, d, critical time.Duration) {
	ss := t.at(c)
	if n := len(*ss); n == 0 || (*ss)[n-1].request.trace != r.trace {
		*ss = append(*ss, sample{request: r})
	}

	last := &(*ss)[len(*ss)-1]
	last.total += max(0, d)
	last.critical += critical
	last.count++
}

func (x *index) timings() *timings {
	t := &timings{}
	for op, requests := range x.requests.all() {
		for _, r := range requests {
			if !r.logsOnly && r.Marks&spanclass.LongRunning == 0 {
				t.record(component{symptom.SelfTime, op.entity, "", op.name}, r, r.selfTime(), r.critical)
			}

			for _, c := range r.calls {
				if c.Connect && c.responsible() == op.entity {
					t.record(component{symptom.PoolWait, op.entity, c.peer, op.name}, r, c.Duration, c.critical)
				}
			}
		}
	}

	for e, calls := range x.calls.all() {
		for _, c := range calls {
			switch {
			case c.Marks&spanclass.LongRunning != 0:
			case !x.traced[e.callee]:
				t.record(c.latency(), c.from, c.Duration-c.connecting, c.critical)
			case c.callee != nil && c.Span != c.callee.Span && !c.async() && !x.unanswered(c):
				t.record(component{symptom.Transit, e.caller, e.callee, ""}, c.callee, c.Duration-c.callee.Duration, c.critical)
			}
		}
	}
	return t
}

// selfTime returns the time during which r has no call in progress.
func (r *request) selfTime() time.Duration {
	self, covered := r.Duration, r.Offset
	for _, c := range r.calls {
		if from, to := max(covered, c.Offset), min(end(c.Span), end(r.Span)); to > from {
			self -= to - from
			covered = to
		}
	}
	return self
}
