package rank

import (
	"maps"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/stats/bayesnet"
)

const (
	// examplePrior is the prior weight that an entity gains for each incident that it caused, up to
	// maxLearnedPrior. One such incident decides a tie, and many do not override evidence.
	examplePrior    = 0.5
	maxLearnedPrior = 3
)

// role is the relation of an entity to the cause.
type role int

const (
	unrelated role = iota
	origin
	dependent
	loaded
	stalled
	roleCount
)

// explains reports whether an entity in role r is expected to have a finding.
func (r role) explains(f *finding) bool {
	switch r {
	case dependent:
		return f.InducedBy(knowledge.EffectDependency)
	case loaded:
		return f.InducedBy(knowledge.EffectLoad)
	case stalled:
		return f.InducedBy(knowledge.EffectStall)
	}
	return r == origin
}

// roleOf returns the role that n has with probability p, given a cause. Otherwise it is unrelated.
func roleOf(n, cause *node) (r role, p float64) {
	switch {
	case n == cause:
		return origin, 1
	case !slices.Contains(cause.induced, n):
		return dependent, maxPropagation * n.upstreamOf[cause]
	case cause.Mechanism().Induces == knowledge.EffectLoad:
		return loaded, maxPropagation
	}
	return stalled, maxPropagation
}

// findingSet holds the findings that other faults explain.
type findingSet map[*finding]bool

// causeNetwork is a Bayesian network in which the cause is the parent of the role of each candidate.
// It is a tree, so its treewidth is 1 even if the call graph has cycles.
type causeNetwork struct {
	bayesnet.Network
	// cause has one state per candidate and a last state for an unlisted cause.
	cause bayesnet.Variable
	roles []bayesnet.Variable
	// symptoms has the likelihood of the findings of each candidate given its role.
	symptoms bayesnet.Evidence
}

func (a *analysis) newCauseNetwork(explained findingSet) *causeNetwork {
	var prior []float64
	for _, n := range a.candidates {
		prior = append(prior, a.prior(n))
	}

	c := &causeNetwork{symptoms: bayesnet.Evidence{}}
	c.cause = must(c.Add(nil, [][]float64{faulttype.Normalize(append(prior, 1))}))
	for _, n := range a.candidates {
		var table [][]float64
		for _, cause := range a.candidates {
			table = append(table, roleDistribution(roleOf(n, cause)))
		}

		v := must(c.Add([]bayesnet.Variable{c.cause}, append(table, roleDistribution(unrelated, 1))))
		c.roles = append(c.roles, v)
		for r := range roleCount {
			evidence := n.Evidence(func(f *finding) bool { return r.explains(f) && !explained[f] })
			c.symptoms[v] = append(c.symptoms[v], math.Exp(min(evidence, maxLogOdds)))
		}
	}
	return c
}

// maxLogOdds keeps a likelihood finite and above 0.
const maxLogOdds = 100

// prior returns the relative prior probability that n is the cause, from feedback and remediations.
func (a *analysis) prior(n *node) float64 {
	weight := 1.0
	for _, e := range a.Examples {
		if e.Entity == n.ID {
			weight = min(weight+examplePrior, maxLearnedPrior)
		}
	}
	return weight * faulttype.OutcomeOdds(a.Outcomes, func(o faulttype.Outcome) bool { return o.Entity == n.ID })
}

// roleDistribution returns the distribution in which an entity either has role r or is unrelated.
func roleDistribution(r role, p float64) []float64 {
	distribution := make([]float64, roleCount)
	distribution[unrelated] = 1 - p
	distribution[r] += p
	return distribution
}

// posterior returns the distribution of the cause given the features of the candidates, which enter
// as virtual evidence. It uses variable elimination.
func (c *causeNetwork) posterior(candidates []result.Features, w Weights) []float64 {
	var likelihood []float64
	for _, features := range append(slices.Clone(candidates), result.Features{Unlisted: 1}) {
		likelihood = append(likelihood, math.Exp(min(w.LogOdds(features), maxLogOdds)))
	}
	return must(c.Posterior(c.cause, bayesnet.Evidence{c.cause: likelihood}))
}

// LogOdds returns the calibrated, weighted sum of the features.
func (w Weights) LogOdds(features result.Features) float64 {
	sum := 0.0
	for _, feature := range slices.Sorted(maps.Keys(features)) { // a fixed order gives the same rounding
		sum += w[feature] * features[feature]
	}
	return w[Scale] * sum
}

// rolesGiven returns the most probable role of every candidate given the index of the cause. One
// propagation on the junction tree yields all of them.
func (c *causeNetwork) rolesGiven(cause int) []role {
	observed := maps.Clone(c.symptoms)
	observed[c.cause] = make([]float64, len(c.roles)+1)
	observed[c.cause][cause] = 1
	marginals, _, err := c.Marginals(observed)
	marginals = must(marginals, err)
	roles := make([]role, len(c.roles))
	for i, v := range c.roles {
		roles[i] = role(argmax(marginals[v]))
	}
	return roles
}
