package tree

import (
	"bytes"
	"slices"

	"github.com/triflow/triflow/pkg/id"
)

// Position describes how a span is attached to the forest.
type Position uint8

// All positions except Child are top-level.
const (
	// Child is attached to its parent.
	Child Position = iota + 1
	// Root has no parent ID.
	Root
	// Orphaned refers to a missing parent.
	Orphaned
	// CycleRoot was detached from its parent to break a cycle.
	CycleRoot
)

// Positions returns the position of every span.
func (t *Tree) Positions() []Position {
	places := make([]Position, len(t.Spans))
	for i := range t.Spans {
		switch {
		case t.Parent[i] != None:
			places[i] = Child
		case t.Spans[i].Parent.IsZero():
			places[i] = Root
		default:
			places[i] = Orphaned
		}
	}

	for _, c := range t.Cycles {
		places[c[0]] = CycleRoot
	}
	return places
}

// MissingParents returns the sorted, distinct IDs of missing parents.
func (t *Tree) MissingParents() []id.Span {
	var ids []id.Span
	for _, f := range t.Findings {
		if f.Kind == Orphan {
			ids = append(ids, t.Spans[f.Span].Parent)
		}
	}
	slices.SortFunc(ids, func(a, b id.Span) int { return bytes.Compare(a[:], b[:]) })
	return slices.Compact(ids)
}
