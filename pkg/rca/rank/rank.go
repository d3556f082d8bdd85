// Package rank infers fault types and causes from observed symptoms.
//
// Explain determines the fault type of a cause that the request ledger has located. Rank is the fallback
// without a ledger: it determines the fault type that each entity would have, and connects the entities
// in a causal graph. A few fitted weights combine the share of the harm that an entity explains with
// its own symptoms. docs/root-cause-analysis.md explains the method.
package rank

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// maxFaults bounds the independent faults of one window that have no change of their own. More of
	// them suggest a common cause that sends no telemetry.
	maxFaults = 3
	// maxCandidates makes the cost of inference independent of the size of the system.
	maxCandidates = 48
)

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
	graph      *causalGraph
	changes    []Change
	// traced is true if spans or logs show a symptom.
	traced bool
	// isLocated is true if the cause is given. The symptoms of other entities are then omitted.
	isLocated bool
}

// Rank explains the observations of a window. If there are several independent faults, the result is
// the one that affects most of the entity IDs in focus, and the others are in its Concurrent field.
// If none affects them, only those entities and their dependencies are considered.
// Rank is deterministic and does not modify its arguments.
func Rank(s *evidence.Snapshot, w symptom.Window, observations []symptom.Observation, focus []string, m Model) Diagnosis {
	a := newAnalysis(s, w, observations, m)
	a.classifyCandidates()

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

func (m Model) withDefaults() Model {
	m.Knowledge = cmp.Or(m.Knowledge, knowledge.Default())
	if m.Weights == nil {
		m.Weights = DefaultWeights()
	}
	return m
}

// newAnalysis assigns each observation to its entity.
func newAnalysis(s *evidence.Snapshot, w symptom.Window, observations []symptom.Observation, m Model) *analysis {
	m = m.withDefaults()
	a := &analysis{Model: m, snapshot: s, window: w, byID: map[string]*node{}}
	observations = sanitize(observations)
	a.addEntities(observations)
	a.addLoggedEdges(observations)
	a.matchTexts(observations)

	for _, n := range a.nodes {
		n.discountSideEffects()
		a.deriveInstances(n)
	}

	a.assessChanges()
	return a
}

// classifyCandidates selects the candidates, determines their fault types and connects them.
func (a *analysis) classifyCandidates() {
	a.selectCandidates()
	a.derivePrecedence()

	types := newTypeModel(a.Model)
	for _, n := range a.candidates {
		slices.SortFunc(n.findings, compareFindings)
		types.classify(n)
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
		if f := n.find(symptom.CallLatency, symptom.CallErrors); f.present() && f.describesUnnamedCallee() {
			n.inherited = f.Strength
		}

		for _, callee := range n.callees {
			n.inherited = max(n.inherited, propagation(callee, n))
		}
		if slices.ContainsFunc(n.findings, func(f *finding) bool { return f.Strength >= minStrength && f.evidence() > 0 }) {
			priority[n] = n.evidence((*finding).local) + n.deviation.total()*(1-n.inherited*maxPropagation)
			a.candidates = append(a.candidates, n)
		}
	}
	slices.SortStableFunc(a.candidates, func(x, y *node) int { return cmp.Compare(priority[y], priority[x]) })
	a.candidates = a.candidates[:min(len(a.candidates), maxCandidates)]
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
		o.Score = max(0, bound(o.Score))
		o.Before = bound(o.Before)
		o.During = bound(o.During)
		o.Effect = bound(o.Effect)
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
