package tree

import (
	"cmp"
	"slices"
	"time"
)

// FindingKind is a type of structural problem.
type FindingKind uint8

// Finding kinds.
const (
	// Orphan marks a span whose parent is missing.
	Orphan FindingKind = iota + 1
	// SeveralRoots marks each root after the first.
	SeveralRoots
	// Cycle marks a member of a parent cycle. Other is the member at which it was cut.
	Cycle
	// StartsBeforeParent marks a span that starts before its parent, Other, by more than rounding.
	StartsBeforeParent
	// NegativeDuration marks a span that ends before it starts.
	NegativeDuration
	// NoEnd marks a span with a start time but no end time.
	NoEnd
	// NoStart marks a span without a start time.
	NoStart
)

// Finding is a structural problem in a trace.
type Finding struct {
	Kind FindingKind
	// Span is the affected span.
	Span int32
	// Other is a related span, depending on Kind.
	Other int32
	// Size is the length of a cycle.
	Size int
	// By is the size of the discrepancy for StartsBeforeParent and NegativeDuration.
	By time.Duration
}

// checkParents adds the findings about parent references and sorts all findings.
func (b *Builder) checkParents() {
	t := &b.tree
	for i := range t.Spans {
		s, at := &t.Spans[i], int32(i)
		switch p := t.Parent[i]; {
		case p != None && t.startsBefore(at, p):
			t.Findings = append(t.Findings, Finding{
				Kind: StartsBeforeParent, Span: at, Other: p, By: toDuration(t.Spans[p].Start - s.Start),
			})
		case p == None && !s.Parent.IsZero() && b.color[i] != severed:
			t.Findings = append(t.Findings, Finding{Kind: Orphan, Span: at, Other: None})
		}
	}

	for _, r := range t.Roots[min(1, len(t.Roots)):] {
		t.Findings = append(t.Findings, Finding{Kind: SeveralRoots, Span: r, Other: t.Roots[0]})
	}

	slices.SortStableFunc(t.Findings, b.compareFindings)
}

// startsBefore reports whether span i starts before span p by more than its rounding error.
func (t *Tree) startsBefore(i, p int32) bool {
	if !t.Timed(i) || !t.Timed(p) {
		return false
	}

	start, parentStart := t.Spans[i].Start, t.Spans[p].Start
	return start < parentStart && parentStart-start > t.RoundingError(i)
}

// compareFindings orders findings by span, then by kind.
func (b *Builder) compareFindings(x, y Finding) int {
	if c := b.compare(x.Span, y.Span); c != 0 {
		return c
	}
	return cmp.Compare(x.Kind, y.Kind)
}

// checkTimes returns the problem with a span's timestamps, or 0.
func checkTimes(s *Span) FindingKind {
	switch {
	case s.Start == 0:
		return NoStart
	case s.End == 0:
		return NoEnd
	case s.End < s.Start:
		return NegativeDuration
	}
	return 0
}
