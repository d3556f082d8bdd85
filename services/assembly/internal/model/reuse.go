package model

import (
	"crypto/sha256"
	"fmt"
	"iter"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/trace/tree"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

// ReuseGap is the idle time that separates two traces sharing an ID, as produced by a badly seeded
// generator or an ID derived from a key. Each side must also have its own root, with no parent or
// link across the gap.
//
// If the spans were also received this far apart, the later trace is stored under a derived ID.
// Otherwise a clock may be wrong, so the spans stay together and a fault is reported. The sampling
// decision on the original ID applies to both traces.
const ReuseGap = time.Hour

// MaxReuses bounds the traces distinguished per ID. Further reuse is assumed to be deliberate.
const MaxReuses = 8

// SuccessorID derives the ID of the next trace that reuses t. It preserves the last 7 bytes, the
// randomness of W3C Trace Context level 2, so downstream samplers make the same decision.
func SuccessorID(t id.Trace) id.Trace {
	sum := sha256.Sum256(t[:])
	copy(t[:9], sum[:])
	return t
}

// findReuse returns the first roots of two traces that share the ID, or false for a single trace.
func (tv *TraceView) findReuse(t id.Trace) (earlier, later int32, ok bool) {
	if len(tv.Tree.Roots) < 2 {
		return 0, 0, false
	}
	var end uint64
	gaps := 0 // each gap costs a pass over all spans
	for k, i := range tv.Tree.Order {
		if !tv.Tree.Timed(i) || gaps == MaxReuses {
			break // spans without timestamps sort last
		}

		s := &tv.Tree.Spans[i]
		if k > 0 && s.Start > end && s.Start-end > uint64(ReuseGap) {
			gaps++
			if earlier, later, ok = tv.unrelated(t, k); ok {
				return earlier, later, true
			}
		}

		end = max(end, s.End)
	}
	return 0, 0, false
}

// unrelated reports whether the first count spans and the rest are separate traces, and returns the
// first root of each. A generator that repeats trace IDs also repeats span IDs, so an ID may occur
// on both sides.
func (tv *TraceView) unrelated(t id.Trace, count int) (earlier, later int32, ok bool) {
	// Per side: true for a span that is present, false for one that is only referenced.
	sides := [2]map[id.Span]bool{make(map[id.Span]bool), make(map[id.Span]bool)}
	roots := [2]int32{tree.None, tree.None}
	for k, i := range tv.Tree.Order {
		side := BoolToInt(k >= count)
		sides[side][tv.Entries[i].ID] = true
		if tv.Entries[i].Parent.IsZero() && roots[side] == tree.None {
			roots[side] = i
		}
	}

	for k, i := range tv.Tree.Order {
		own, other := sides[BoolToInt(k >= count)], sides[BoolToInt(k < count)]
		for ref := range tv.references(t, i) {
			if own[ref] {
				continue
			}
			if _, across := other[ref]; across {
				return 0, 0, false
			}

			own[ref] = false
		}
	}
	return roots[0], roots[1], roots[0] != tree.None && roots[1] != tree.None
}

// references yields the parent of span i and its links within the trace.
func (tv *TraceView) references(t id.Trace, i int32) iter.Seq[id.Span] {
	return func(yield func(id.Span) bool) {
		if parent := tv.Entries[i].Parent; !parent.IsZero() && !yield(parent) {
			return
		}
		tv.linked(t, i)(yield)
	}
}

// ReuseFault returns a fault if the view contains two traces that share the ID.
func (tv *TraceView) ReuseFault(t id.Trace) (f control.Fault, ok bool) {
	earlier, later, ok := tv.findReuse(t)
	if !ok {
		return f, false
	}

	f = control.Fault{Cause: control.ReusedID, Trace: t, Spans: []id.Span{tv.Entries[earlier].ID, tv.Entries[later].ID}}
	f.Client, f.Service, f.Operation = tv.ServiceID(earlier), tv.ServiceID(later), tv.Operation(later)
	f.Detail = fmt.Sprintf("%s and %s share a trace ID but are unconnected and started %v apart",
		tv.Title(earlier), tv.Title(later), Duration(tv.Tree.Spans[later].Start-tv.Tree.Spans[earlier].Start).Round(time.Second))
	return f, true
}
