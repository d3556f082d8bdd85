package align

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// merged is the union of two call trees.
type merged struct {
	nodes    []Node
	children [][]int32
}

// merge combines matched nodes and attaches the others to their merged parents.
func merge(before, after *callTree) *merged {
	m := new(merged)
	for i := range before.nodes {
		n := &before.nodes[i]
		n.merged = m.add(before, n)
		m.nodes[n.merged].Spans[0] = len(n.spans)
	}

	for i := range after.nodes {
		n := &after.nodes[i]
		if n.partner == tree.None {
			n.merged = m.add(after, n)
			m.nodes[n.merged].Spans[1] = len(n.spans)
			continue
		}

		partner := &before.nodes[n.partner]
		n.merged = partner.merged
		both := &m.nodes[n.merged]
		both.Spans[1] = len(n.spans)
		both.Moved = i > 0 && after.nodes[n.parent].partner != partner.parent
		both.Pair = mostDifferentPair(before, after, partner.spans, n.spans)
	}
	return m
}

// add appends a node, whose parent must already have been added.
func (m *merged) add(s *callTree, n *node) int32 {
	at := int32(len(m.nodes))
	created := Node{Pair: [2]int32{tree.None, tree.None}}
	if n.parent != tree.None {
		parent := s.nodes[n.parent].merged
		m.children[parent] = append(m.children[parent], at)
		created.Frame, created.Kind = n.name.Frame, n.name.kind
		created.Depth = m.nodes[parent].Depth + 1
	}

	m.nodes = append(m.nodes, created)
	m.children = append(m.children, nil)
	return at
}

// list returns the nodes in pre-order, without the synthetic root.
func (m *merged) list() []Node {
	list := make([]Node, 0, len(m.nodes)-1)
	for stack := []int32{0}; len(stack) > 0; {
		i := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if i > 0 {
			n := m.nodes[i]
			n.Depth--
			list = append(list, n)
		}

		stack = append(stack, m.children[i]...)
		slices.Reverse(stack[len(stack)-len(m.children[i]):])
	}
	return list
}

// mostDifferentPair pairs spans by call order and returns the two whose durations differ most.
func mostDifferentPair(before, after *callTree, a, b []int32) [2]int32 {
	pair, largest := [2]int32{tree.None, tree.None}, uint64(0)
	for i := range min(len(a), len(b)) {
		x, y := before.trace.Tree.Duration(a[i]), after.trace.Tree.Duration(b[i])
		if diff := max(x, y) - min(x, y); pair[0] == tree.None || diff > largest {
			pair, largest = [2]int32{a[i], b[i]}, diff
		}
	}
	return pair
}

// TopDifferences returns at most limit nodes: those that differ most in critical path time and then
// in span count, together with their ancestors.
func (c Comparison) TopDifferences(limit int) []Node {
	if len(c.Nodes) <= limit {
		return c.Nodes
	}

	order := make([]int, len(c.Nodes))
	caller := make([]int, len(c.Nodes))
	above := []int{}
	for i, n := range c.Nodes {
		order[i], caller[i] = i, -1
		above = append(above[:n.Depth], i)
		if n.Depth > 0 {
			caller[i] = above[n.Depth-1]
		}
	}

	slices.SortStableFunc(order, c.compareDifferences)

	listed := make([]bool, len(c.Nodes))
	for _, i := range order {
		var added []int
		for ; i >= 0 && !listed[i]; i = caller[i] {
			added = append(added, i)
		}

		limit -= len(added)
		if limit < 0 {
			break
		}

		for _, i := range added {
			listed[i] = true
		}
	}

	var list []Node
	for i, node := range c.Nodes {
		if listed[i] {
			list = append(list, node)
		}
	}

	return list
}

// compareDifferences orders nodes by descending difference in critical path time, then in span count.
func (c Comparison) compareDifferences(a, b int) int {
	x, y := &c.Nodes[a], &c.Nodes[b]
	if order := cmp.Compare(absDiff(y.Path), absDiff(x.Path)); order != 0 {
		return order
	}
	return cmp.Compare(absDiff(y.Spans), absDiff(x.Spans))
}

func absDiff[N int | uint64](pair [2]N) N { return max(pair[0], pair[1]) - min(pair[0], pair[1]) }
