package traceql

import (
	"slices"

	"github.com/triflow/triflow/gateway/internal/lookup"
)

// relatives marks the spans of a trace that are related to any of the selected spans.
type relatives func(trace []lookup.Span, selected []int) []bool

// relation is a structural operator. forward maps left operands to right ones, and inverse does the
// opposite.
type relation struct {
	op               string
	forward, inverse relatives
}

var relations = []relation{
	{">>", descendants, ancestors}, {"<<", ancestors, descendants}, {">", children, parents}, {"<", parents, children}, {"~", siblings, siblings},
}

// modifier is the prefix of a structural operator.
type modifier string

const (
	plain     modifier = ""  // right spans related to a left span
	negated   modifier = "!" // right spans not related to any left span
	bothSides modifier = "&" // related spans from both sides
)

// relation parses an optional structural operator.
func (p *parser) relation() (*relation, modifier) {
	for i := range relations {
		for _, f := range []modifier{plain, negated, bothSides} {
			if p.Accept(string(f) + relations[i].op) {
				return &relations[i], f
			}
		}
	}
	return nil, plain
}

func (r *relation) join(f modifier) join {
	return func(trace []lookup.Span, left, right []int) []int {
		related := r.forward(trace, left)
		wantRelated := f != negated
		var found []int
		for _, i := range right {
			if related[i] == wantRelated {
				found = append(found, i)
			}
		}
		if f != bothSides {
			return found
		}

		related = r.inverse(trace, right)
		var foundLeft []int
		for _, i := range left {
			if related[i] {
				foundLeft = append(foundLeft, i)
			}
		}
		return merge(trace, found, foundLeft)
	}
}

// parentOf returns the index of a span's parent, or -1. Assembly has already broken any cycles.
func parentOf(trace []lookup.Span, i int) int {
	if parent := trace[i].Note.Parent; parent != nil {
		return int(*parent)
	}
	return -1
}

func parents(trace []lookup.Span, selected []int) []bool {
	related := make([]bool, len(trace))
	for _, i := range selected {
		if at := parentOf(trace, i); at >= 0 {
			related[at] = true
		}
	}
	return related
}

func ancestors(trace []lookup.Span, selected []int) []bool {
	related := make([]bool, len(trace))
	for _, i := range selected {
		for at := parentOf(trace, i); at >= 0 && !related[at]; at = parentOf(trace, at) {
			related[at] = true
		}
	}
	return related
}

func children(trace []lookup.Span, selected []int) []bool {
	related, given := make([]bool, len(trace)), marked(trace, selected)
	for i := range trace {
		at := parentOf(trace, i)
		related[i] = at >= 0 && given[at]
	}
	return related
}

// descendants runs in linear time by walking up only as far as the first visited ancestor.
func descendants(trace []lookup.Span, selected []int) []bool {
	related, given, known := make([]bool, len(trace)), marked(trace, selected), make([]bool, len(trace))
	var path []int
	for i := range trace {
		at := i
		for path = path[:0]; at >= 0 && !known[at]; at = parentOf(trace, at) {
			path, known[at] = append(path, at), true
		}

		below := at >= 0 && (related[at] || given[at])
		for _, at := range slices.Backward(path) {
			related[at] = below
			below = below || given[at]
		}
	}
	return related
}

// siblings marks spans that share a parent with another selected span. Roots have no siblings.
func siblings(trace []lookup.Span, selected []int) []bool {
	selectedChildren := make([]int, len(trace))
	for _, i := range selected {
		if at := parentOf(trace, i); at >= 0 {
			selectedChildren[at]++
		}
	}

	isSelected := marked(trace, selected)
	related := make([]bool, len(trace))
	for i := range trace {
		at := parentOf(trace, i)
		if at < 0 {
			continue
		}

		selectedSiblings := selectedChildren[at]
		if isSelected[i] {
			selectedSiblings--
		}

		related[i] = selectedSiblings > 0
	}
	return related
}

func marked(trace []lookup.Span, selected []int) []bool {
	related := make([]bool, len(trace))
	for _, i := range selected {
		related[i] = true
	}
	return related
}
