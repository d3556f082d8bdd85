// Package rank finds the cause of symptoms that the request ledger does not cover.
//
// It determines the fault type that each entity would have, and connects the entities in a causal graph. A few fitted
// weights combine the share of the harm that an entity explains with its own symptoms. docs/root-cause-analysis.md
// explains the method.
package rank

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// maxFaults bounds the independent faults of one window that have no change of their own. More of
	// them suggest a common cause that sends no telemetry.
	maxFaults = 3
	// maxCandidates makes the cost of inference independent of the size of the system.
	maxCandidates = 48
	// minStrength is the strength below which a symptom does not make an entity a candidate.
	minStrength = 0.2
)

// analysis holds the state of one call of Rank.
type analysis struct {
	*faulttype.Graph
	weights Weights
	// nodes has all entities, sorted by ID.
	nodes []*node
	byID  map[string]*node
	// candidates has the entities with the most evidence, strongest first.
	candidates []*node
	graph      *causalGraph
	// traced is true if spans or logs show a symptom.
	traced bool
}

// node is an entity with its place in the ranking.
type node struct {
	*faulttype.Node
	callers, callees []*node

	deviation deviation
	// inherited is the share of the harm that the dependencies of the entity account for.
	inherited float64

	// The remaining fields are set for candidates.
	// outsideGraph is true if no traces show the dependencies of the entity.
	outsideGraph bool
	// induced has the callees in which a fault of the entity would induce symptoms.
	induced []*node
	// upstreamOf has the probability that a fault of another entity propagates to this one.
	upstreamOf map[*node]float64
}

type finding = faulttype.Finding

func compareIDs(x, y *node) int { return cmp.Compare(x.ID, y.ID) }

// without returns a copy of n that lacks some findings.
func (n *node) without(omitted findingSet) *node {
	inner, rest := *n.Node, *n
	inner.Findings = slices.DeleteFunc(slices.Clone(n.Findings), func(f *finding) bool { return omitted[f] })
	rest.Node = &inner

	return &rest
}

// Rank explains the observations of a window. If there are several independent faults, the result is
// the one that affects most of the entity IDs in focus, and the others are in its Concurrent field.
// If none affects them, only those entities and their dependencies are considered.
// Rank is deterministic and does not modify its arguments.
func Rank(s *evidence.Snapshot, w symptom.Window, observations []symptom.Observation, focus []string, m Model) result.Diagnosis {
	a := newAnalysis(s, w, observations, m)
	a.classifyCandidates()

	faults := a.independentFaults()

	symptoms := map[string]map[symptom.Kind]float64{}
	for _, n := range a.candidates {
		symptoms[n.ID] = n.Strengths()
	}

	if len(focus) > 0 && !slices.ContainsFunc(faults, func(r ranking) bool { return r.coverage(focus) > 0 }) {
		a.restrictCandidates(focus)
		faults = a.independentFaults()
	}
	slices.SortStableFunc(faults, func(x, y ranking) int { return cmp.Compare(y.coverage(focus), x.coverage(focus)) })

	common := result.Diagnosis{Window: w, Verdict: result.Inconclusive, Health: a.health(), Symptoms: symptoms}
	if len(faults) == 0 || m.MayBeHealthy && faults[0][0].indistinct() {
		common.Changes = a.ReportChanges(nil)
		return common
	}

	d := a.report(common, faults[0])
	for _, other := range faults[1:] {
		d.Concurrent = append(d.Concurrent, a.report(common, other))
	}
	return d
}

// newAnalysis assigns each observation to its entity.
func newAnalysis(s *evidence.Snapshot, w symptom.Window, observations []symptom.Observation, m Model) *analysis {
	a := &analysis{Graph: faulttype.NewGraph(s, w, observations, m.Types()), weights: m.Weights, byID: map[string]*node{}}
	if a.weights == nil {
		a.weights = DefaultWeights()
	}

	addLoggedEdges(a.Graph, observations)
	addLocks(a.Graph)

	for _, n := range a.Nodes {
		a.byID[n.ID] = &node{Node: n}
		a.nodes = append(a.nodes, a.byID[n.ID])
	}

	for _, n := range a.nodes {
		for _, callee := range n.Callees {
			n.callees = append(n.callees, a.byID[callee.ID])
		}

		for _, caller := range n.Callers {
			n.callers = append(n.callers, a.byID[caller.ID])
		}

		n.discountSideEffects()
	}

	a.ContendedHost = a.contendedHost
	a.Assess()

	return a
}

// classifyCandidates selects the candidates, determines their fault types and connects them.
func (a *analysis) classifyCandidates() {
	a.selectCandidates()
	a.derivePrecedence()

	for _, n := range a.candidates {
		a.Classify(n.Node)
	}

	a.connect()
}

// selectCandidates chooses the entities with the most evidence of a fault of their own.
func (a *analysis) selectCandidates() {
	for _, n := range a.nodes {
		n.deviation = n.measureDeviation()
	}

	priority := map[*node]float64{}
	for _, n := range a.nodes {
		if f := n.Find(symptom.CallLatency, symptom.CallErrors); f.Present() && f.DescribesUnnamedCallee() {
			n.inherited = f.Strength
		}

		for _, callee := range n.callees {
			n.inherited = max(n.inherited, propagation(callee, n))
		}
		if slices.ContainsFunc(n.Findings, func(f *finding) bool { return f.Strength >= minStrength && f.Evidence() > 0 }) {
			priority[n] = n.Evidence((*finding).Local) + n.deviation.total()*(1-n.inherited*maxPropagation)
			a.candidates = append(a.candidates, n)
		}
	}
	slices.SortStableFunc(a.candidates, func(x, y *node) int { return cmp.Compare(priority[y], priority[x]) })
	a.candidates = a.candidates[:min(len(a.candidates), maxCandidates)]
}

// must unwraps a result of package bayesnet. The networks of this package are trees whose evidence
// has a positive probability, so an error is a programming error.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
