package cause

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"gonum.org/v1/gonum/graph/path"
	"gonum.org/v1/gonum/graph/simple"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
)

// The strengths of the edges of the causal graph. They are guesses.
const (
	// strongEdge leads to a dependency that is harmed or down, to the probable target of calls without an address, to a producer
	// whose messages have stopped, and to a caller whose harmed calls have a new address or come from one replica.
	strongEdge = 0.9
	// weakEdge leads to an entity that an error names, to a possible dependency that is harmed or down or holds locks, to the
	// callee whose calls have stopped while requests hang or after it has refused them, to a queue whose messages the requests
	// lack, to a caller whose requests have stopped, to a changed caller whose calls are rejected, and to an entity whose series
	// comes first in a Granger test.
	weakEdge = 0.7
)

// minExplainingShare is the part of all harm below which a fact explains no other. Under load, most calls are slightly slower.
const minExplainingShare = 0.005

// graph scores the part of the harm that has its root in an entity.
func graph(fs *facts, s scores) {
	precedences := fs.precedences()
	g := fs.causalGraph(precedences)

	for _, effect := range g.ids {
		harms := fs.where(func(f *fact.Fact) bool { return f.Entity == effect && fs.shares[f] > 0 })
		share := fs.shareOf(func(f *fact.Fact) bool { return f.Entity == effect })

		for _, root := range g.roots(effect) {
			reasons := fs.stoppedMessagesOf(root.id)

			if root.id == effect {
				reasons = harms
			} else if f := precedences[edge{effect, root.id}]; f != nil {
				reasons = append(reasons, f)
			}

			s.add(root.id, share*root.strength, reasons...)
		}
	}
}

// stoppedMessagesOf returns the facts that lead to a producer. It may have no other, because it is idle.
func (fs *facts) stoppedMessagesOf(id string) []*fact.Fact {
	return fs.where(func(f *fact.Fact) bool {
		return f.Caller == id && f.Symptom == fact.TrafficDown && fs.Entities[f.Entity].Kind == evidence.Queue
	})
}

// causalGraph returns the graph in which each harmed entity leads to the entities that explain its harm.
func (fs *facts) causalGraph(precedences map[edge]*fact.Fact) *causalGraph {
	edges := map[edge]float64{}

	for _, f := range fs.Facts {
		if fs.shares[f] == 0 {
			continue
		}

		part := fs.shares[f] / fs.shareOf(func(other *fact.Fact) bool { return other.Entity == f.Entity })
		edges[edge{f.Entity, f.Entity}] = 0

		for id, strength := range fs.causesOf(f) {
			edges[edge{f.Entity, id}] += part * strength
		}
	}

	for e := range precedences {
		edges[e] = max(edges[e], weakEdge)
	}

	return newCausalGraph(edges)
}

// causesOf returns the entities that may directly cause the harm of a fact, each with a strength.
func (fs *facts) causesOf(harm *fact.Fact) map[string]float64 {
	causes := fs.callsBehind(harm)
	isReport := harm.Symptom == fact.ErrorLogs && slices.ContainsFunc(fs.Facts, func(f *fact.Fact) bool {
		return f.Entity == harm.Entity && f.IsClear() && fs.reportsOthers(f)
	})
	hasNoWork := harm.Symptom == fact.TrafficDown || harm.Symptom == fact.Silence

	for _, f := range fs.Facts {
		if !f.IsClear() {
			continue
		}

		isDown := f.Symptom == fact.Silence || f.Source == fact.State
		isHarmed := fs.shares[f] >= minExplainingShare && f.Symptom != fact.TrafficDown

		switch {
		case f.Symptom == fact.NewAddress && f.Entity == harm.Caller:
			causes[f.Entity] = strongEdge
		case f.Source == fact.Change && f.Entity == harm.Caller && harm.IsAnswered():
			causes[f.Entity] = max(causes[f.Entity], weakEdge*f.Strength)
		case f.Entity == harm.Entity:
			for _, id := range fs.blamedBy(f) {
				causes[id] = max(causes[id], fs.mentionEdge(id)*f.Strength)
			}

			// The charges do not know the replicas, so the spans of the same calls decide.
			if f.Confined != "" && f.Confined == f.Caller && f.Caller == harm.Caller && isHarmed && !f.BlamesOther() {
				causes[f.Caller] = strongEdge
			}
		case fs.mayBeSame(harm, f):
			causes[f.Entity] = max(causes[f.Entity], strongEdge*f.Strength)
		case hasNoWork && f.Symptom == fact.TrafficDown && f.Caller != "" && fs.consumes(harm.Entity, f.Entity):
			causes[f.Caller] = strongEdge
		case fs.isBlocked(f) && fs.mayWaitFor(harm, f.Entity):
			causes[f.Entity] = max(causes[f.Entity], strongEdge*max(f.Strength, strongEdge))
		case isReport && fs.Entities[f.Entity].IsTraced && (isDown || isHarmed || f.Source == fact.Change):
			causes[f.Entity] = max(causes[f.Entity], strongEdge*f.Strength)
		case harm.Symptom == fact.SelfTime && f.Symptom == fact.Lag && isHarmed && fs.dependsOn(harm.Entity, f.Entity):
			causes[f.Entity] = max(causes[f.Entity], strongEdge) // a producer may wait for the result of its message
		case harm.Hangs() && f.Symptom == fact.TrafficDown && f.Caller == harm.Entity && !fs.lacksConnections(harm),
			fs.stopsMessages(harm, f), isHarmed && fs.opensBreaker(harm, f),
			(isDown || isHarmed && !failsAtOnce(harm, f)) && harm.Caller == "" && fs.mayUse(harm.Entity, f.Entity) && !fs.dependsOn(harm.Entity, f.Entity):
			causes[f.Entity] = max(causes[f.Entity], weakEdge*f.Strength)
		case fs.dependsOn(harm.Entity, f.Entity) && fs.mayUse(harm.Entity, f.Entity) && (isDown || isHarmed && harm.IsWait()):
			causes[f.Entity] = max(causes[f.Entity], strongEdge*f.Strength)
		case hasNoWork && fs.dependsOn(f.Entity, harm.Entity) && (isDown || isHarmed):
			causes[f.Entity] = max(causes[f.Entity], weakEdge*f.Strength)
		}
	}

	return causes
}

// callsBehind returns the dependencies that explain a charge to the own work of a service, each with its part of the same harm in
// the spans of that service. A request is charged for its longest wait, which need not be the wait that has grown. And a service
// may answer with an error of its own after a call has failed.
func (fs *facts) callsBehind(charge *fact.Fact) map[string]float64 {
	parts := map[string]float64{}
	if charge.Source != fact.Charges || charge.Caller != "" {
		return parts
	}

	isSameHarm := func(f *fact.Fact) bool {
		return f.Source == fact.Spans && f.IsDelay() == charge.IsDelay() && cmp.Or(f.Caller, f.Entity) == charge.Entity
	}
	total := fs.shareOf(isSameHarm)

	for _, f := range fs.where(isSameHarm) {
		if f.Caller != "" && f.IsClear() && total > 0 {
			parts[f.Entity] += strongEdge * fs.shares[f] / total
		}
	}

	return parts
}

// stopsMessages reports whether a harm is that requests lack a call, and another fact that their messages to a queue have stopped.
// The span of a message stays open until its broker accepts it, which the request need not wait for.
func (fs *facts) stopsMessages(harm, f *fact.Fact) bool {
	isMissing := f.Symptom == fact.TrafficDown && f.Caller == harm.Entity && fs.Entities[f.Entity].Kind == evidence.Queue
	return harm.Symptom == fact.CodePath && isMissing
}

// opensBreaker reports whether a harm is errors of a service, and another fact is about its refused calls to a dependency that it
// now calls far less. A client that has given up on its server fails without a call.
func (fs *facts) opensBreaker(harm, f *fact.Fact) bool {
	haveStopped := func(other *fact.Fact) bool {
		return other.Symptom == fact.TrafficDown && other.Entity == f.Entity && other.Caller == f.Caller && other.IsClear()
	}

	return harm.Symptom == fact.OwnErrors && f.Caller == harm.Entity && f.IsRefused() && slices.ContainsFunc(fs.Facts, haveStopped)
}

// failsAtOnce reports whether a harm is a delay, and another fact is about calls that fail without a wait. Only a known dependency
// can connect the two, by its retries.
func failsAtOnce(harm, f *fact.Fact) bool {
	return harm.Symptom == fact.SelfTime && f.Source == fact.Spans && f.FailsAtOnce()
}

// lacksConnections reports whether some requests fail while their service waits for connections. Its calls then stop, whatever
// the state of their target.
func (fs *facts) lacksConnections(harm *fact.Fact) bool {
	timeout := fs.model.Knowledge.Symptom(fact.PoolTimeout)

	return harm.Symptom == fact.OwnErrors && slices.ContainsFunc(fs.Facts, func(f *fact.Fact) bool {
		if f.Entity != harm.Entity || !f.IsClear() {
			return false
		}

		return f.Symptom == fact.PoolWait || timeout != nil && timeout.Text != nil && timeout.Text.MatchString(f.Quote)
	})
}

// mentionEdge returns the strength of the edge to an entity that an error names. Without spans, it has no other way to show its fault.
func (fs *facts) mentionEdge(id string) float64 {
	if fs.Entities[id].IsTraced {
		return weakEdge
	}

	return strongEdge
}

// isBlocked reports whether a fact shows that the statements of a store wait.
func (fs *facts) isBlocked(f *fact.Fact) bool {
	return f.Symptom == fact.HeldLocks || f.Symptom == fact.InProgress && fs.Entities[f.Entity].Kind == evidence.Database
}

// mayWaitFor reports whether a harm may be a wait for a store, directly or through one service. The calls that have finished say
// nothing about the calls that wait.
func (fs *facts) mayWaitFor(harm *fact.Fact, store string) bool {
	uses := func(id string) bool { return fs.dependsOn(id, store) || fs.mayUse(id, store) }

	switch {
	case harm.Hangs(), harm.Symptom == fact.TrafficDown, harm.Symptom == fact.Silence && harm.Replica == "":
		return uses(harm.Entity) || slices.ContainsFunc(fs.Entities[harm.Entity].Dependencies, func(id string) bool { return fs.dependsOn(id, store) })
	case harm.Symptom == fact.Transit: // calls queue while all workers of their target wait
		return uses(harm.Entity)
	case harm.Caller == "" && harm.IsWait():
		return fs.mayUse(harm.Entity, store)
	}

	return false
}

// reportsOthers reports whether a fact is a log in which a sender without spans and callers repeats the faults of others. A proxy logs
// the responses of its backends, and a health checker the connections that they refuse.
func (fs *facts) reportsOthers(f *fact.Fact) bool {
	isUnplaced := !fs.Entities[f.Entity].IsTraced && !fs.isUsed[f.Entity] && fs.Entities[f.Entity].Kind != evidence.Database
	return f.Symptom == fact.ErrorLogs && isUnplaced && (fact.IsAccessLog(f.Quote) || f.IsRefused())
}

// mayBeSame reports whether a harm is in calls without an address, and another fact may be about their target: a store that
// has no known user, or the target of other harmed calls of the same caller.
func (fs *facts) mayBeSame(harm, f *fact.Fact) bool {
	isUnusedStore := fs.Entities[f.Entity].Kind == evidence.Database && !fs.isUsed[f.Entity] && f.Symptom != fact.Metric
	isHarmedToo := f.Caller == harm.Caller && f.Entity != f.Caller && !fs.Entities[f.Entity].IsUnnamed && fs.shares[f] >= minExplainingShare

	return fs.Entities[harm.Entity].IsUnnamed && (isUnusedStore || isHarmedToo)
}

func (fs *facts) consumes(id, queue string) bool {
	return fs.Entities[queue].Kind == evidence.Queue && fs.dependsOn(queue, id)
}

type edge struct{ effect, cause string }

// causalGraph leads from effects to their causes. It may have cycles.
type causalGraph struct {
	// ids is sorted. An index is the ID of a node.
	ids       []string
	strengths map[edge]float64
	// paths has the strongest paths from each node. The cost of an edge is the negative logarithm of its strength.
	paths []path.Shortest
}

// newCausalGraph returns the graph of some edges with strengths up to 1. An edge without strength adds only its nodes.
func newCausalGraph(strengths map[edge]float64) *causalGraph {
	g := &causalGraph{strengths: strengths}

	nodes := map[string]bool{}
	for e := range strengths {
		nodes[e.effect] = true
		nodes[e.cause] = true
	}

	g.ids = slices.Sorted(maps.Keys(nodes))

	costs := simple.NewWeightedDirectedGraph(0, math.Inf(1))
	for n := range g.ids {
		costs.AddNode(simple.Node(n))
	}

	for e, strength := range strengths {
		if e.effect != e.cause && strength > 0 {
			costs.SetWeightedEdge(simple.WeightedEdge{F: simple.Node(g.index(e.effect)), T: simple.Node(g.index(e.cause)), W: -math.Log(min(1, strength))})
		}
	}

	for n := range g.ids {
		g.paths = append(g.paths, path.DijkstraFrom(simple.Node(n), costs))
	}

	return g
}

func (g *causalGraph) index(id string) int {
	n, _ := slices.BinarySearch(g.ids, id)
	return n
}

// strength returns the product of the strengths along the strongest path between two nodes, or 0 if there is no path.
func (g *causalGraph) strength(effect, cause string) float64 {
	return math.Exp(-g.paths[g.index(effect)].WeightTo(int64(g.index(cause))))
}

// root is a node with the strength by which it accounts for an effect.
type root struct {
	id       string
	strength float64
}

// roots returns the effect and its direct and indirect causes, strongest first. Each keeps the part of the effect that none
// of its own causes explains. Within a cycle no node lacks a cause, so only the edges that leave the cycle count.
func (g *causalGraph) roots(effect string) (roots []root) {
	for _, id := range g.ids {
		var explained float64

		for _, next := range g.ids {
			if g.strength(next, id) == 0 {
				explained = max(explained, g.strengths[edge{id, next}])
			}
		}

		if strength := g.strength(effect, id) * (1 - explained); strength > 0 {
			roots = append(roots, root{id, strength})
		}
	}

	slices.SortStableFunc(roots, func(a, b root) int { return cmp.Compare(b.strength, a.strength) })

	return roots
}
