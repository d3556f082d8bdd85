package flow

import (
	"slices"
)

// violationsGrew is false if the ratio rose only because conforming requests stopped arriving.
func (c pathChange) violationsGrew() bool {
	extent := c.extent()
	before, _ := slices.BinarySearch(c.starts, extent.Start+1)
	until, _ := slices.BinarySearch(c.starts, extent.End+1)
	return c.during.hits*before >= minShareGrowth*c.before.hits*(until-before)
}

// recovery reports whether the skipped step is the handling of a problem: it usually follows one that
// the violating requests do not have. A request that is cut short also omits the usual problems, but
// only those after the first skipped step.
func (c pathChange) recovery() bool {
	typical := c.typical()
	conforming := c.trials.misses()
	handling := filter(conforming, func(t trial) bool {
		return slices.ContainsFunc(t.steps[:t.position(c.step)], func(o occurrence) bool { return o.problem && typical.position(o.step) < 0 })
	})
	return 2*len(handling) > len(conforming)
}

// otherBranch reports whether violating requests have other spans or logs in place of the skipped
// step. Related requests often take the same branch several times in a row.
func (c pathChange) otherBranch() bool {
	return slices.ContainsFunc(c.typical().steps, func(o occurrence) bool {
		return o.isLog() == c.step.isLog() && c.example.position(o.step) < 0
	})
}

// addedTraffic reports whether the violating requests came in addition to the conforming ones, as
// when a new route has the span name of an old one.
func (c pathChange) addedTraffic() bool {
	replaced, _ := c.trials.replacedIn(c.extent())
	return c.during.ratio() < switchRatio && replaced < minAffected
}

// benignSkip reports whether a step is skipped for a reason other than a fault.
func (c pathChange) benignSkip() bool {
	replaced := c.during.hits == c.during.n && c.significance() >= branchSignificance
	return c.cacheHit() || c.recovery() || c.addedTraffic() || c.otherBranch() && !replaced
}

// cacheHit recognizes the cache-aside pattern: requests still read one store, but skip a call to
// another peer and the write to that store that follows.
func (c pathChange) cacheHit() bool {
	skipped := c.skippedCalls()
	if len(skipped) < 2 {
		return false
	}

	store := skipped[len(skipped)-1].peer
	return !c.traced[store] && skipped[0].peer != store &&
		slices.ContainsFunc(c.typical().calls, func(read *call) bool { return read.peer == store && cacheReadPattern.MatchString(read.Name) })
}

// harmful reports whether a change justifies an incident without other symptoms. New versions
// routinely rename spans and reword logs, so they must make fewer calls or log a problem.
func (c pathChange) harmful() bool {
	if c.example == nil {
		return true
	}

	m := c.typical()
	if len(c.skippedCalls()) > 0 && len(m.calls) < len(c.example.calls) {
		return true
	}
	return slices.ContainsFunc(c.trials, func(t trial) bool { return !t.hit && t.Instance == m.Instance })
}
