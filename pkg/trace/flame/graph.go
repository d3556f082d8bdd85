// Package flame builds flame graphs from traces.
//
// Each instant is divided equally among the active spans, which are those running without a running
// child:
//
//	root ├──────────────────┤   2 + 1     (before and after the calls)
//	a      ├────────┤           4 + 4/2   (alone, then with b)
//	b            ├──────┤       4/2 + 3
//
// Attributed times therefore sum to the time covered by any span, regardless of concurrency. Traces
// are aggregated by stack of services and operations, weighted by adjusted count.
package flame

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// MaxDepth limits stack depth. Deeper spans are attributed to their ancestor at the limit.
const MaxDepth = 256

// Frame identifies an operation of a service.
type Frame struct{ Service, Operation string }

// String returns the service and operation separated by a space.
func (f Frame) String() string { return f.Service + " " + f.Operation }

// Graph aggregates traces. The zero value is empty. It is not safe for concurrent use.
type Graph struct {
	nodes  []node
	index  map[nodeKey]int32
	weight float64
}

type node struct {
	Node
	parent int32
}

// nodeKey identifies a node. parent is tree.None at the top level.
type nodeKey struct {
	parent int32
	frame  Frame
}

// Add adds a trace with adjusted count weight, using frame to name its spans.
func (g *Graph) Add(t *tree.Tree, weight float64, frame func(span int32) Frame) {
	attributed := AttributeTime(t)
	at := make([]int32, len(t.Spans))
	for i := range t.PreOrder(t.Tops...) {
		parent := tree.None
		if p := t.Parent[i]; p != tree.None {
			parent = at[p]
		}

		at[i] = g.child(parent, frame(i))
		g.nodes[at[i]].Self += attributed[i] * weight
		if t.Callee(i) != tree.None {
			g.nodes[at[i]].Transit += attributed[i] * weight
		}

		g.nodes[at[i]].Spans += weight
	}

	g.weight += weight
}

// child returns the node for f under parent, creating it if necessary.
func (g *Graph) child(parent int32, f Frame) int32 {
	depth := 0
	if parent != tree.None {
		depth = g.nodes[parent].Depth + 1
		if depth == MaxDepth {
			return parent
		}
	}
	if g.index == nil {
		g.index = make(map[nodeKey]int32)
	}

	key := nodeKey{parent, f}
	at, known := g.index[key]
	if !known {
		at = int32(len(g.nodes))
		g.index[key] = at
		g.nodes = append(g.nodes, node{Node{Frame: f, Depth: depth}, parent})
	}
	return at
}

// Profile is a flame graph ready for rendering.
type Profile struct {
	// Nodes is in pre-order, with siblings sorted by name.
	Nodes []Node
	// Compared reports that the nodes have baseline values.
	Compared bool
}

// Node is a stack. Times are in nanoseconds.
type Node struct {
	Frame
	// Depth is 0 at the top.
	Depth int
	// Self is the time attributed to the frame. Total includes its descendants.
	Self, Total float64
	// BaselineSelf and BaselineTotal are the baseline's times, scaled to the same trace count.
	BaselineSelf, BaselineTotal float64
	// Transit and BaselineTransit are the parts of Self and BaselineSelf that client spans spent outside
	// their server spans, which is network and queueing time.
	Transit, BaselineTransit float64
	// Spans is the weighted span count.
	Spans float64
}

// Profile returns the aggregated flame graph.
func (g *Graph) Profile() Profile { return Profile{Nodes: g.list()} }

// Diff returns a differential flame graph of g against baseline.
func (g *Graph) Diff(baseline *Graph) Profile {
	both := new(Graph)
	at := make([]int32, max(len(g.nodes), len(baseline.nodes)))
	for i, n := range g.nodes {
		at[i] = both.copy(n, at)
		both.nodes[at[i]].Self = n.Self
		both.nodes[at[i]].Transit = n.Transit
		both.nodes[at[i]].Spans = n.Spans
	}

	for i, n := range baseline.nodes {
		at[i] = both.copy(n, at)
		both.nodes[at[i]].BaselineSelf = n.Self * g.weight / baseline.weight
		both.nodes[at[i]].BaselineTransit = n.Transit * g.weight / baseline.weight
	}
	return Profile{Nodes: both.list(), Compared: true}
}

// copy returns the node of g that corresponds to n. at maps the indexes of n's graph to those of g.
func (g *Graph) copy(n node, at []int32) int32 {
	parent := tree.None
	if n.parent != tree.None {
		parent = at[n.parent]
	}
	return g.child(parent, n.Frame)
}

// list computes the totals and returns the nodes in pre-order.
func (g *Graph) list() []Node {
	nodes := slices.Clone(g.nodes)
	children := make([][]int32, len(nodes)+1) // the last entry holds the top level
	for i, n := range slices.Backward(nodes) {
		nodes[i].Total, nodes[i].BaselineTotal = n.Total+n.Self, n.BaselineTotal+n.BaselineSelf
		parent := len(nodes)
		if n.parent != tree.None {
			parent = int(n.parent)
			nodes[parent].Total += nodes[i].Total
			nodes[parent].BaselineTotal += nodes[i].BaselineTotal
		}

		children[parent] = append(children[parent], int32(i))
	}

	list := make([]Node, 0, len(nodes))
	for stack := g.sort(children[len(nodes)]); len(stack) > 0; {
		i := stack[len(stack)-1]
		list = append(list, nodes[i].Node)
		stack = append(stack[:len(stack)-1], g.sort(children[i])...)
	}
	return list
}

// sort orders siblings by descending name, so that a stack pops them in ascending order.
func (g *Graph) sort(siblings []int32) []int32 {
	slices.SortFunc(siblings, g.compareNames)
	return siblings
}

// compareNames orders nodes by descending service, then by descending operation.
func (g *Graph) compareNames(x, y int32) int {
	a, b := &g.nodes[x], &g.nodes[y]
	if c := cmp.Compare(b.Service, a.Service); c != 0 {
		return c
	}
	return cmp.Compare(b.Operation, a.Operation)
}
