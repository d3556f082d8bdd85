package tree

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// drawSpans generates distinct spans from small ranges, so that shared IDs, missing parents, cycles
// and ties are common.
func drawSpans(t *rapid.T, limit int) []Span {
	var spans []Span
	for range rapid.IntRange(0, limit).Draw(t, "n") {
		s := span(rapid.Uint64Range(1, 12).Draw(t, "id"), rapid.Uint64Range(0, 14).Draw(t, "parent"),
			Kind(rapid.IntRange(0, 5).Draw(t, "kind")), rapid.Uint64Range(0, 5).Draw(t, "start"), rapid.Uint64Range(0, 9).Draw(t, "end"))
		s.Service = rapid.Int32Range(0, 2).Draw(t, "service")
		if rapid.IntRange(0, 4).Draw(t, "no start") == 0 {
			s.Start = 0
		}
		if rapid.IntRange(0, 4).Draw(t, "no end") == 0 {
			s.End = 0
		}
		if !slices.ContainsFunc(spans, func(o Span) bool { return o.ID == s.ID && o.Kind == s.Kind && o.Service == s.Service }) {
			spans = append(spans, s)
		}
	}
	return spans
}

// name returns a unique key for a span.
func name(s *Span) string { return fmt.Sprintf("%d/%d/%d", number(s.ID), s.Kind, s.Service) }

// shape describes a tree independently of input order.
type shape struct {
	Parent   map[string]string
	Place    map[string]Position
	Cycles   [][]string
	Roots    []string
	Findings []string
}

func shapeOf(t *Tree) shape {
	sh := shape{Parent: map[string]string{}, Place: map[string]Position{}, Findings: describeFindings(t)}
	names := func(indexes []int32) (list []string) {
		for _, i := range indexes {
			list = append(list, name(&t.Spans[i]))
		}
		return list
	}
	places := t.Positions()

	for i := range t.Spans {
		self := name(&t.Spans[i])
		sh.Place[self] = places[i]
		if parent := t.Parent[i]; parent != None {
			sh.Parent[self] = name(&t.Spans[parent])
		}
	}

	for _, c := range t.Cycles {
		sh.Cycles = append(sh.Cycles, names(c))
	}

	sh.Roots = names(t.Roots)
	return sh
}

// reference is a brute-force implementation of the rules in the package comment.
func reference(spans []Span) shape {
	sh := shape{Parent: map[string]string{}, Place: map[string]Position{}}
	parent := make([]int, len(spans))

	for i := range spans {
		parent[i] = referenceParent(spans, i)
	}

	order := func(i, j int) int {
		start := func(s Span) uint64 { return cmp.Or(s.Start, s.End, ^uint64(0)) }
		a, b := spans[i], spans[j]
		return cmp.Or(cmp.Compare(start(a), start(b)), cmp.Compare(number(a.ID), number(b.ID)),
			cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Service, b.Service))
	}
	all := make([]int, len(spans))
	for i := range all {
		all[i] = i
	}
	slices.SortFunc(all, order)

	cut := map[int]bool{}
	for _, i := range all { // visits the earliest member of each cycle first
		var above []int
		for at := parent[i]; at >= 0 && len(above) < len(spans); at = parent[at] {
			if above = append(above, at); at == i {
				break
			}
		}
		if len(above) == 0 || above[len(above)-1] != i {
			continue
		}
		slices.Reverse(above)
		var cycle []string
		for _, at := range above {
			cycle = append(cycle, name(&spans[at]))
		}

		sh.Cycles = append(sh.Cycles, cycle)
		cut[i], parent[i] = true, -1
	}

	for _, i := range all {
		self := name(&spans[i])
		switch {
		case cut[i]:
			sh.Place[self] = CycleRoot
		case parent[i] >= 0:
			sh.Place[self], sh.Parent[self] = Child, name(&spans[parent[i]])
		case spans[i].Parent.IsZero():
			sh.Place[self] = Root
			sh.Roots = append(sh.Roots, self)
		default:
			sh.Place[self] = Orphaned
		}
	}
	return sh
}

// referenceParent returns the index of span i's parent, or -1.
func referenceParent(spans []Span, i int) int {
	s := spans[i]
	best, bestScore := -1, -1
	for j, p := range spans {
		score := -1
		switch {
		case s.Kind.Receives() && p.ID == s.ID && p.Kind.Sends():
			score = 10
		case s.Parent.IsZero(), p.ID != s.Parent, p.ID == s.ID && j != i:
		case p.Service == s.Service && p.Kind.Receives():
			score = 4
		case p.Service == s.Service:
			score = 3
		case p.Kind.Receives():
			score = 2
		default:
			score = 1
		}
		if score < 0 {
			continue
		}

		first := best < 0 || cmp.Or(cmp.Compare(p.Kind, spans[best].Kind), cmp.Compare(p.Service, spans[best].Service)) < 0
		winsTie := score == bestScore && first
		if score > bestScore || winsTie {
			best, bestScore = j, score
		}
	}
	return best
}

func TestBuildMatchesReference(t *testing.T) {
	var b Builder // reused across cases
	rapid.Check(t, func(t *rapid.T) {
		spans := drawSpans(t, 30)
		got := shapeOf(b.Build(spans))
		got.Findings = nil
		require.Equal(t, reference(spans), got)
	})
}

func TestBuildIgnoresInputOrder(t *testing.T) {
	var b Builder
	rapid.Check(t, func(t *rapid.T) {
		spans := drawSpans(t, 30)
		want := shapeOf(b.Build(spans))
		require.Equal(t, want, shapeOf(b.Build(rapid.Permutation(spans).Draw(t, "order"))))
	})
}
