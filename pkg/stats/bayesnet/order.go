package bayesnet

import (
	"maps"
	"math"
	"slices"
)

// none is the absence of a variable.
const none Variable = -1

// cliques triangulates the moral graph, always eliminating the variable with the smallest table
// (the min-weight heuristic, Kjærulff 1990), except that last is eliminated last. It returns one
// clique per variable, in elimination order: the variable followed by its remaining neighbors.
func (n *Network) cliques(last Variable) ([][]Variable, error) {
	g := newMoralGraph(n)
	cliques := make([][]Variable, 0, len(n.states))
	for v := g.smallest(last); v != none; v = g.smallest(last) {
		if g.logSize[v] > math.Log2(MaxTableSize)+1e-6 {
			return nil, ErrTooComplex
		}

		cliques = append(cliques, append([]Variable{v}, g.eliminate(v)...))
	}
	if last != none {
		cliques = append(cliques, []Variable{last})
	}
	return cliques, nil
}

// moralGraph connects the variables that share a factor.
type moralGraph struct {
	neighbors []map[Variable]bool // nil once eliminated
	logStates []float64
	logSize   []float64 // of the table over a variable and its neighbors
}

func newMoralGraph(n *Network) *moralGraph {
	g := &moralGraph{}
	for _, states := range n.states {
		g.neighbors = append(g.neighbors, map[Variable]bool{})
		g.logStates = append(g.logStates, math.Log2(float64(states)))
	}

	g.logSize = slices.Clone(g.logStates)
	for _, f := range n.factors {
		g.connect(f.variables)
	}
	return g
}

func (g *moralGraph) connect(variables []Variable) {
	for _, a := range variables {
		for _, b := range variables {
			if a != b && !g.neighbors[a][b] {
				g.neighbors[a][b] = true
				g.logSize[a] += g.logStates[b]
			}
		}
	}
}

// eliminate removes v, connects its neighbors and returns them in order.
func (g *moralGraph) eliminate(v Variable) []Variable {
	neighbors := slices.Sorted(maps.Keys(g.neighbors[v]))
	g.neighbors[v] = nil
	for _, u := range neighbors {
		delete(g.neighbors[u], v)
		g.logSize[u] -= g.logStates[v]
	}
	g.connect(neighbors)
	return neighbors
}

// smallest returns the remaining variable with the smallest table, or none.
func (g *moralGraph) smallest(except Variable) Variable {
	best := none
	for v := range Variable(len(g.neighbors)) {
		if v != except && g.neighbors[v] != nil && (best == none || g.logSize[v] < g.logSize[best]) {
			best = v
		}
	}
	return best
}
