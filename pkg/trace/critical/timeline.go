package critical

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// timeline holds the clipped intervals and causal links that the walk uses.
type timeline struct {
	tree            *tree.Tree
	positions       []tree.Position
	from            []uint64         // start, clipped to the parent's start
	to              []uint64         // end, without the overrun of an awaited span
	until           []uint64         // end as seen by the parent
	warnings        []Warning        // per span
	unmeasuredSince map[int32]uint64 // by parent: earliest start of a child without a valid duration

	waiter   []int32           // result of findWaiter per span
	indirect map[int32][]int32 // by waiter: the spans that are not its children

	causes map[int32][]int32 // linked predecessors per span
	rank   []int32           // pre-order position
	linked []bool            // by top: the tree is linked to another

	tops      []int32  // tops of trees with timestamps, by start
	best      []int32  // best[k] is the top whose tree ends last, of tops[:k+1]
	top       []int32  // top of each span
	treeStart []uint64 // by top: start of the tree
	last      []int32  // by top: last-ending span, or tree.None
	cursors   map[int32]*treeCursor
}

func newTimeline(t *tree.Tree, links []order.Link, guessed []int32) timeline {
	n := len(t.Spans)
	times, indexes := make([]uint64, 3*n), make([]int32, 3*n)
	s := timeline{
		tree: t, positions: t.Positions(), from: times[:n], until: times[n : 2*n], treeStart: times[2*n:], warnings: make([]Warning, n),
		top: indexes[:n], last: indexes[n : 2*n], rank: indexes[2*n:], linked: make([]bool, n),
		to: make([]uint64, n), waiter: make([]int32, n), indirect: make(map[int32][]int32),
		causes: make(map[int32][]int32), unmeasuredSince: make(map[int32]uint64), cursors: make(map[int32]*treeCursor),
	}

	for _, i := range guessed {
		s.warnings[i] = Skewed
	}

	at := int32(0)
	for _, i := range t.Tops {
		at = s.addTree(i, at)
		if s.last[i] != tree.None {
			s.tops = append(s.tops, i)
		}
	}
	slices.SortStableFunc(s.tops, func(x, y int32) int { return cmp.Compare(s.treeStart[x], s.treeStart[y]) })

	for k, i := range s.tops {
		if k > 0 && s.end(s.last[s.best[k-1]]) >= s.end(s.last[i]) {
			i = s.best[k-1]
		}

		s.best = append(s.best, i)
	}
	s.link(links)
	s.markSkewAndCycles()
	s.markUnmeasured()
	return s
}

// addTree computes the intervals of one tree in pre-order and returns the next rank.
func (ti *timeline) addTree(top, rank int32) int32 {
	t := ti.tree
	ti.last[top] = tree.None
	for i := range t.PreOrder(top) {
		ti.top[i], ti.rank[i] = top, rank
		rank++
		ti.clip(i)
		if !t.Timed(i) || t.Background(i) {
			continue
		}
		if ti.misplaced(i) {
			ti.warnings[i] |= Skewed
		}
		if l := ti.last[top]; l == tree.None || ti.compareEnds(i, l) < 0 {
			ti.last[top] = i
		}
		if ti.treeStart[top] == 0 || ti.from[i] < ti.treeStart[top] {
			ti.treeStart[top] = ti.from[i]
		}
	}
	return rank
}

// clip computes the interval of span i. Its ancestors must already be clipped.
func (ti *timeline) clip(i int32) {
	t := ti.tree
	span := &t.Spans[i]
	p := t.Parent[i]
	waiter := findWaiter(t, i)
	ti.from[i] = span.Start
	ti.to[i] = span.End
	ti.waiter[i] = waiter
	if p != tree.None {
		ti.warnings[i] |= ti.warnings[p]
		ti.from[i] = max(span.Start, ti.from[p])
	}
	if waiter != tree.None {
		ti.to[i] = min(span.End, ti.to[waiter])
		ti.from[i] = min(ti.from[i], ti.end(waiter))
		if waiter != p {
			ti.indirect[waiter] = append(ti.indirect[waiter], i)
		}
	}

	ti.until[i] = ti.to[i]
	if t.Serves(i) && t.Timed(p) {
		ti.until[i] = min(span.End, ti.to[p])
	}
}

// clippedStart returns the time by which span i starts before an ancestor, or 0 if rounding
// explains it.
func (ti *timeline) clippedStart(i int32) uint64 {
	if start := ti.tree.Spans[i].Start; ti.from[i] > start+ti.tree.RoundingError(i) {
		return ti.from[i] - start
	}
	return 0
}

// misplaced reports whether more than a tenth of span i was clipped, which indicates skew. Small
// overruns are normal, and a server that takes longer than its client indicates a timeout instead.
func (ti *timeline) misplaced(i int32) bool {
	duration, p := ti.tree.Duration(i), ti.tree.Parent[i]
	out := ti.clippedStart(i)
	fitsParent := p != tree.None && duration <= ti.tree.Duration(p)
	if fitsParent && ti.waiter[i] == tree.None && !ti.tree.Abandoned(i) {
		out += ti.tree.Spans[i].End - ti.until[i]
	}

	return duration > 0 && out > duration/10
}

// link records the links that point forward in time, which keeps the graph acyclic.
func (ti *timeline) link(links []order.Link) {
	for _, l := range links {
		if !ti.tree.Timed(l.From) || !ti.tree.Timed(l.To) || ti.compareStarts(l.From, l.To) >= 0 {
			continue
		}

		ti.causes[l.To] = append(ti.causes[l.To], l.From)
		if x, y := ti.top[l.From], ti.top[l.To]; x != y {
			ti.linked[x], ti.linked[y] = true, true
		}
	}
}

// markSkewAndCycles flags the parents of misplaced spans and the members of cycles.
func (ti *timeline) markSkewAndCycles() {
	for i, p := range ti.tree.Parent {
		if p != tree.None && ti.tree.Timed(int32(i)) && ti.misplaced(int32(i)) {
			ti.warnings[p] |= Skewed
		}
	}

	for _, c := range ti.tree.Cycles {
		for _, i := range c {
			if len(c) > 1 {
				ti.warnings[i] |= Circular
			}
		}
	}
}

// markUnmeasured flags spans without a valid duration and records when they affect their parents.
func (ti *timeline) markUnmeasured() {
	for _, f := range ti.tree.Findings {
		if f.Kind != tree.NoStart && f.Kind != tree.NoEnd && f.Kind != tree.NegativeDuration {
			continue
		}

		ti.warnings[f.Span] |= Unmeasured
		p := ti.tree.Parent[f.Span]
		if p == tree.None {
			continue
		}

		since := ti.from[f.Span]
		if f.Kind == tree.NoStart {
			since = 0
		}
		if before, ok := ti.unmeasuredSince[p]; !ok || since < before {
			ti.unmeasuredSince[p] = since
		}
	}
}

// consumesFrom reports whether i consumes a message sent by parent, as opposed to being a nested
// processing span.
func (ti *timeline) consumesFrom(i, parent int32) bool {
	to, from := &ti.tree.Spans[i], &ti.tree.Spans[parent]
	if to.Kind != tree.Consumer {
		return false
	}
	return from.Kind.Sends() || from.Service != to.Service
}

// end returns the end of span i, no earlier than its clipped start.
func (ti *timeline) end(i int32) uint64 { return max(ti.to[i], ti.from[i]) }

// cause returns the most recently active of i's parent and linked spans, or tree.None.
func (ti *timeline) cause(i int32, now uint64) int32 {
	best := ti.waiter[i]
	if best == tree.None {
		best = ti.tree.Parent[i]
	}

	for best != tree.None && !ti.tree.Timed(best) {
		best = ti.tree.Parent[best]
	}

	for _, c := range ti.causes[i] {
		if best == tree.None || min(ti.end(c), now) > min(ti.end(best), now) {
			best = c
		}
	}
	return best
}

// treeCursor scans a tree backwards in time.
type treeCursor struct {
	ended []int32 // spans that ended before the last query time, latest first
	first int32   // earliest-starting of the other spans
}

// latest returns the earliest-starting span of a tree that is running at now, or else the last to
// have ended. The tree must start before now, and now must not increase between calls.
func (ti *timeline) latest(top int32, now uint64) int32 {
	if l := ti.last[top]; ti.end(l) <= now && ti.from[l] < now {
		return l
	}

	p := ti.cursors[top]
	if p == nil {
		p = &treeCursor{ended: ti.byEnd(top), first: tree.None}
		ti.cursors[top] = p
	}

	for len(p.ended) > 0 && ti.end(p.ended[0]) >= now {
		if i := p.ended[0]; p.first == tree.None || ti.compareStarts(i, p.first) < 0 {
			p.first = i
		}

		p.ended = p.ended[1:]
	}
	if p.first != tree.None && ti.from[p.first] < now {
		return p.first
	}
	return p.ended[0]
}

// byEnd returns the timed spans of a tree by descending end.
func (ti *timeline) byEnd(top int32) []int32 {
	var all []int32
	for i := range ti.tree.PreOrder(top) {
		if ti.tree.Timed(i) && !ti.tree.Background(i) {
			all = append(all, i)
		}
	}
	slices.SortFunc(all, ti.compareEnds)
	return all
}

// compareEnds orders spans by descending end, then by compareStarts.
func (ti *timeline) compareEnds(x, y int32) int {
	if c := cmp.Compare(ti.end(y), ti.end(x)); c != 0 {
		return c
	}
	return ti.compareStarts(x, y)
}

// compareStarts orders spans by start, then in pre-order.
func (ti *timeline) compareStarts(x, y int32) int {
	if c := cmp.Compare(ti.from[x], ti.from[y]); c != 0 {
		return c
	}
	return cmp.Compare(ti.rank[x], ti.rank[y])
}
