package critical

import (
	"fmt"
	"strings"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// Warning is a set of reasons why a segment may be misattributed. The first three concern a
// detached tree that either overlaps the segment or forced the walk to guess where to continue.
type Warning uint8

// Warning flags.
const (
	// Orphaned means that a parent span is missing.
	Orphaned Warning = 1 << iota
	// Unlinked means that an additional root has no link to the rest of the trace.
	Unlinked
	// Circular means that parent references form a cycle.
	Circular
	// Skewed means that the span or a relative is affected by clock skew.
	Skewed
	// Unmeasured means that a possibly awaited span has no valid duration.
	Unmeasured
	// Unawaited means that a consumer ran during its producer, which may not have waited for it.
	Unawaited
	// Overlapping means that the timestamps do not show whether an overlapping span was awaited.
	Overlapping
)

var reasons = [...]string{
	"missing parent span", "unlinked root spans", "parent cycle", "clock skew",
	"invalid span duration", "message may be asynchronous", "overlapping span may or may not be awaited",
}

// String returns the reasons separated by semicolons.
func (w Warning) String() string {
	var all []string
	for k, reason := range reasons {
		if w>>k&1 == 1 {
			all = append(all, reason)
		}
	}
	return strings.Join(all, "; ")
}

// origin returns the reason why a top-level span is detached.
func (ti *timeline) origin(top int32) Warning {
	switch {
	case !ti.tree.Timed(top):
		return Unmeasured
	case ti.positions[top] == tree.Orphaned:
		return Orphaned
	case ti.positions[top] == tree.CycleRoot:
		return Circular
	}
	return Unlinked
}

// isFirst reports whether top is the earliest root.
func (ti *timeline) isFirst(top int32) bool { return len(ti.tree.Roots) > 0 && ti.tree.Roots[0] == top }

// warnDetached marks the segments that overlap a detached tree.
func (w *walk) warnDetached() {
	detached := make(map[Warning][]int32)
	for _, i := range w.tops {
		warnings := w.origin(i)
		isConnected := w.linked[i] || w.isFirst(i)
		if warnings != Unlinked || !isConnected {
			detached[warnings] = append(detached[warnings], i)
		}
	}

	for warnings, tops := range detached {
		w.warnOverlapping(tops, warnings)
	}
}

// warnOverlapping marks the segments that overlap one of the given trees other than their own. tops
// must be sorted by start.
func (w *walk) warnOverlapping(tops []int32, warnings Warning) {
	latest, second := tree.None, tree.None // the two last-ending trees started so far
	end := func(top int32) uint64 {
		if top == tree.None {
			return 0
		}
		return w.end(w.last[top])
	}
	for k := range w.segments {
		s := &w.segments[k]
		for ; len(tops) > 0 && w.treeStart[tops[0]] < s.End; tops = tops[1:] {
			if i := tops[0]; end(i) > end(latest) {
				latest, second = i, latest
			} else if end(i) > end(second) {
				second = i
			}
		}

		other := latest
		if s.Span != tree.None && w.top[s.Span] == latest {
			other = second
		}
		if end(other) > s.Start {
			s.Warning |= warnings
		}
	}
}

// Warnings describes the problems in t that make the path uncertain, if any.
func (p Path) Warnings(t *tree.Tree) []string {
	var warnings []string
	if len(p.Segments) == 0 {
		warnings = append(warnings, "the trace has zero duration")
	}
	if len(t.Roots) == 0 {
		warnings = append(warnings, "the root span is missing")
	}

	count := make(map[tree.FindingKind]int)
	for _, f := range t.Findings {
		count[f.Kind]++
	}

	addCount := func(n int, one, many string) {
		switch {
		case n == 1:
			warnings = append(warnings, one)
		case n > 1:
			warnings = append(warnings, fmt.Sprintf(many, n))
		}
	}
	var union Warning

	for _, s := range p.Segments {
		union |= s.Warning
	}
	addCount(count[tree.Orphan], "1 span has a missing parent", "%d spans have missing parents")
	if union&Unlinked != 0 {
		warnings = append(warnings, fmt.Sprintf("%d root spans are not linked", len(t.Roots)))
	}
	addCount(count[tree.Cycle], "1 span is its own parent", "%d spans form parent cycles")
	addCount(count[tree.StartsBeforeParent], "1 span starts before its parent (clock skew)", "%d spans start before their parents (clock skew)")
	addCount(count[tree.NegativeDuration]+count[tree.NoEnd]+count[tree.NoStart], "1 span has an invalid duration", "%d spans have an invalid duration")
	addCount(p.Clipped-count[tree.StartsBeforeParent], "1 span on the path is clipped to its parent", "%d spans on the path are clipped to their parents")
	if union&Skewed != 0 && p.Clipped == 0 && count[tree.StartsBeforeParent] == 0 {
		warnings = append(warnings, "the clock skew is unknown")
	}
	if union&Unawaited != 0 {
		warnings = append(warnings, "a message on the path may be asynchronous")
	}
	if union&Overlapping != 0 {
		warnings = append(warnings, "an overlapping span may or may not have been awaited")
	}
	return warnings
}
