package flow

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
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

// pathChange is a period in which a rule is broken.
type pathChange struct {
	*rule
	comparison
}

func (x *index) observePaths(w symptom.Window) (observations []symptom.Observation) {
	var changes []pathChange
	for op, requests := range x.requests.all() {
		for _, r := range x.pathsOf(op, requests).rules() {
			if c, ok := r.changeIn(w.Fault); ok {
				changes = append(changes, c)
			}
		}
	}

	for _, c := range firstChanges(changes) {
		observations = append(observations, c.observe(w.Fault, c.source(changes)))
	}
	return observations
}

// changeIn reports whether r, which must have a hit, is broken during a fault.
func (r *rule) changeIn(fault evidence.Range) (pathChange, bool) {
	c := pathChange{r, r.trials.compareAround(fault)}
	if c.strength() >= presentStrength {
		return c, c.broken()
	}

	first := r.trials.hits()[0].time()
	c.comparison = r.trials.compare(evidence.Range{Start: max(fault.Start, first-1), End: fault.End})
	return c, c.truncated() && c.broken()
}

func (x *index) pathEpisodes() (episodes []symptom.Episode) {
	var changes []pathChange
	for op, requests := range x.requests.all() {
		for _, r := range x.pathsOf(op, requests).rules() {
			for _, run := range r.trials.runs() {
				if c := (pathChange{r, run}); c.lasting() && c.broken() {
					changes = append(changes, c)
				}
			}
		}
	}

	for _, c := range firstChanges(filter(changes, pathChange.harmful)) {
		episodes = append(episodes, c.episode(symptom.CodePath, c.source(changes), ""))
	}
	return episodes
}

// broken reports whether an invariant no longer holds, for a reason other than traffic or caching.
func (c pathChange) broken() bool {
	return c.before.n >= minTrials && c.before.ratio() <= maxExceptions && c.during.ratio() >= minAffected &&
		c.grewBy(minPathGrowth) && c.violationsGrew() && (c.example == nil || !c.benignSkip())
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

	o.Instances, o.Template = c.confinedTo(), c.step.template
	o.Statement = c.sentence("requests to "+c.operation.String(), c.describe())
	if source != c.operation.entity {
		o.Instances = nil
		o.Statement += fmt.Sprintf(" They stop after the response of %s.", nameOf(source))
	}
	if c.step.problem && c.step.isLog() {
		o.ErrorText = exampleOf(o.Template)
	}
	return o
}
