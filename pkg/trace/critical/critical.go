// Package critical computes the critical path of a trace: the intervals of self time that determine
// when it ends.
//
// The algorithm walks backwards in time as in CRISP (Zhang et al., "CRISP: Critical Path Analysis
// of Large-Scale Microservice Architectures", USENIX ATC 2022, §3), extended to traces that are not
// well nested:
//   - It starts in the span that ends last.
//   - In a span at time t, it descends into the child that ended last at or before t, attributing
//     the time since then to the span. Children still running at t are concurrent and are skipped.
//   - At the start of a span, it continues in the parent, linked span or message producer that was
//     active most recently. Time since that span ended, such as queueing, is a gap. Links to spans
//     that started later are ignored.
//   - At the start of a top-level span without such a link, it guesses: of the trees that started
//     earlier, it continues in the one that ends last.
//
// Real timestamps are imprecise. A child that ends slightly after its parent (tree.EndsWithin) or
// after the start of the next child still counts as awaited, and the walk looks through middleware
// spans that end before their descendants. After a client timeout, it descends into the spans that
// the server was running at that time.
//
// A call that outlives its parent does not displace a concurrent sibling that ended with the parent.
// It receives at most the time after the parent's end.
//
// Any other child that outlives its parent is on the path only if it leads to the end of the
// trace. To tolerate clock skew, spans are clipped to their parent's start, and server spans to
// their client's end. Segments that rest on incomplete data carry a Warning.
//
// For any input, the segments cover the trace without overlap and each span is left at most once.
// The cost is O(n log n) in the number of spans and links.
package critical

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// Segment is an interval of one span's self time, in Unix nanoseconds.
type Segment struct {
	// Span is an index into the tree's spans, or tree.None for a gap.
	Span       int32
	Start, End uint64
	// Warning is non-zero if the attribution is uncertain.
	Warning Warning
}

// Path is the critical path of a trace.
type Path struct {
	// Segments are contiguous and in time order.
	Segments []Segment
	// Clipped counts the spans on the path that were clipped to their parent.
	Clipped int
}

// Find returns the critical path of t, which is empty if t has no duration. guessed lists spans
// whose clock correction is a guess; they and their descendants are marked Skewed.
func Find(t *tree.Tree, links []order.Link, guessed ...int32) Path {
	if t.Start == t.End {
		return Path{}
	}

	w := newWalk(t, links, guessed)
	w.run()
	slices.Reverse(w.segments)
	w.warnDetached()
	w.warnOmitted()
	return Path{Segments: w.segments, Clipped: w.clipped}
}

// walk is the state of the backward traversal.
type walk struct {
	timeline
	segments []Segment // latest first
	clipped  int

	candidates []candidates // per span; built lazily
	visited    []bool
	// guess accumulates warnings that apply to all earlier segments.
	guess Warning
	// message is the enclosing consumer span that its producer may not have awaited, or tree.None.
	message int32
}

func newWalk(t *tree.Tree, links []order.Link, guessed []int32) *walk {
	n := len(t.Spans)
	return &walk{timeline: newTimeline(t, links, guessed), candidates: make([]candidates, n), visited: make([]bool, n), message: tree.None}
}

func (w *walk) run() {
	at, now := w.skipUnawaited(w.enter(w.addOverrun(), tree.None))
	// next is the span that the walk has just left, or at if it has just descended.
	for next, descended := at, false; at != tree.None; {
		w.visited[at] = true
		c := tree.None
		if descended {
			c = w.runningAt(at, now)
		}
		if c == tree.None {
			c = w.waitedFor(at, next, now)
		}

		descended = c != tree.None
		if descended {
			now = w.addSelfTime(at, w.until[c], now)
			if w.message == tree.None && w.consumesFrom(c, at) {
				w.message = c
			}

			at, next = c, c
			continue
		}

		now, next = w.addSelfTime(at, min(w.from[at], now), now), at
		at, now = w.leave(at, now)
	}

	lead := Segment{Span: tree.None, Start: w.tree.Start, End: now} // covers spans that start before their parent
	if now-w.tree.Start > w.tree.RoundingError(w.tree.Order[0]) {
		lead.Warning = Skewed
	}
	w.add(lead)
}

// addOverrun covers the time by which an awaited span outlasts the rest of the trace, and returns
// the time at which the walk starts.
func (w *walk) addOverrun() uint64 {
	t := w.tree
	end := w.end(w.last[w.best[len(w.best)-1]])
	last := lastToEnd(t)
	return w.addSelfTime(last, max(end, t.Spans[last].Start), t.End)
}

// lastToEnd returns the first span of t.Order that ends with the trace, or tree.None.
func lastToEnd(t *tree.Tree) int32 {
	for _, i := range t.Order {
		if t.Spans[i].End == t.End {
			return i
		}
	}
	return tree.None
}

// leave moves from the start of i to its cause or, failing that, to another tree.
func (w *walk) leave(i int32, now uint64) (int32, uint64) {
	if w.clippedStart(i) > 0 {
		w.clipped++
	}
	if w.message == i {
		w.message = tree.None
	}

	c := w.cause(i, now)
	if c == tree.None {
		return w.enter(now, w.top[i])
	}
	if w.tree.Parent[i] == tree.None {
		w.guess |= w.origin(i) &^ Unlinked // a link explains a root but not a missing parent
	}
	return w.resumeAt(c, now)
}

// enter moves into the last-ending tree that started before now. left is the top of the tree just
// left, or tree.None at the end of the trace.
func (w *walk) enter(now uint64, left int32) (int32, uint64) {
	k, _ := slices.BinarySearchFunc(w.tops, now, func(i int32, t uint64) int { return cmp.Compare(w.treeStart[i], t) })
	if k == 0 {
		return tree.None, now
	}

	top := w.best[k-1]
	switch {
	case left == tree.None:
	case w.isFirst(left): // the first root needs no cause, so the other tree is the unexplained one
		w.guess |= w.origin(top)
	default:
		w.guess |= w.origin(left)
	}
	return w.resumeAt(w.latest(top, now), now)
}

// resumeAt moves to span i, adding a gap if it ended before now.
func (w *walk) resumeAt(i int32, now uint64) (int32, uint64) {
	return i, w.add(Segment{Span: tree.None, Start: min(w.end(i), now), End: now, Warning: w.warnings[i] & Unmeasured})
}

// addSelfTime attributes [from, to) to span i and returns the path's new start.
func (w *walk) addSelfTime(i int32, from, to uint64) uint64 {
	warnings := w.warnings[i] &^ Unmeasured
	if since, ok := w.unmeasuredSince[i]; ok && since < to {
		warnings |= Unmeasured
	}
	return w.add(Segment{Span: i, Start: from, End: to, Warning: warnings})
}

// add extends the path backwards by s and returns the path's new start.
func (w *walk) add(s Segment) uint64 {
	if s.Start >= s.End {
		return s.End
	}

	s.Warning |= w.guess
	if w.message != tree.None {
		s.Warning |= Unawaited
	}
	if n := len(w.segments); n > 0 && w.segments[n-1].Span == s.Span && w.segments[n-1].Warning == s.Warning {
		w.segments[n-1].Start = s.Start
		return s.Start
	}

	w.segments = append(w.segments, s)
	return s.Start
}
