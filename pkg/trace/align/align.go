// Package align computes a structural and timing diff of two traces.
//
// Spans with the same service, name, kind and ancestors are grouped into a node. Nodes are matched
// by name from the top down:
//
//	before          after           merged
//	GET             GET             GET
//	├ cart ×1       ├ cart ×3       ├ cart ×1 → ×3
//	└ pay           └ proxy         ├ pay → pay        moved
//	                  └ pay         └ proxy            added
//
// Descendants are still matched when an intermediate node is added, removed or renamed.
//
// For each trace, the critical path times of all nodes plus the gaps equal its duration, so the
// per-node differences account for the entire difference in duration.
package align

import (
	"github.com/triflow/triflow/pkg/trace/critical"
	"github.com/triflow/triflow/pkg/trace/flame"
	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// maxDepth limits node depth. Deeper spans are attributed to their ancestor at the limit.
const maxDepth = 128

// Trace is an input to Compare.
type Trace struct {
	Tree *tree.Tree
	// Links holds the span links and message dependencies within the trace.
	Links []order.Link
	// Frame returns a span's service and operation.
	Frame func(span int32) flame.Frame
}

// Comparison is a merged view of two traces. Two-element arrays are indexed by trace.
type Comparison struct {
	// Nodes is in pre-order.
	Nodes []Node
	// Gaps is the critical path time not attributed to any span, in nanoseconds.
	Gaps [2]uint64
}

// Node is a group of spans with the same name and ancestors.
type Node struct {
	flame.Frame
	Kind tree.Kind
	// Depth is 0 at the top.
	Depth int
	// Spans is the span count.
	Spans [2]int
	// Path is the time on the critical path in nanoseconds.
	Path [2]uint64
	// Moved reports that the parents differ. The node appears at its position in the first trace.
	Moved bool
	// Pair holds the corresponding spans whose durations differ most, or tree.None.
	Pair [2]int32
}

// Compare aligns two traces.
func Compare(a, b Trace) Comparison {
	before, after := buildCallTree(a), buildCallTree(b)
	match(before, after)
	var c Comparison
	merged := merge(before, after)
	for side, s := range []*callTree{before, after} {
		spent := make([]uint64, len(s.trace.Tree.Spans))
		for _, seg := range critical.Find(s.trace.Tree, s.trace.Links).Segments {
			if seg.Span == tree.None {
				c.Gaps[side] += seg.End - seg.Start
				continue
			}

			spent[seg.Span] += seg.End - seg.Start
		}

		for i := range s.nodes {
			for _, span := range s.nodes[i].spans {
				merged.nodes[s.nodes[i].merged].Path[side] += spent[span]
			}
		}
	}

	c.Nodes = merged.list()
	return c
}

// nodeName is the key by which sibling spans are grouped.
type nodeName struct {
	flame.Frame
	kind tree.Kind
}

// callTree holds the nodes of one trace. Node 0 is a synthetic root.
type callTree struct {
	trace Trace
	nodes []node
}

type node struct {
	name     nodeName
	parent   int32
	depth    int
	children []int32
	// spans is ordered by parent and then start time.
	spans []int32
	// partner is the matching node in the other trace, or tree.None.
	partner int32
	merged  int32
}

// buildCallTree groups spans into nodes.
func buildCallTree(t Trace) *callTree {
	s := &callTree{trace: t, nodes: []node{{parent: tree.None, partner: tree.None}}}
	type nodeKey struct {
		parent int32
		name   nodeName
	}
	known := make(map[nodeKey]int32)
	at := make([]int32, len(t.Tree.Spans))
	for i := range t.Tree.PreOrder(t.Tree.Tops...) {
		parent := int32(0)
		if p := t.Tree.Parent[i]; p != tree.None {
			parent = at[p]
		}
		if s.nodes[parent].depth == maxDepth {
			at[i] = parent
			s.nodes[parent].spans = append(s.nodes[parent].spans, i)
			continue
		}

		name := nodeName{t.Frame(i), t.Tree.Spans[i].Kind}
		n, ok := known[nodeKey{parent, name}]
		if !ok {
			n = int32(len(s.nodes))
			known[nodeKey{parent, name}] = n
			s.nodes = append(s.nodes, node{name: name, parent: parent, depth: s.nodes[parent].depth + 1, partner: tree.None})
			s.nodes[parent].children = append(s.nodes[parent].children, n)
		}

		at[i] = n
		s.nodes[n].spans = append(s.nodes[n].spans, i)
	}
	return s
}
