package rank

import (
	"cmp"
	"math"
	"slices"

	"gonum.org/v1/gonum/graph"
	"gonum.org/v1/gonum/graph/path"
	"gonum.org/v1/gonum/graph/simple"
)

// causalEdge is a direct influence with a strength in (0, 1].
type causalEdge struct {
	Cause, Effect string
	Strength      float64
}

// causalGraph is an immutable causal graph. It is safe for concurrent use.
type causalGraph struct {
	names    []string                      // sorted; an index is a node ID
	reversed *simple.WeightedDirectedGraph // from effect to cause, weighted by -log(strength)
}

// newCausalGraph returns the graph of the edges. It ignores self-loops and edges without a positive strength,
// and keeps the strongest of parallel edges.
func newCausalGraph(edges []causalEdge) *causalGraph {
	g := &causalGraph{reversed: simple.NewWeightedDirectedGraph(0, math.Inf(1))}
	edges = slices.DeleteFunc(slices.Clone(edges), func(e causalEdge) bool { return e.Cause == e.Effect || !(e.Strength > 0) })
	for _, e := range edges {
		g.names = append(g.names, e.Cause, e.Effect)
	}
	slices.Sort(g.names)
	g.names = slices.Compact(g.names)
	slices.SortFunc(edges, func(a, b causalEdge) int { return cmp.Compare(a.Strength, b.Strength) })

	for _, e := range edges {
		cost := hopCost - math.Log(min(e.Strength, 1))
		g.reversed.SetWeightedEdge(simple.WeightedEdge{F: g.node(e.Effect), T: g.node(e.Cause), W: cost})
	}
	return g
}

// hopCost makes the shorter of two equally strong paths the better one.
const hopCost = 1e-12

// node returns nil for an unknown name.
func (g *causalGraph) node(name string) graph.Node {
	if i, ok := slices.BinarySearch(g.names, name); ok {
		return simple.Node(i)
	}
	return nil
}

// graphCause is a node that influences an effect, directly or indirectly.
type graphCause struct {
	Name string
	// Path is the strongest path from the node to the effect, including both.
	Path []string
	// Strength is the product of the strengths along Path.
	Strength float64
}

// Causes returns effect itself and all nodes from which it can be reached, strongest first and then by
// name. The graph may have cycles. It uses the algorithm of Dijkstra (1959).
func (g *causalGraph) Causes(effect string) []graphCause {
	start := g.node(effect)
	if start == nil {
		return []graphCause{{Name: effect, Path: []string{effect}, Strength: 1}}
	}

	shortest := path.DijkstraFrom(start, g.reversed)
	var causes []graphCause
	for i, name := range g.names {
		id := int64(i)
		if math.IsInf(shortest.WeightTo(id), 1) {
			continue
		}

		c := graphCause{Name: name, Path: []string{name}, Strength: math.Exp(-shortest.WeightTo(id))}
		for id != start.ID() {
			id = g.next(&shortest, id)
			c.Path = append(c.Path, g.names[id])
		}

		causes = append(causes, c)
	}
	slices.SortStableFunc(causes, func(a, b graphCause) int { return cmp.Compare(b.Strength, a.Strength) })
	return causes
}

// next returns the successor of a node on its strongest path to the effect. It breaks ties by name,
// whereas the paths of path.Shortest depend on map iteration order.
func (g *causalGraph) next(shortest *path.Shortest, id int64) int64 {
	best := int64(math.MaxInt64)
	for effects := g.reversed.To(id); effects.Next(); {
		effect := effects.Node().ID()
		if cost, _ := g.reversed.Weight(effect, id); shortest.WeightTo(effect)+cost == shortest.WeightTo(id) {
			best = min(best, effect)
		}
	}
	return best
}
