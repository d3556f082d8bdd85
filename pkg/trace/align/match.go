package align

import (
	"slices"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// match pairs the nodes of two trees in breadth-first order.
func match(before, after *callTree) {
	join := func(a, b int32) { before.nodes[a].partner, after.nodes[b].partner = b, a }
	join(0, 0)

	for queue := []int32{0}; len(queue) > 0; queue = queue[1:] {
		a := queue[0]
		b := before.nodes[a].partner
		byName := make(map[nodeName]int32, len(after.nodes[b].children))

		for _, d := range after.nodes[b].children {
			byName[after.nodes[d].name] = d
		}

		for _, c := range before.nodes[a].children {
			if d, ok := byName[before.nodes[c].name]; ok && after.nodes[d].partner == tree.None && before.nodes[c].partner == tree.None {
				join(c, d)
				queue = append(queue, c)
			}
		}

		queue = append(queue, matchMoved(before, after, a, join)...)
	}
}

// matchMoved pairs the remaining descendants of a and its partner regardless of their parents, and
// returns the newly matched nodes of the first tree.
func matchMoved(before, after *callTree, a int32, join func(a, b int32)) (joined []int32) {
	b := before.nodes[a].partner
	var byName map[nodeName][]int32
	for c := range before.unmatched(a) {
		if byName == nil {
			byName = make(map[nodeName][]int32)
			for d := range after.unmatched(b) {
				byName[after.nodes[d].name] = append(byName[after.nodes[d].name], d)
			}
		}

		same := byName[before.nodes[c].name]
		for len(same) > 0 && before.nodes[c].partner == tree.None {
			if after.pathUnmatched(same[0], b) {
				join(c, same[0])
				joined = append(joined, c)
			}

			same = same[1:]
		}

		byName[before.nodes[c].name] = same
	}
	return joined
}

// unmatched yields the descendants of n breadth-first, skipping subtrees rooted at a matched node.
func (t *callTree) unmatched(n int32) func(yield func(int32) bool) {
	return func(yield func(int32) bool) {
		for queue := slices.Clone(t.nodes[n].children); len(queue) > 0; queue = queue[1:] {
			i := queue[0]
			if t.nodes[i].partner != tree.None {
				continue
			}
			if !yield(i) {
				return
			}
			if t.nodes[i].partner == tree.None {
				queue = append(queue, t.nodes[i].children...)
			}
		}
	}
}

// pathUnmatched reports whether i and all its ancestors below top are unmatched.
func (t *callTree) pathUnmatched(i, top int32) bool {
	for ; i != top; i = t.nodes[i].parent {
		if t.nodes[i].partner != tree.None {
			return false
		}
	}
	return true
}
