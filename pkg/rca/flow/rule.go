package flow

import (
	"cmp"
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
	// A step is repeated if it occurs more than repeatFactor times as often as usual.
	repeatFactor = 3
	// anyRequest is the anchor of a rule that applies to all requests of an operation.
	anyRequest stepID = -1
)

// deviation is the way in which a request violates a rule.
type deviation int

const (
	hasProblem  deviation = iota // it logs a warning or an error, or runs an error handler
	skipsStep                    // it reaches the anchor but not the step
	skipsAll                     // it has no steps instead of those of a common path
	repeatsStep                  // it has many more calls of one kind, as with N+1 queries
)

// rule is a possible invariant of an operation. Its trials are hits if they violate it.
type rule struct {
	*paths
	deviation    deviation
	anchor, step stepID
	trials       trials
	// example is a request that has the skipped step.
	example *request
}

// paths holds the comparable requests of an operation.
type paths struct {
	*index
	operation operation
	members   []*request
	// columns is sorted by descending support.
	columns []column
}

// column has the number of occurrences of a step in each member.
type column struct {
	step    stepID
	counts  []int32
	support int
}

// pathsOf leaves out requests with a failure, which explains any change of their path, and requests
// with missing spans.
func (x *index) pathsOf(op operation, requests []*request) *paths {
	p := &paths{index: x, operation: op, members: filter(requests, func(r *request) bool {
		return !r.Failed && r.Marks&spanclass.Abandoned == 0 &&
			!slices.ContainsFunc(r.calls, func(c *call) bool { return c.failed() || x.lacksCallee(c) })
	})}
	var positions groups[stepID, int]
	for i, r := range p.members {
		for _, o := range r.steps {
			positions.add(o.step, i)
		}
	}
	steps := slices.Clone(positions.keys)
	slices.SortStableFunc(steps, func(a, b stepID) int { return len(positions.get(b)) - len(positions.get(a)) })
	for _, id := range steps[:min(len(steps), maxSteps)] {
		c := column{step: id, counts: make([]int32, len(p.members))}
		for _, i := range positions.get(id) {
			if c.counts[i]++; c.counts[i] == 1 {
				c.support++
			}
		}
		p.columns = append(p.columns, c)
	}
	slices.SortFunc(p.columns, func(a, b column) int {
		return cmp.Or(b.support-a.support, positions.positions[a.step]-positions.positions[b.step])
	})
	return p
}

// rules yields the rules that some request violates.
func (p *paths) rules(yield func(*rule) bool) {
	offer := func(r *rule) bool { return r == nil || r.trials.tally().hits == 0 || yield(r) }
	branches := p.branches()
	anchors := append([]column{{step: anyRequest}}, branches...)
	for _, c := range p.columns {
		if !offer(p.repeatRule(c)) || !offer(p.problemRule(c)) {
			return
		}
	}
	for _, c := range branches {
		for _, anchor := range anchors {
			if !offer(p.skipRule(anchor, c)) {
				return
			}
		}
	}
	for _, path := range p.commonPaths() {
		if !offer(p.emptyRule(path)) {
			return
		}
	}
}

func (c column) in(member int) bool { return c.step == anyRequest || c.counts[member] > 0 }

// branches returns the first span and the first template of each set of optional steps that always
// occur together.
func (p *paths) branches() (branches []column) {
	for _, c := range p.columns {
		same := func(b column) bool {
			return b.support == c.support && p.isLog(b.step) == p.isLog(c.step) &&
				slices.EqualFunc(b.counts, c.counts, func(m, n int32) bool { return (m > 0) == (n > 0) })
		}
		optional := c.support >= minTrials && c.support < len(p.members)
		if optional && len(branches) < maxBranches && !slices.ContainsFunc(branches, same) {
			branches = append(branches, c)
		}
	}
	return branches
}

func (x *index) isLog(id stepID) bool { return x.steps[id].template != nil }

// logsComplete reports whether the logs of r have arrived: it has some, and so has a later trace.
func (x *index) logsComplete(r *request) bool {
	return r.logs > 0 && r.trace.Start.Add(end(r.Span)) < x.lastLog[r.Entity]
}

// problemRule tests for a problem in the requests that reach the branch that has it.
func (p *paths) problemRule(c column) *rule {
	if !p.steps[c.step].problem {
		return nil
	}
	anchor := p.narrowestAnchor(c)
	r := &rule{paths: p, deviation: hasProblem, anchor: anchor.step, step: c.step}
	for i, m := range p.members {
		if anchor.in(i) && (len(m.trace.Logs) > 0 || !p.isLog(c.step)) {
			r.trials = r.trials.with(m, c.in(i))
		}
	}
	return r
}

// narrowestAnchor stands in for the operation name of requests that are known only from logs. It
// returns the rarest other step that all requests with c have, if it also occurs without c.
func (p *paths) narrowestAnchor(c column) column {
	if p.members[0].logsOnly {
		for _, anchor := range slices.Backward(p.columns) {
			if anchor.support >= c.support+minTrials && p.common(anchor, c) == c.support {
				return anchor
			}
		}
	}
	return column{step: anyRequest}
}

// common returns the number of members that have both steps.
func (p *paths) common(a, b column) (n int) {
	for i := range p.members {
		if a.in(i) && b.in(i) {
			n++
		}
	}
	return n
}

func (p *paths) skipRule(anchor, c column) *rule {
	// The end of a warning or error is a recovery.
	if n := p.common(anchor, c); n < minTrials || n == anchor.support || p.steps[c.step].problem {
		return nil
	}
	r := &rule{paths: p, deviation: skipsStep, anchor: anchor.step, step: c.step}
	for i, m := range p.members {
		if !anchor.in(i) || p.isLog(c.step) && !p.logsComplete(m) {
			continue
		}
		if r.example == nil && c.in(i) {
			if r.example = m; m.position(anchor.step) > m.position(c.step) {
				return nil
			}
		}
		r.trials = r.trials.with(m, !c.in(i))
	}
	if r.example == nil {
		return nil
	}
	return r
}

// repeatRule compares with the lower quartile, which is normal even if most requests are affected.
func (p *paths) repeatRule(c column) *rule {
	if p.isLog(c.step) || slices.Max(c.counts) <= repeatFactor {
		return nil
	}
	counts := slices.Sorted(slices.Values(c.counts))
	usual := max(1, counts[len(counts)/4])
	r := &rule{paths: p, deviation: repeatsStep, anchor: anyRequest, step: c.step}
	for i, m := range p.members {
		r.trials = r.trials.with(m, c.counts[i] > repeatFactor*usual)
	}
	return r
}

// commonPaths groups the members with calls by their set of spans, and returns the largest groups.
func (p *paths) commonPaths() [][]int {
	var bySpans groups[[maxSteps]bool, int]
	if !slices.ContainsFunc(p.members, func(r *request) bool { return len(r.calls) == 0 }) {
		return nil
	}
	for i, m := range p.members {
		var spans [maxSteps]bool
		for j, c := range p.columns {
			spans[j] = c.in(i) && !p.isLog(c.step)
		}
		if len(m.calls) > 0 && len(m.steps) > 0 {
			bySpans.add(spans, i)
		}
	}
	slices.SortStableFunc(bySpans.values, func(a, b []int) int { return len(b) - len(a) })
	return bySpans.values[:min(len(bySpans.values), maxBranches)]
}

// emptyRule detects a return before the first call where one span name covers several routes, so
// that no step is common to all requests and none can serve as an anchor.
func (p *paths) emptyRule(path []int) *rule {
	example := p.members[path[0]]
	first := slices.IndexFunc(example.steps, func(o occurrence) bool { return p.steps[o.step].peer != "" })
	if first < 0 {
		return nil
	}
	r := &rule{paths: p, deviation: skipsAll, anchor: anyRequest, step: example.steps[first].step, example: example}
	for i, m := range p.members {
		if _, onPath := slices.BinarySearch(path, i); onPath || len(m.calls) == 0 {
			r.trials = r.trials.with(m, !onPath)
		}
	}
	return r
}

// position returns the index of the first occurrence of a step, or -1.
func (r *request) position(id stepID) int {
	return slices.IndexFunc(r.steps, func(o occurrence) bool { return o.step == id })
}

// divergence returns the time in its trace by which a violating request has left the usual path.
func (r *rule) divergence(m *request) time.Duration {
	if r.example == nil {
		return m.steps[m.position(r.step)].offset
	}
	skipped := r.example.position(r.step)
	for _, o := range m.steps {
		// Logs and spans have clocks of different precision, so their relative order is unreliable.
		if r.isLog(o.step) == r.isLog(r.step) && r.example.position(o.step) > skipped {
			return o.offset
		}
	}
	return end(m.Span)
}

// describe returns the predicate of a sentence about the violating requests.
func (r *rule) describe() string {
	switch s := r.steps[r.step]; r.deviation {
	case hasProblem:
		if s.template == nil {
			return "run the error handler " + quote(s.name)
		}
		return "log " + quote(s.template.Text)
	case repeatsStep:
		return fmt.Sprintf("repeat %s more than %d times as often as usual", s, repeatFactor)
	case skipsAll:
		return fmt.Sprintf("return before %s", s)
	default:
		if r.anchor == anyRequest {
			return fmt.Sprintf("skip %s", s)
		}
		return fmt.Sprintf("skip %s after %s", s, r.steps[r.anchor])
	}
}
