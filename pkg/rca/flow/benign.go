package flow

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/profile"
)

// deviation is a request that violates a rule, with the usual paths of its operation.
type deviation struct {
	rule
	usual   *profile.Paths
	request *request
}

// skippedCalls returns the calls of a conforming request that the violating one does not make.
func (d deviation) skippedCalls() []profile.Step {
	if !d.isOmission() {
		return nil
	}

	return filter(d.example(d.usual).Steps, func(s profile.Step) bool {
		return s.Peer != 0 && 2*s.Share > 1 && d.request.path.Index(s.ID) < 0
	})
}

// makesFewerCalls reports whether the request skips calls without making others instead.
func (d deviation) makesFewerCalls() bool {
	example := d.example(d.usual)
	return len(d.skippedCalls()) > 0 && d.request.path.Calls() < example.Calls()
}

// isBenign reports whether a step is skipped for a reason other than a fault. c has all violations of the rule.
func (x *index) isBenign(d deviation, c comparison) bool {
	if !d.isOmission() {
		return false
	}

	isReplaced := c.during.Hits == c.during.N && c.significance() >= branchSignificance

	return x.isCacheHit(d) || d.reportsCacheHit() || d.isRecovery() || d.takesOtherBranch() && !isReplaced
}

// isRecovery reports whether the skipped step is the handling of a problem: it usually follows one that
// the violating request does not have. A request that is cut short also omits the usual problems, but
// only those after the first skipped step.
func (d deviation) isRecovery() bool {
	hasEnded := func(s profile.Step) bool { return s.IsProblem && 2*s.Share > 1 && d.request.path.Index(s.ID) < 0 }

	var conforming, handling float64

	for i := range d.usual.Usual {
		u := &d.usual.Usual[i]

		n := d.conforming(u)
		conforming += n

		if n > 0 && slices.ContainsFunc(u.Steps[:max(0, u.Index(d.Step))], hasEnded) {
			handling += n
		}
	}
	return 2*handling > conforming
}

// takesOtherBranch reports whether the request has other spans or logs in place of the skipped
// step. Related requests often take the same branch several times in a row.
func (d deviation) takesOtherBranch() bool {
	example := d.example(d.usual)
	isLog := example.Step(d.Step).IsLog

	return slices.ContainsFunc(d.request.path.Steps, func(s profile.Step) bool { return s.IsLog == isLog && example.Index(s.ID) < 0 })
}

// isCacheHit recognizes the cache-aside pattern: the request still reads one store, but skips a call to
// another peer and the write to that store that follows.
func (x *index) isCacheHit(d deviation) bool {
	skipped := d.skippedCalls()
	if len(skipped) < 2 {
		return false
	}

	store := skipped[len(skipped)-1].Peer

	return skipped[0].Peer != store && slices.ContainsFunc(d.request.calls, func(read *call) bool {
		return hashOf(read.peer) == store && !x.traced[read.peer] && cacheReadPattern.MatchString(read.Name)
	})
}

// reportsCacheHit reports whether the request has a span or a log record about a cache that a conforming one lacks. A
// cache in the process makes no calls.
func (d deviation) reportsCacheHit() bool {
	example := d.example(d.usual)

	return slices.ContainsFunc(d.request.steps, func(o occurrence) bool {
		return !o.IsProblem && example.Index(o.ID) < 0 && cacheHitPattern.MatchString(o.String())
	})
}

// breaksInvariant reports whether violations were exceptions, and have become far more common.
func (c comparison) breaksInvariant() bool {
	return c.before.isInvariant() && c.during.ratio() >= minAffected && c.grewBy(minPathGrowth)
}

func (c tally) isInvariant() bool { return c.N-c.Hits >= minTrials && c.ratio() <= maxExceptions }

// isAddedTraffic reports whether the violating requests came in addition to the conforming ones, as when a new route
// has the span name of an old one. replaced is the decrease of the conforming requests, relative to the violating ones.
func (c comparison) isAddedTraffic(replaced float64) bool {
	return c.during.ratio() < switchRatio && replaced < minAffected
}
