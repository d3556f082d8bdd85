package critical

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// maxMiddleware bounds the ancestors that are examined for a span that outlives its parent.
const maxMiddleware = 128

// candidates holds the spans that one span may have waited for and that the walk has not passed.
type candidates struct {
	sorted bool
	// children and indirect are sorted by ascending end. See timeline.indirect.
	children, indirect []int32
	// overlapping is a child that ended shortly after the next span started, or tree.None.
	overlapping int32
	// final is the result of finalChild.
	final int32
}

// findWaiter returns the ancestor that may have waited for span i, or tree.None if i is
// asynchronous. That is normally the parent, but middleware ends its span when it passes the
// request on, so internal spans that ended as i started are skipped.
func findWaiter(t *tree.Tree, i int32) int32 {
	s, tolerance := &t.Spans[i], t.Tolerance(i)
	for at, n := t.Parent[i], 0; at != tree.None && t.Timed(at) && n < maxMiddleware; at, n = t.Parent[at], n+1 {
		if t.EndsWithin(i, at) {
			return at
		}

		a := &t.Spans[at]
		isMiddleware := a.Kind <= tree.Internal && a.End <= s.Start+tolerance
		if tolerance == 0 || s.Kind.Receives() || !isMiddleware {
			break
		}
	}

	return tree.None
}

// runningAt returns the earliest-starting synchronous child of i that had not ended before now, or
// tree.None. It applies where the walk enters i before its end, as after a client timeout.
func (w *walk) runningAt(i int32, now uint64) int32 {
	for _, c := range w.tree.Children(i) {
		isRunning := w.from[c] < now && now <= w.until[c] && w.tree.Timed(c)
		if isRunning && w.until[c] <= w.end(i) && !w.unawaited(c) {
			return c
		}
	}

	return tree.None
}

// waitedFor returns the span whose end let span i continue at now, or tree.None. next is the span
// that started at now, or i.
func (w *walk) waitedFor(i, next int32, now uint64) int32 {
	q := w.candidatesOf(i)
	child := w.lastEnded(q, &q.children, next, now)
	// Less certain candidates only replace what would mostly be self time.
	fillsSelfTime := func(c int32) bool {
		if c == tree.None || w.from[c] >= now {
			return false
		}
		return child == tree.None || w.until[child] < w.from[c]+w.tree.Duration(c)/2
	}

	indirect := w.lastEnded(q, &q.indirect, next, now)
	if c := q.overlapping; fillsSelfTime(c) && w.endsNear(c, now) {
		w.warnings[c] |= Overlapping
		return c
	}

	if fillsSelfTime(indirect) && w.endsNear(indirect, now) {
		return indirect
	}

	return child
}

func (w *walk) candidatesOf(i int32) *candidates {
	q := &w.candidates[i]
	if !q.sorted {
		*q = candidates{sorted: true, children: slices.Clone(w.tree.Children(i)), indirect: w.indirect[i], overlapping: tree.None}
		q.final = w.finalChild(i)
		slices.SortFunc(q.children, w.compareCandidates)
		slices.SortFunc(q.indirect, w.compareCandidates)
	}

	return q
}

// compareCandidates orders spans by end, then by descending start.
func (w *walk) compareCandidates(x, y int32) int {
	if c := cmp.Compare(w.until[x], w.until[y]); c != 0 {
		return c
	}
	return w.compareStarts(y, x)
}

// lastEnded returns the span in one of q's lists that ended last at or before now, allowing for
// rounding, and removes those that ended later. Ties go to the earliest start.
func (w *walk) lastEnded(q *candidates, list *[]int32, next int32, now uint64) int32 {
	for ; len(*list) > 0; *list = (*list)[:len(*list)-1] {
		c := (*list)[len(*list)-1]
		if w.from[c] >= min(w.until[c], now) || w.unawaited(c) {
			continue
		}

		rounding := max(w.tree.RoundingError(next), min(w.tree.Tolerance(c), uint64(time.Millisecond)))
		switch {
		case w.until[c] <= now:
			return c
		case w.waiter[c] == tree.None:
		case w.until[c]-now <= rounding:
			return c
		case w.endsNear(c, now):
			q.overlapping = c
		}
	}
	return tree.None
}

// endsNear reports whether span i ended within its tolerance of now.
func (w *walk) endsNear(i int32, now uint64) bool {
	return max(w.until[i], now)-min(w.until[i], now) <= w.tree.Tolerance(i)
}

// warnOmitted marks self time during which a span that is not on the path may have been awaited.
func (w *walk) warnOmitted() {
	omitted := make(map[int32]int32) // the longest, by the span that may have waited
	for _, c := range w.tree.Order {
		if by := w.possibleWaiter(c); by != tree.None && !w.visited[c] {
			if longest, ok := omitted[by]; !ok || w.tree.Duration(c) > w.tree.Duration(longest) {
				omitted[by] = c
			}
		}
	}

	for k := range w.segments {
		s := &w.segments[k]
		if c, ok := omitted[s.Span]; ok && min(s.End, w.end(c)) > max(s.Start, w.from[c])+w.tree.Duration(c)/2 {
			s.Warning |= Overlapping
		}
	}
}

// possibleWaiter returns the ancestor of which the timestamps do not show whether it waited for
// span i, or tree.None: i outlives middleware, or outlives its parent by up to a third of its
// duration. Spans too short to matter are ignored.
func (w *walk) possibleWaiter(i int32) int32 {
	t := w.tree
	switch p := t.Parent[i]; {
	case p == tree.None, p == w.waiter[i], t.Spans[i].Kind.Receives():
		return tree.None
	case t.Duration(i) < max(uint64(time.Millisecond), (t.End-t.Start)/10):
		return tree.None
	case t.Spans[i].End-t.Spans[p].End <= t.Duration(i)/3:
		return p
	}
	return w.waiter[i]
}
