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
	until           []uint64         // end as seen by the parent
	warnings        []Warning        // per span
	unmeasuredSince map[int32]uint64 // by parent: earliest start of a child without a valid duration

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
func (s *timeline) addTree(top, rank int32) int32 {
	t := s.tree
	s.last[top] = tree.None
	for stack := []int32{top}; len(stack) > 0; rank++ {
		i := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		for _, c := range slices.Backward(t.Children(i)) {
			stack = append(stack, c)
		}
		span := &t.Spans[i]
		s.top[i], s.from[i], s.until[i], s.rank[i] = top, span.Start, span.End, rank
		if p := t.Parent[i]; p != tree.None {
			s.warnings[i] |= s.warnings[p]
			s.from[i] = max(span.Start, s.from[p])
			if span.Kind == tree.Server && t.Spans[p].Kind == tree.Client && t.Timed(p) {
				s.until[i] = min(span.End, t.Spans[p].End)
			}
		}
		if !t.Timed(i) {
			continue
		}
		if s.misplaced(i) {
			s.warnings[i] |= Skewed
		}
		if l := s.last[top]; l == tree.None || s.compareEnds(i, l) < 0 {
			s.last[top] = i
		}
		if s.treeStart[top] == 0 || s.from[i] < s.treeStart[top] {
			s.treeStart[top] = s.from[i]
		}
	}
	return rank
}

// misplaced reports whether more than a tenth of span i was clipped, which indicates skew. Small
// overruns are normal, and a server that takes longer than its client indicates a timeout instead.
func (s *timeline) misplaced(i int32) bool {
	duration, p := s.tree.Duration(i), s.tree.Parent[i]
	out := s.from[i] - s.tree.Spans[i].Start
	if p != tree.None && duration <= s.tree.Duration(p) {
		out += s.tree.Spans[i].End - s.until[i]
	}
	return duration > 0 && out > duration/10
}

// link records the links that point forward in time, which keeps the graph acyclic.
func (s *timeline) link(links []order.Link) {
	for _, l := range links {
		if !s.tree.Timed(l.From) || !s.tree.Timed(l.To) || s.compareStarts(l.From, l.To) >= 0 {
			continue
		}
		if s.causes == nil {
			s.causes = make(map[int32][]int32)
		}
		s.causes[l.To] = append(s.causes[l.To], l.From)
		if x, y := s.top[l.From], s.top[l.To]; x != y {
			s.linked[x], s.linked[y] = true, true
		}
	}
}

// markSkewAndCycles flags the parents of misplaced spans and the members of cycles.
func (s *timeline) markSkewAndCycles() {
	for i, p := range s.tree.Parent {
		if p != tree.None && s.tree.Timed(int32(i)) && s.misplaced(int32(i)) {
			s.warnings[p] |= Skewed
		}
	}
	for _, c := range s.tree.Cycles {
		for _, i := range c {
			if len(c) > 1 {
				s.warnings[i] |= Circular
			}
		}
	}
}

// markUnmeasured flags spans without a valid duration and records when they affect their parents.
func (s *timeline) markUnmeasured() {
	for _, f := range s.tree.Findings {
		if f.Kind != tree.NoStart && f.Kind != tree.NoEnd && f.Kind != tree.NegativeDuration {
			continue
		}
		s.warnings[f.Span] |= Unmeasured
		p := s.tree.Parent[f.Span]
		if p == tree.None {
			continue
		}
		since := s.from[f.Span]
		if f.Kind == tree.NoStart {
			since = 0
		}
		if s.unmeasuredSince == nil {
			s.unmeasuredSince = make(map[int32]uint64)
		}
		if before, ok := s.unmeasuredSince[p]; !ok || since < before {
			s.unmeasuredSince[p] = since
		}
	}
}

// consumesFrom reports whether i consumes a message sent by parent, as opposed to being a nested
// processing span.
func (s *timeline) consumesFrom(i, parent int32) bool {
	to, from := &s.tree.Spans[i], &s.tree.Spans[parent]
	return to.Kind == tree.Consumer && (from.Kind.Sends() || from.Service != to.Service)
}

// end returns the end of span i, no earlier than its clipped start.
func (s *timeline) end(i int32) uint64 { return max(s.tree.Spans[i].End, s.from[i]) }

// cause returns the most recently active of i's parent and linked spans, or tree.None.
func (s *timeline) cause(i int32, now uint64) int32 {
	best := s.tree.Parent[i]
	for best != tree.None && !s.tree.Timed(best) {
		best = s.tree.Parent[best]
	}
	for _, c := range s.causes[i] {
		if best == tree.None || min(s.end(c), now) > min(s.end(best), now) {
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
func (s *timeline) latest(top int32, now uint64) int32 {
	if l := s.last[top]; s.end(l) <= now && s.from[l] < now {
		return l
	}
	p := s.cursors[top]
	if p == nil {
		if s.cursors == nil {
			s.cursors = make(map[int32]*treeCursor)
		}
		p = &treeCursor{ended: s.byEnd(top), first: tree.None}
		s.cursors[top] = p
	}
	for len(p.ended) > 0 && s.end(p.ended[0]) >= now {
		if i := p.ended[0]; p.first == tree.None || s.compareStarts(i, p.first) < 0 {
			p.first = i
		}
		p.ended = p.ended[1:]
	}
	if p.first != tree.None && s.from[p.first] < now {
		return p.first
	}
	return p.ended[0]
}

// byEnd returns the timed spans of a tree by descending end.
func (s *timeline) byEnd(top int32) []int32 {
	var all []int32
	for stack := []int32{top}; len(stack) > 0; {
		i := stack[len(stack)-1]
		stack = append(stack[:len(stack)-1], s.tree.Children(i)...)
		if s.tree.Timed(i) {
			all = append(all, i)
		}
	}
	slices.SortFunc(all, s.compareEnds)
	return all
}

// compareEnds orders spans by descending end, then by compareStarts.
func (s *timeline) compareEnds(x, y int32) int {
	if c := cmp.Compare(s.end(y), s.end(x)); c != 0 {
		return c
	}
	return s.compareStarts(x, y)
}

// compareStarts orders spans by start, then in pre-order.
func (s *timeline) compareStarts(x, y int32) int {
	return cmp.Or(cmp.Compare(s.from[x], s.from[y]), cmp.Compare(s.rank[x], s.rank[y]))
}
