package tree

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/id"
)

// linearSearchMax is the size up to which a linear scan is faster than binary search.
const linearSearchMax = 16

// findParents sets Tree.Parent. Most traces are small and have distinct IDs, so they need no index.
func (b *Builder) findParents() {
	t := &b.tree
	if len(t.Spans) <= linearSearchMax && distinct(b.byID) {
		for i := range t.Spans {
			t.Parent = append(t.Parent, find(b.byID, number(t.Spans[i].Parent)))
		}
		return
	}
	b.indexIDs()

	for i := range t.Spans {
		t.Parent = append(t.Parent, b.parent(int32(i)))
	}
}

// distinct reports whether all keys are different and non-zero.
func distinct(s []keyed) bool {
	for i, k := range s {
		if k.key == 0 || find(s[:i], k.key) != None {
			return false
		}
	}
	return true
}

// find returns the first span with the key, or None.
func find(s []keyed, key uint64) int32 {
	for _, k := range s {
		if k.key == key {
			return k.span
		}
	}
	return None
}

// withID returns the spans that have the given ID.
func (b *Builder) withID(want id.Span) []keyed {
	key := number(want)
	from, _ := slices.BinarySearchFunc(b.byID, key, func(k keyed, key uint64) int { return cmp.Compare(k.key, key) })
	to := from
	for to < len(b.byID) && b.byID[to].key == key {
		to++
	}
	return b.byID[from:to]
}

// parent returns the parent of i: None if it is unset or missing, or i for a self-reference.
func (b *Builder) parent(i int32) int32 {
	s := &b.tree.Spans[i]
	if s.Kind.Receives() {
		if twin := b.caller(i); twin != None {
			return twin
		}
	}

	switch s.Parent {
	case id.Span{}:
		return None
	case s.ID:
		return i
	}

	best, rank := None, -1
	for _, k := range b.withID(s.Parent) {
		p, r := &b.tree.Spans[k.span], 0
		if p.Kind.Receives() {
			r = 1
		}
		if p.Service == s.Service {
			r += 2
			if p.Instance == s.Instance {
				r += 2
			}
		}
		if r > rank {
			best, rank = k.span, r
		}
	}
	return best
}

// caller returns the client or producer span that shares i's ID, or None.
func (b *Builder) caller(i int32) int32 {
	for _, k := range b.withID(b.tree.Spans[i].ID) {
		if b.tree.Spans[k.span].Kind.Sends() {
			return k.span
		}
	}
	return None
}
