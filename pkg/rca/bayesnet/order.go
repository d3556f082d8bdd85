package bayesnet

import (
	"container/heap"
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
	var queue candidates
	push := func(v Variable) {
		if v != last {
			heap.Push(&queue, candidate{v, g.logSize[v]})
		}
	}
	for v := range n.states {
		push(Variable(v))
	}
	cliques := make([][]Variable, 0, len(n.states))
	for len(queue) > 0 {
		c := heap.Pop(&queue).(candidate)
		if g.neighbors[c.variable] == nil || c.logSize != g.logSize[c.variable] {
			continue // superseded by a later entry
		}
		if c.logSize > math.Log2(MaxTableSize)+1e-6 {
			return nil, ErrTooComplex
		}
		neighbors := g.eliminate(c.variable)
		for _, v := range neighbors {
			push(v)
		}
		cliques = append(cliques, append([]Variable{c.variable}, neighbors...))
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

type candidate struct {
	variable Variable
	logSize  float64
}

// candidates implements heap.Interface.
type candidates []candidate

func (c candidates) Len() int           { return len(c) }
func (c candidates) Less(i, j int) bool { return c[i].logSize < c[j].logSize }
func (c candidates) Swap(i, j int)      { c[i], c[j] = c[j], c[i] }
func (c *candidates) Push(x any)        { *c = append(*c, x.(candidate)) }

func (c *candidates) Pop() any {
	last := (*c)[len(*c)-1]
	*c = (*c)[:len(*c)-1]
	return last
}
