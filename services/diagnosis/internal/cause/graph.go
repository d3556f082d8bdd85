package cause

import (
	"cmp"
	"slices"
)

// Node is a service or an uninstrumented dependency.
type Node struct {
	Name string
	// Virtual reports that the node is uninstrumented and has only edge series.
	Virtual bool
	// Requests is the request count in the graph's time window.
	Requests float64
}

// Edge counts the calls between two nodes in the graph's time window.
type Edge struct {
	Client, Server string
	// Asynchronous reports that latency and errors do not propagate to the client.
	Asynchronous bool
	Calls        float64
}

// Graph is an immutable service graph.
type Graph struct {
	nodes   map[string]Node
	names   []string // sorted
	callers map[string][]Edge
	callees map[string][]Edge
}

// NewGraph returns a graph without self-edges. Nodes that appear only in edges are virtual.
func NewGraph(nodes []Node, edges []Edge) *Graph {
	g := &Graph{nodes: map[string]Node{}, callers: map[string][]Edge{}, callees: map[string][]Edge{}}
	for _, n := range nodes {
		g.nodes[n.Name] = n
	}
	edges = slices.SortedFunc(slices.Values(edges), func(a, b Edge) int {
		return cmp.Or(cmp.Compare(a.Client, b.Client), cmp.Compare(a.Server, b.Server))
	})
	for _, e := range edges {
		if e.Client == e.Server {
			continue
		}
		for _, name := range []string{e.Client, e.Server} {
			if _, known := g.nodes[name]; !known {
				g.nodes[name] = Node{Name: name, Virtual: true}
			}
		}
		g.callees[e.Client] = append(g.callees[e.Client], e)
		g.callers[e.Server] = append(g.callers[e.Server], e)
	}
	for name := range g.nodes {
		g.names = append(g.names, name)
	}
	slices.Sort(g.names)
	return g
}

// Near reports whether a and b are equal, adjacent or share a caller.
func (g *Graph) Near(a, b string) bool {
	if a == b || g.calls(a, b) || g.calls(b, a) {
		return true
	}
	return slices.ContainsFunc(g.callers[a], func(e Edge) bool { return g.calls(e.Client, b) })
}

// Around returns up to limit candidate nodes: the highest-scoring first, then nodes near a scored
// one.
func (g *Graph) Around(scores map[string]float64, limit int) map[string]bool {
	near := slices.DeleteFunc(slices.Clone(g.names), func(name string) bool {
		if scores[name] > 0 {
			return false
		}
		for scored := range scores {
			if g.Near(scored, name) {
				return false
			}
		}
		return true
	})
	slices.SortStableFunc(near, func(a, b string) int { return cmp.Compare(scores[b], scores[a]) })
	out := map[string]bool{}
	for _, name := range near[:min(len(near), limit)] {
		out[name] = true
	}
	return out
}

func (g *Graph) calls(client, server string) bool {
	return slices.ContainsFunc(g.callees[client], func(e Edge) bool { return e.Server == server })
}

// hopDecay is the attenuation per edge.
const hopDecay = 0.97

// upstream returns the attenuated fraction of each node's requests that wait for s. It iterates to
// the least fixed point of reach(u) = 1 − Π (1 − hopDecay · share(u→v) · reach(v)), which handles
// cycles.
func (g *Graph) upstream(s string) map[string]float64 {
	return g.propagate(s, func(u string) []source {
		var steps []source
		for _, e := range g.callees[u] {
			if !e.Asynchronous {
				steps = append(steps, source{e.Server, share(e.Calls, g.nodes[u].Requests)})
			}
		}
		return steps
	}, g.callers, func(e Edge) string { return e.Client })
}

// downstream returns the attenuated fraction of each node's requests that originate from s.
func (g *Graph) downstream(s string) map[string]float64 {
	return g.propagate(s, func(v string) []source {
		var steps []source
		for _, e := range g.callers[v] {
			steps = append(steps, source{e.Client, share(e.Calls, g.nodes[v].Requests)})
		}
		return steps
	}, g.callees, func(e Edge) string { return e.Server })
}

// source is a node that propagates an effect, with the fraction of requests affected.
type source struct {
	from  string
	share float64
}

const (
	// maxRounds limits the iteration; more distant effects are negligible.
	maxRounds = 32
	// tolerance is the convergence threshold.
	tolerance = 0.005
)

func (g *Graph) propagate(s string, sources func(string) []source, edges map[string][]Edge, neighbor func(Edge) string) map[string]float64 {
	reach := map[string]float64{s: 1}
	frontier := []string{s}
	for range maxRounds {
		var next []string
		for _, name := range frontier {
			for _, e := range edges[name] {
				u := neighbor(e)
				if u == s {
					continue
				}
				miss := 1.0
				for _, from := range sources(u) {
					miss *= 1 - hopDecay*from.share*reach[from.from]
				}
				if 1-miss > reach[u]+tolerance {
					reach[u] = 1 - miss
					next = append(next, u)
				}
			}
		}
		if len(next) == 0 {
			break
		}
		slices.Sort(next)
		frontier = slices.Compact(next)
	}
	return reach
}

// share returns part/total capped at 1, or 1 if total is unknown.
func share(part, total float64) float64 {
	if total <= 0 {
		return 1
	}
	return min(1, part/total)
}

// Callers returns the sorted callers of node.
func (g *Graph) Callers(node string) []string {
	var out []string
	for _, e := range g.callers[node] {
		out = append(out, e.Client)
	}
	return out
}

// Callees returns the sorted callees of node.
func (g *Graph) Callees(node string) []string {
	var out []string
	for _, e := range g.callees[node] {
		out = append(out, e.Server)
	}
	return out
}
