package tree

import (
	"fmt"
	"time"
)

// Explain describes a finding, using name to label spans.
func (t *Tree) Explain(f Finding, name func(span int32) string) string {
	label := name(f.Span)
	switch f.Kind {
	case Orphan:
		return fmt.Sprintf("%s: parent %s is missing", label, t.Spans[f.Span].Parent)
	case SeveralRoots:
		return fmt.Sprintf("%s: additional root; the first is %s", label, t.Spans[f.Other].ID)
	case Cycle:
		return fmt.Sprintf("%s: in a parent cycle of length %d, cut at %s", label, f.Size, t.Spans[f.Other].ID)
	case StartsBeforeParent:
		return fmt.Sprintf("%s: starts %v before its parent %s", label, f.By, t.Spans[f.Other].ID)
	case NoEnd:
		return label + ": has no end time"
	case NoStart:
		return label + ": has no start time"
	}
	return fmt.Sprintf("%s: ends %v before it starts", label, f.By)
}

// toDuration converts nanoseconds, saturating on overflow.
func toDuration(ns uint64) time.Duration { return time.Duration(min(ns, 1<<63-1)) }
