package flow

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/rca/profile"
)

const (
	// maxBranches bounds the branches that are tested per operation. The cost is quadratic in it.
	maxBranches = 16
	// A call is repeated if it occurs more than repeatFactor times as often as usual. Loops over
	// ordinary input stay below it.
	repeatFactor = 3
)

// violation is the way in which a request breaks a rule. Its values are stored.
type violation uint8

const (
	// hasProblem is a request with the step.
	hasProblem violation = iota
	// repeats is one that has the step more often than the limit, as with N+1 queries.
	repeats
	// skips is one that has the anchor, if there is any, but not the step.
	skips
	// returnsEarly is one without calls. It is for a span name that covers several routes, where no earlier step can
	// serve as an anchor. The step and the anchor together tell a route from the others.
	returnsEarly
)

// rule is a possible invariant of an operation.
type rule struct {
	Violation    violation
	Step, Anchor profile.StepID
	Limit        int32
	// Logs is what a path must show for the absence of the step to be known.
	Logs profile.Logs
}

func newRule(v violation, s profile.Step, anchor profile.StepID) rule {
	r := rule{Violation: v, Step: s.ID, Anchor: anchor}

	switch {
	case s.IsLog && s.IsProblem:
		r.Logs = profile.ProblemLogs
	case s.IsLog:
		r.Logs = profile.AllLogs
	}
	return r
}

func (r rule) isOmission() bool { return r.Violation == skips || r.Violation == returnsEarly }

// judge returns the shares of the requests of a path that r applies to, and of those that may violate it. Both are 0 or
// 1, unless the path was merged.
func (r rule) judge(p *profile.Path) (applies, violates float64) {
	if p.Logs < r.Logs {
		return 0, 0
	}

	step := p.Step(r.Step)
	hasStep := float64(step.Share)

	hasAnchor := 1.0
	if r.Anchor != 0 {
		hasAnchor = float64(p.Step(r.Anchor).Share)
	}

	switch {
	case r.Violation == skips:
		return hasAnchor, min(hasAnchor, 1-hasStep)
	case r.Violation == returnsEarly:
		lacksCalls := 1 - mostCommonCall(p)
		return lacksCalls + min(hasAnchor, hasStep), lacksCalls
	case step.Count > r.Limit:
		return 1, hasStep
	}
	return 1, 0
}

func (r rule) isViolatedBy(p *profile.Path) bool {
	_, violates := r.judge(p)
	return violates > 0
}

// mostCommonCall returns the highest share that a call has in a path.
func mostCommonCall(p *profile.Path) (share float64) {
	for _, s := range p.Steps {
		if s.Peer != 0 {
			share = max(share, float64(s.Share))
		}
	}
	return share
}

// tally returns the usual requests that r applies to, and the weights of the recent ones.
func (r rule) tally(usual *profile.Paths) (all, recent tally) {
	var traces, hits float64

	for i := range usual.Usual {
		u := &usual.Usual[i]
		applies, violates := r.judge(&u.Path)

		traces += applies * u.Traces
		hits += violates * u.Traces
		all.Weight += applies * u.Requests
		all.HitWeight += violates * u.Requests
		recent.Weight += applies * u.Recent
		recent.HitWeight += violates * u.Recent
	}

	all.N = int(math.Ceil(traces))
	all.Hits = int(math.Ceil(hits))

	return all, recent
}

// conforming returns the number of traces of a usual path that follow r.
func (r rule) conforming(u *profile.UsualPath) float64 {
	applies, violates := r.judge(&u.Path)
	return (applies - violates) * u.Traces
}

// example returns the most common path that follows r. It is empty if there is none.
func (r rule) example(usual *profile.Paths) (example profile.Path) {
	var most float64

	for i := range usual.Usual {
		if n := r.conforming(&usual.Usual[i]); n > most {
			most = n
			example = usual.Usual[i].Path
		}
	}
	return example
}

// isOrdered reports whether the anchor of a skipped step usually precedes it.
func (r rule) isOrdered(usual *profile.Paths) bool {
	if r.Violation != skips {
		return true
	}

	example := r.example(usual)

	return example.Index(r.Anchor) < example.Index(r.Step)
}

// violatedRules returns the rules that the path of a request violates. Not all of them are invariants.
func violatedRules(usual *profile.Paths, p *profile.Path) (rules []rule) {
	for _, s := range p.Steps {
		switch {
		case s.IsProblem:
			rules = append(rules, newRule(hasProblem, s, 0))
		case s.Count > repeatFactor:
			r := newRule(repeats, s, 0)
			r.Limit = repeatFactor * max(1, usualCount(usual, s.ID))
			rules = append(rules, r)
		}
	}

	all := branches(usual, p)
	hasCalls := p.Calls() > 0

	for _, skipped := range all {
		if skipped.isTaken {
			continue
		}

		rules = append(rules, newRule(skips, skipped.Step, 0))

		for _, anchor := range all {
			if anchor.isTaken {
				rules = append(rules, newRule(skips, skipped.Step, anchor.ID))
			}
			if !hasCalls && skipped.Peer != 0 {
				rules = append(rules, newRule(returnsEarly, skipped.Step, anchor.ID))
			}
		}
	}

	return slices.DeleteFunc(rules, func(r rule) bool { return !r.isViolatedBy(p) })
}

// usualCount returns the lower quartile of the occurrences of a step in a request.
func usualCount(usual *profile.Paths, id profile.StepID) (count int32) {
	byCount := slices.Clone(usual.Usual)
	slices.SortStableFunc(byCount, func(a, b profile.UsualPath) int { return cmp.Compare(a.Step(id).Count, b.Step(id).Count) })

	rest := lowerQuartile * sum(byCount, func(u profile.UsualPath) float64 { return u.Traces })

	for _, u := range byCount {
		if rest >= 0 {
			count = u.Step(id).Count
		}

		rest -= u.Traces
	}
	return count
}

// branch is a step that some requests do not have.
type branch struct {
	profile.Step
	// paths has a bit for each usual path with the step, and traces counts those that had it.
	paths  uint64
	traces float64
	// isTaken is true if the request has the step.
	isTaken bool
}

// branches returns the first span and the first template of each set of optional steps that always occur together,
// both in the usual paths and in that of a request. The most common come first. The end of a problem is a recovery, so
// it cannot be skipped.
func branches(usual *profile.Paths, p *profile.Path) (distinct []branch) {
	var steps []branch
	var traces float64

	positions := map[profile.StepID]int{}

	for i, u := range usual.Usual {
		traces += u.Traces

		for _, s := range u.Steps {
			at, ok := positions[s.ID]
			if !ok {
				at = len(steps)
				positions[s.ID] = at
				steps = append(steps, branch{Step: s, isTaken: p.Index(s.ID) >= 0})
			}

			steps[at].paths |= 1 << i
			steps[at].traces += float64(s.Share) * u.Traces
		}
	}

	steps = slices.DeleteFunc(steps, func(b branch) bool { return b.IsProblem || b.traces < minTrials || b.isTaken && b.traces >= traces })
	slices.SortStableFunc(steps, func(a, b branch) int { return cmp.Compare(b.traces, a.traces) })

	for _, b := range steps {
		if len(distinct) < maxBranches && !slices.ContainsFunc(distinct, b.occursWith) {
			distinct = append(distinct, b)
		}
	}
	return distinct
}

func (b branch) occursWith(other branch) bool {
	return b.paths == other.paths && b.traces == other.traces && b.isTaken == other.isTaken && b.IsLog == other.IsLog
}
