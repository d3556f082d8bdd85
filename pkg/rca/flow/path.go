package flow

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// A rule is an invariant if at most maxExceptions of the baseline violates it. It is broken if the
	// odds of a violation grow by minPathGrowth. Smaller shifts between branches follow the input.
	maxExceptions = 1.0 / 3
	minPathGrowth = 30
	// minShareGrowth is the factor by which violations must grow among all traces.
	minShareGrowth = 2
	// branchSignificance is required of a complete change from one regular branch to another.
	branchSignificance = 4
	// switchScore is the least score of a switch. The standard error understates it in a small sample.
	switchScore = 60
	// truncatedStrength is the strength of a truncated path in too few requests for a test.
	truncatedStrength = 0.7
	// presentStrength is the strength from which a symptom counts as present.
	presentStrength = 0.5
)

// pathChange is a period in which a rule is broken.
type pathChange struct {
	*rule
	run
}

func (x *index) observePaths(w symptom.Window) (observations []symptom.Observation) {
	var changes []pathChange
	measured := map[string]bool{}
	for op, requests := range x.requests.all() {
		p := x.pathsOf(op, requests)
		if !measured[op.entity] && p.measuredIn(w.Fault) {
			measured[op.entity] = true
			observations = append(observations, symptom.Observation{
				Kind: symptom.CodePath, Entity: op.entity,
				Statement: fmt.Sprintf("No change of code path begins in %s.", nameOf(op.entity)),
			})
		}
		for r := range p.rules {
			if c, ok := r.changeIn(w.Fault); ok {
				changes = append(changes, c)
			}
		}
	}
	for _, c := range firstChanges(changes) {
		observations = append(observations, c.observe(w.Fault))
	}
	return observations
}

// changeIn reports whether r, which must have a hit, is broken during a fault.
func (r *rule) changeIn(fault evidence.Range) (pathChange, bool) {
	c := pathChange{r, r.trials.compareAround(fault)}
	if c.strength() >= presentStrength {
		return c, c.broken()
	}
	first := r.trials[slices.IndexFunc(r.trials, func(t trial) bool { return t.hit })].time()
	c.run = run{comparison: r.trials.compare(evidence.Range{Start: max(fault.Start, first-1), End: fault.End})}
	return c, c.truncated() && c.broken()
}

func (p *paths) measuredIn(fault evidence.Range) bool {
	during := len(filter(p.members, func(r *request) bool { return fault.Contains(r.trace.Start) }))
	return len(p.columns) > 0 && min(during, len(p.members)-during) >= minTrials
}

func (x *index) pathEpisodes() (episodes []symptom.Episode) {
	var changes []pathChange
	for op, requests := range x.requests.all() {
		for r := range x.pathsOf(op, requests).rules {
			for _, run := range r.trials.runs() {
				if c := (pathChange{r, run}); c.sustained() && !c.transient() && c.broken() {
					changes = append(changes, c)
				}
			}
		}
	}
	for _, c := range firstChanges(filter(changes, pathChange.harmful)) {
		episodes = append(episodes, c.episode(symptom.CodePath, c.operation.entity, ""))
	}
	return episodes
}

// broken reports whether an invariant no longer holds, for a reason other than traffic or caching.
func (c pathChange) broken() bool {
	return c.before.n >= minTrials && c.before.ratio() <= maxExceptions && c.during.ratio() >= minAffected &&
		c.grewBy(minPathGrowth) && c.violationsGrew() && (c.example == nil || !c.benignSkip())
}

// violationsGrew is false if the ratio rose only because conforming requests stopped arriving.
func (c pathChange) violationsGrew() bool {
	extent := c.extent()
	before, _ := slices.BinarySearch(c.starts, extent.Start+1)
	until, _ := slices.BinarySearch(c.starts, extent.End+1)
	return c.during.hits*before >= minShareGrowth*c.before.hits*(until-before)
}

// stepsOnlyIn returns the steps of a that b does not have.
func stepsOnlyIn(a, b *request) []occurrence {
	return filter(a.steps, func(o occurrence) bool { return b.position(o.step) < 0 })
}

// recovery reports whether the skipped steps are the handling of an error.
func (c pathChange) recovery() bool {
	isProblem := func(o occurrence) bool { return c.steps[o.step].problem }
	conforming := filter(c.trials, func(t trial) bool { return !t.hit })
	typical := c.typical()
	failing := filter(conforming, func(t trial) bool { return slices.ContainsFunc(stepsOnlyIn(t.request, typical), isProblem) })
	return 2*len(failing) > len(conforming)
}

// otherBranch reports whether violating requests have other calls or regular logs in place of the
// skipped step. Related requests often take the same branch several times in a row.
func (c pathChange) otherBranch() bool {
	return slices.ContainsFunc(stepsOnlyIn(c.typical(), c.example), func(o occurrence) bool {
		return c.isLog(o.step) == c.isLog(c.step)
	})
}

// addedTraffic reports whether the violating requests came in addition to the conforming ones, as
// when a new route has the span name of an old one.
func (c pathChange) addedTraffic() bool {
	extent := c.extent()
	previous := c.trials.compare(evidence.Range{Start: extent.Start.Add(-extent.Duration()), End: extent.Start})
	if previous.during.n < minTrials {
		return false
	}
	usualRate := previous.during.weight / extent.Start.Sub(previous.extent().Start).Seconds()
	added := c.during.weight - usualRate*extent.Duration().Seconds()
	return c.during.ratio() < switchRatio && added > switchRatio*c.during.hitWeight
}

// benignSkip reports whether a step is skipped for a reason other than a fault.
func (c pathChange) benignSkip() bool {
	replaced := c.during.hits == c.during.n && c.significance() >= branchSignificance
	return c.cacheHit() || c.recovery() || c.addedTraffic() || c.otherBranch() && !replaced
}

// truncated reports whether all requests omit calls to several peers that no request omitted before.
// During a known fault, that is evidence even in a single request.
func (c pathChange) truncated() bool {
	if !c.switched() {
		return false
	}
	skipped := c.skippedCalls()
	return slices.ContainsFunc(skipped, func(o *call) bool { return o.peer != skipped[0].peer })
}

// typical returns one of the violating requests.
func (c pathChange) typical() *request {
	hits := c.period.hits()
	return hits[len(hits)/2].request
}

// skippedCalls returns the calls of the example that a violating request does not make.
func (c pathChange) skippedCalls() []*call {
	if c.example == nil {
		return nil
	}
	m := c.typical()
	return filter(c.example.calls, func(usual *call) bool { return !usual.Connect && !slices.ContainsFunc(m.calls, usual.sameSite) })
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
		slices.ContainsFunc(c.typical().calls, func(read *call) bool { return read.peer == store && isCacheRead(read.Name) })
}

// harmful reports whether a change justifies an incident without other symptoms. New versions
// routinely rename spans and reword logs, so they must make fewer calls or log a problem.
func (c pathChange) harmful() bool {
	if c.deviation == logsProblem || c.deviation == repeatsStep {
		return true
	}
	m := c.typical()
	if len(c.skippedCalls()) > 0 && len(m.calls) < len(c.example.calls) {
		return true
	}
	if t := c.steps[c.step].template; t != nil && isDebug(t) {
		return false
	}
	return slices.ContainsFunc(c.trials, func(t trial) bool { return !t.hit && t.Instance == m.Instance })
}

// firstChanges drops the changes that follow a divergence in another entity in most of their traces,
// and keeps the most significant of simultaneous changes in one operation.
func firstChanges(changes []pathChange) (first []pathChange) {
	origins := firstDivergences(changes)
	slices.SortStableFunc(changes, func(a, b pathChange) int { return cmp.Compare(b.significance(), a.significance()) })
	for _, c := range changes {
		own := filter(c.period.hits(), func(t trial) bool { return origins[t.trace].entity == t.Entity })
		duplicate := func(o pathChange) bool { return o.operation == c.operation && o.extent().Overlaps(c.extent()) }
		if 2*len(own) > c.during.hits && !slices.ContainsFunc(first, duplicate) {
			first = append(first, c)
		}
	}
	return first
}

type divergence struct {
	entity string
	offset time.Duration
}

func firstDivergences(changes []pathChange) map[*evidence.Trace]divergence {
	first := map[*evidence.Trace]divergence{}
	for _, c := range changes {
		for _, t := range c.period.hits() {
			offset := c.divergence(t.request)
			if old, ok := first[t.trace]; !ok || offset < old.offset {
				first[t.trace] = divergence{t.Entity, offset}
			}
		}
	}
	return first
}

func (c pathChange) observe(fault evidence.Range) symptom.Observation {
	o := c.observation(symptom.CodePath, c.operation.entity, "")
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
	o.Instances, o.Template = c.confinedTo(), c.steps[c.step].template
	o.Statement = c.sentence("requests to "+c.operation.String(), c.describe())
	if c.deviation == logsProblem {
		o.ErrorText = cmp.Or(o.Template.Example, o.Template.Text)
	}
	return o
}
