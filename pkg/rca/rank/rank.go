// Package rank infers the causes of observed symptoms.
//
// It weighs the symptoms of each entity, determines the fault type that the entity would have,
// connects the entities in a causal graph, and computes the posterior probability of each being the
// cause in a Bayesian network. docs/root-cause-analysis.md explains the method.
package rank

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/rca/causalgraph"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// maxFaults bounds the independent faults of one window that have no change of their own. More of
// them suggest a common cause that sends no telemetry. maxCandidates bounds the others.
const maxFaults = 3

// analysis holds the state of one call of Rank.
type analysis struct {
	Model
	snapshot *evidence.Snapshot
	window   symptom.Window
	// nodes has all entities, sorted by ID.
	nodes []*node
	byID  map[string]*node
	// candidates has the entities with the most evidence, strongest first.
	candidates []*node
	graph      *causalgraph.Graph
	changes    []Change
	// originPriors has the prior weights of candidates without edges that are slow or failing.
	originPriors map[*node]float64
}

// Rank explains the observations of a window. If there are several independent faults, the result is
// the one that affects most of the entity IDs in focus, and the others are in its Concurrent field.
// If none affects them, only those entities and their dependencies are considered.
// Rank is deterministic and does not modify its arguments.
func Rank(s *evidence.Snapshot, w symptom.Window, observations []symptom.Observation, focus []string, m Model) Diagnosis {
	a := newAnalysis(s, w, observations, m)
	faults := a.independentFaults()
	symptoms := a.symptoms()
	if len(focus) > 0 && !slices.ContainsFunc(faults, func(r ranking) bool { return r.coverage(focus) > 0 }) {
		a.restrictCandidates(focus)
		faults = a.independentFaults()
	}
	slices.SortStableFunc(faults, func(x, y ranking) int { return cmp.Compare(y.coverage(focus), x.coverage(focus)) })

	common := Diagnosis{Window: w, Verdict: Inconclusive, Health: a.health(), Symptoms: symptoms}
	if len(faults) == 0 || m.MayBeHealthy && faults[0][0].indistinct() {
		common.Changes = a.reportChanges(nil)
		return common
	}
	d := a.report(common, faults[0])
	for _, other := range faults[1:] {
		d.Concurrent = append(d.Concurrent, a.report(common, other))
	}
	return d
}

func newAnalysis(s *evidence.Snapshot, w symptom.Window, observations []symptom.Observation, m Model) *analysis {
	m.Knowledge = cmp.Or(m.Knowledge, knowledge.Default())
	if m.Weights == nil {
		m.Weights = DefaultWeights()
	}
	a := &analysis{Model: m, snapshot: s, window: w, byID: map[string]*node{}}
	observations = sanitize(observations)
	a.addEntities(observations)
	a.attachProxies()
	a.addLoggedEdges(observations)
	a.checkAgainstTraces()
	a.matchTexts(observations)
	a.refineFindings()
	a.selectCandidates()
	a.derivePrecedence()
	types := newTypeModel(m)
	for _, n := range a.candidates {
		n.weigh()
		types.classify(n)
	}
	a.connect()
	a.relateUnconnected()
	return a
}

// refineFindings moves symptoms to the entities that are responsible for them, and adds the derived
// symptoms. Each pass covers all entities and uses the results of the earlier passes.
func (a *analysis) refineFindings() {
	for _, pass := range []func(*node){
		a.discountSideEffects,
		(*node).discountRepeatedText,
		a.deriveStalls,
		a.attributeBlockedCalls,
		a.attributePoolWait,
		(*node).attributeUntracedWait,
		a.attributeHang,
		a.attributeNewDestination,
		a.attributeRejections,
		a.deriveCPUSurge,
		a.deriveRetries,
		a.deriveAmplification,
		a.deriveInstances,
	} {
		for _, n := range a.nodes {
			pass(n)
		}
	}
	a.deriveNodes()
	a.assessChanges()
}

// sanitize returns a copy of the observations with values whose ratios and powers cannot overflow.
// Senders can report any floating-point number.
func sanitize(observations []symptom.Observation) []symptom.Observation {
	const limit = 1e18
	bound := func(v float64) float64 {
		if math.IsNaN(v) || math.Abs(v) < 1/limit {
			return 0
		}
		return max(-limit, min(v, limit))
	}
	observations = slices.Clone(observations)
	for i := range observations {
		o := &observations[i]
		o.Strength = max(0, min(bound(o.Strength), 1))
		o.Score, o.Before, o.During = max(0, bound(o.Score)), bound(o.Before), bound(o.During)
	}
	return observations
}

// must unwraps a result of package bayesnet. The networks of this package are trees whose evidence
// has a positive probability, so an error is a programming error.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
