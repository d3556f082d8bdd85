package flow

import (
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/trace/spanclass"
)

const (
	// maxBranches bounds the branches that are tested per operation. The cost is quadratic in it.
	maxBranches = 16
	// maxSteps bounds the steps that are tested per operation, in case names contain IDs.
	maxSteps = 256
	// A step is repeated if it occurs more than repeatFactor times as often as usual. Loops over
	// ordinary input stay below it.
	repeatFactor = 3
)

// rule is a possible invariant of an operation: requests do not have a problem, do not skip a step
// after an anchor, or do not repeat a span as N+1 queries do. Its trials are hits if they violate it.
type rule struct {
	*paths
	// anchor is nil if the rule does not depend on another step.
	anchor, step *step
	trials       trials
	// example is a request that has the skipped step. It is nil for the other kinds of rule.
	example *request
}

// paths holds the comparable requests of an operation.
type paths struct {
	*index
	operation operation
	members   []*request
	// columns is sorted by descending support, and then by first occurrence.
	columns []column
}

// column has the number of occurrences of a step in each member. The zero value is in all members.
type column struct {
	*step
	counts  []int32
	support int
}

func (c column) in(member int) bool { return c.counts == nil || c.counts[member] > 0 }

// pathsOf leaves out requests with a failure, which explains any change of their path, and requests
// with missing spans.
func (x *index) pathsOf(op operation, requests []*request) *paths {
	p := &paths{index: x, operation: op, members: filter(requests, func(r *request) bool {
		return !r.Failed && r.Marks&spanclass.Abandoned == 0 &&
			!slices.ContainsFunc(r.calls, func(c *call) bool { return c.failed() || x.lacksCallee(c) })
	})}
	var byStep groups[*step, int]
	for i, r := range p.members {
		for _, o := range r.steps {
			byStep.add(o.step, i)
		}
	}

	for s, members := range byStep.all() {
		if !s.problem && (len(members) < minTrials || len(p.columns) >= maxSteps) {
			continue
		}

		c := column{step: s, counts: make([]int32, len(p.members))}
		for _, i := range members {
			c.counts[i]++
		}

		c.support = len(slices.Compact(members))
		p.columns = append(p.columns, c)
	}
	slices.SortStableFunc(p.columns, func(a, b column) int { return b.support - a.support })
	return p
}

// rules returns the rules that some request violates.
func (p *paths) rules() (rules []*rule) {
	for _, c := range p.columns {
		if c.problem {
			rules = append(rules, p.newRule(column{}, c, func(count int32) bool { return count > 0 }))
		} else if !c.isLog() && slices.Max(c.counts) > repeatFactor {
			usual := max(1, slices.Sorted(slices.Values(c.counts))[int(lowerQuartile*float64(len(c.counts)))])
			rules = append(rules, p.newRule(column{}, c, func(count int32) bool { return count > repeatFactor*usual }))
		}
	}

	branches := p.branches()
	for _, c := range branches {
		for _, anchor := range slices.Concat([]column{{}}, branches, p.routes(c, branches)) {
			r := p.newRule(anchor, c, func(count int32) bool { return count == 0 })
			if conforming := r.trials.misses(); len(conforming) >= minTrials {
				r.example = conforming[0].request
				if r.example.position(r.anchor) < r.example.position(r.step) {
					rules = append(rules, r)
				}
			}
		}
	}
	return filter(rules, func(r *rule) bool { return r.trials.tally().hits > 0 })
}

// branches returns the first span and the first template of each set of optional steps that always
// occur together. The end of a problem is a recovery, and debug records follow the log level, so
// neither can be skipped.
func (p *paths) branches() (branches []column) {
	for _, c := range p.columns {
		same := func(b column) bool {
			return b.support == c.support && b.isLog() == c.isLog() &&
				slices.EqualFunc(b.counts, c.counts, func(m, n int32) bool { return (m > 0) == (n > 0) })
		}
		optional := c.support >= minTrials && c.support < len(p.members)
		if optional && !c.problem && !c.isDebug() && len(branches) < maxBranches && !slices.ContainsFunc(branches, same) {
			branches = append(branches, c)
		}
	}
	return branches
}

// routes returns anchors for a return before the first call where one span name covers several routes,
// so that no step can serve as an anchor. Each has the members that have both the call c and another
// branch, which tell a route from the others, and the members without calls.
func (p *paths) routes(c column, branches []column) (anchors []column) {
	if c.peer == "" || !slices.ContainsFunc(p.members, func(m *request) bool { return len(m.calls) == 0 }) {
		return nil
	}

	for _, branch := range branches {
		anchor := column{counts: make([]int32, len(p.members))}
		for i, m := range p.members {
			if len(m.calls) == 0 || branch.in(i) && c.in(i) {
				anchor.counts[i] = 1
			}
		}

		anchors = append(anchors, anchor)
	}
	return anchors
}

// newRule tests the number of occurrences of c in the members that have the anchor.
func (p *paths) newRule(anchor, c column, violates func(count int32) bool) *rule {
	r := &rule{paths: p, anchor: anchor.step, step: c.step}
	for i, m := range p.members {
		if anchor.in(i) && p.wouldShow(m, c.step) {
			r.trials = r.trials.with(m, violates(c.counts[i]))
		}
	}
	return r
}

// wouldShow reports whether the absence of a step from r is known. A regular log record is missing
// only if the logs of r have arrived: it has some, and so has a later trace.
func (x *index) wouldShow(r *request, s *step) bool {
	if s.problem && len(r.trace.Logs) > 0 || !s.isLog() {
		return true
	}
	return r.hasLogs && r.trace.Start.Add(end(r.Span)) < x.lastLog[r.Entity]
}

// position returns the index of the first occurrence of a step, or -1.
func (r *request) position(s *step) int {
	return slices.IndexFunc(r.steps, func(o occurrence) bool { return o.step == s })
}

// divergence returns the time in its trace by which a violating request has left the usual path.
func (r *rule) divergence(m *request) time.Duration {
	if r.example == nil {
		// A log record may carry the later time at which it was collected.
		return min(m.steps[m.position(r.step)].offset, end(m.Span))
	}

	skipped := r.example.position(r.step)
	for _, o := range m.steps {
		// Logs and spans have clocks of different precision, so their relative order is unreliable.
		if o.isLog() == r.step.isLog() && r.example.position(o.step) > skipped {
			return o.offset
		}
	}
	return end(m.Span)
}

// describe returns the predicate of a sentence about the violating requests.
func (r *rule) describe() string {
	switch s := r.step; {
	case s.problem && s.isLog():
		return "log " + quote(s.template.Text)
	case s.problem:
		return "run the error handler " + quote(s.name)
	case r.example == nil:
		return fmt.Sprintf("repeat %s more than %d times as often as usual", s, repeatFactor)
	case r.anchor == nil:
		return fmt.Sprintf("skip %s", s)
	default:
		return fmt.Sprintf("skip %s after %s", s, r.anchor)
	}
}
