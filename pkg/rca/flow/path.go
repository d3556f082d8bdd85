package flow

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/profile"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// A rule is an invariant if at most maxExceptions of the baseline violates it. It is broken if the
	// odds of a violation grow by minPathGrowth. Smaller shifts between branches follow the input.
	maxExceptions = 1.0 / 3
	minPathGrowth = 30
	// minShareGrowth is the factor by which violations must grow among all traces. Less is
	// within the variation of the traffic mix.
	minShareGrowth = 2
	// branchSignificance is required of a complete change from one regular branch to another. It exceeds
	// switchSignificance because related requests take the same branch.
	branchSignificance = 4
	// switchScore is the least score of a switch. The standard error understates it in a small sample.
	switchScore = 60
	// truncatedStrength is the strength of a truncated path in too few requests for a test: present,
	// but below any significant change.
	truncatedStrength = 0.7
	// presentStrength is the strength from which a symptom is more likely present than absent.
	presentStrength = 0.5
)

// pathChange is a period in which a rule is broken. Its deviation is that of a typical request.
type pathChange struct {
	deviation
	comparison
	operation operation
	trials    trials
	// control is a request that follows the rule.
	control *request
}

func (x *index) observePaths(w symptom.Window) (observations []symptom.Observation) {
	var changes []pathChange

	for op, requests := range x.requests.all() {
		paths, rules := x.rulesOf(requests, w.Fault)

		for _, r := range rules {
			c := pathChange{deviation: deviation{rule: r, usual: paths}, operation: op, trials: x.ruleTrials(r, requests)}
			if x.findChange(&c, w.Fault) {
				changes = append(changes, c)
			}
		}
	}

	for _, c := range firstChanges(changes) {
		observations = append(observations, c.observe(w.Fault, c.source(changes)))
	}
	return observations
}

// rulesOf returns the paths of the requests of an operation, and the rules that some violate during a fault.
func (x *index) rulesOf(requests []*request, fault evidence.Range) (paths *profile.Paths, rules []rule) {
	paths = new(profile.Paths)

	var during groups[[2]uint64, *profile.Path]

	for _, r := range requests {
		p := x.pathOf(r)
		if p == nil {
			continue
		}

		paths.Learn(p, weightOf(r.trace))

		if fault.Contains(r.trace.Start) {
			during.add([2]uint64{p.Key, uint64(p.Logs)}, p)
		}
	}

	seen := map[rule]bool{}

	for _, same := range during.all() {
		for _, r := range violatedRules(paths, same[0]) {
			if !seen[r] && r.isOrdered(paths) {
				rules = append(rules, r)
			}

			seen[r] = true
		}
	}

	// Of two equally significant changes, the first is reported.
	slices.SortStableFunc(rules, func(a, b rule) int { return cmp.Compare(a.Violation, b.Violation) })

	return paths, rules
}

// findChange completes c, whose trials must have a hit in a fault. It reports whether an invariant no longer holds, for
// a reason other than traffic or caching.
func (x *index) findChange(c *pathChange, fault evidence.Range) bool {
	c.comparison = c.trials.compareAround(fault)

	isPresent := c.strength() >= presentStrength
	if !isPresent {
		first := c.trials.hits()[0].time()
		c.comparison = c.trials.compare(evidence.Range{Start: max(fault.Start, first-1), End: fault.End})
	}

	if !c.breaksInvariant() {
		return false
	}

	hits := c.period.hits()
	c.request = hits[len(hits)/2].request
	c.control = c.trials.misses()[0].request

	replaced, _ := c.trials.replacedIn(c.extent())
	followsTraffic := !x.violationsGrew(c.comparison) || c.isOmission() && c.isAddedTraffic(replaced)

	return (isPresent || c.truncated()) && !followsTraffic && !x.isBenign(c.deviation, c.comparison)
}

// violationsGrew is false if the ratio rose only because conforming requests stopped arriving.
func (x *index) violationsGrew(c comparison) bool {
	extent := c.extent()
	before, _ := slices.BinarySearch(x.starts, extent.Start+1)
	until, _ := slices.BinarySearch(x.starts, extent.End+1)

	return c.during.Hits*before >= minShareGrowth*c.before.Hits*(until-before)
}

// truncated reports whether all requests omit calls to several peers that no request omitted before.
// During a known fault, that is evidence even in a single request.
func (c pathChange) truncated() bool {
	if !c.switched() {
		return false
	}

	skipped := c.skippedCalls()
	return slices.ContainsFunc(skipped, func(s profile.Step) bool { return s.Peer != skipped[0].Peer })
}

// step returns the step of the rule.
func (c pathChange) step() *step {
	r := c.request
	if c.isOmission() {
		r = c.control
	}
	return r.steps[r.position(c.Step)].step
}

// divergence returns the time in its trace by which a violating request has left the usual path.
func (c pathChange) divergence(m *request) time.Duration {
	if !c.isOmission() {
		// A log record may carry the later time at which it was collected.
		return min(m.steps[m.position(c.Step)].offset, end(m.Span))
	}

	skipped := c.control.position(c.Step)
	for _, o := range m.steps {
		// Logs and spans have clocks of different precision, so their relative order is unreliable.
		if o.IsLog == c.control.steps[skipped].IsLog && c.control.position(o.ID) > skipped {
			return o.offset
		}
	}
	return end(m.Span)
}

// describe returns the predicate of a sentence about the violating requests.
func (c pathChange) describe() string {
	switch s := c.step(); {
	case s.IsProblem && s.IsLog:
		return "log " + quote(s.template.Text)
	case s.IsProblem:
		return "run the error handler " + quote(s.name)
	case c.Violation == repeats:
		return fmt.Sprintf("repeat %s more than %d times as often as usual", s, repeatFactor)
	case c.Violation == returnsEarly, c.Anchor == 0:
		return fmt.Sprintf("skip %s", s)
	default:
		return fmt.Sprintf("skip %s after %s", s, c.control.steps[c.control.position(c.Anchor)].step)
	}
}

func (c pathChange) observe(fault evidence.Range, source string) symptom.Observation {
	o := c.observation(symptom.CodePath, source, "")
	if c.truncated() {
		o.Strength = max(o.Strength, truncatedStrength)
	}
	if c.switched() && c.significance() >= switchSignificance {
		o.Score = max(o.Score, switchScore)
	}
	if c.later >= minTrials {
		// A change that ends during the fault explains only a part of it.
		o.Score *= c.trials.compare(fault).during.ratio()
	}

	o.Instances, o.Template = c.confinedTo(), c.step().template
	o.Statement = c.sentence("requests to "+c.operation.String(), c.describe())
	if source != c.operation.entity {
		o.Instances = nil
		o.Statement += fmt.Sprintf(" They stop after the response of %s.", nameOf(source))
	}
	if c.Violation == hasProblem && o.Template != nil {
		o.ErrorText = exampleOf(o.Template)
	}
	return o
}
