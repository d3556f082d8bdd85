package order

import (
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// Moment is the start, the end or an event of a span.
type Moment struct {
	Span int32
	// At is 0 for the start, math.MaxUint64 for the end, or an event's uncorrected Unix time in
	// nanoseconds.
	At uint64
}

// Start returns the start of a span.
func Start(span int32) Moment { return Moment{Span: span} }

// End returns the end of a span.
func End(span int32) Moment { return Moment{Span: span, At: math.MaxUint64} }

// Event returns the moment of a span event, given in Unix nanoseconds on the span's own clock.
func Event(span int32, at uint64) Moment {
	return Moment{Span: span, At: min(max(at, 1), math.MaxUint64-1)}
}

// Before reports whether a happened before b. An event is unordered with a simultaneous event or
// child boundary.
func (o *Order) Before(a, b Moment) bool {
	if o.implied(a, b) {
		return true
	}
	return o.links != nil && o.time(a) <= o.time(b) && o.linked(a, b)
}

// time returns the corrected time of m, clamped to its span.
func (o *Order) time(m Moment) int64 {
	switch m.At {
	case 0:
		return o.from[m.Span]
	case math.MaxUint64:
		return o.to[m.Span]
	}
	return min(max(o.moment(m.Span, m.At), o.from[m.Span]), o.to[m.Span])
}

// implied is like Before but ignores links.
func (o *Order) implied(a, b Moment) bool {
	i, j := a.Span, b.Span
	if i == j {
		return a.At < b.At
	}
	if o.depth[i] < o.depth[j] {
		j = o.ancestorAt(j, o.depth[i]+1)
		if o.tree.Parent[j] == i {
			return o.forks(a, j)
		}

		j = o.tree.Parent[j]
	}
	if o.depth[i] > o.depth[j] {
		i = o.ancestorAt(i, o.depth[j]+1)
		if o.tree.Parent[i] == j {
			return o.depth[o.joinsAt[a.Span]] <= o.depth[j] && o.joins(i, b)
		}

		i = o.tree.Parent[i]
	}

	i, j = o.siblingAncestors(i, j)
	return o.depth[o.joinsAt[a.Span]] < o.depth[i] && o.late[i] <= o.early[j] && o.rank[i] < o.rank[j]
}

// forks reports whether a, a moment of child's parent, precedes the start of child.
func (o *Order) forks(a Moment, child int32) bool { return a.At == 0 || o.time(a) < o.early[child] }

// joins reports whether the end of child precedes b, a moment of its parent.
func (o *Order) joins(child int32, b Moment) bool {
	switch b.At {
	case 0: // the start of the parent
		return false
	case math.MaxUint64: // the end of the parent
		return true
	}
	return o.late[child] < o.time(b)
}

// ancestorAt returns the ancestor of i at the given depth, or i if it is no deeper.
func (o *Order) ancestorAt(i, depth int32) int32 {
	for o.depth[i] > depth {
		if j := o.jump[i]; o.depth[j] >= depth {
			i = j
		} else {
			i = o.tree.Parent[i]
		}
	}
	return i
}

// siblingAncestors returns the ancestors of two equally deep spans that are siblings or top-level.
func (o *Order) siblingAncestors(i, j int32) (x, y int32) {
	for o.tree.Parent[i] != o.tree.Parent[j] {
		if o.jump[i] != o.jump[j] {
			i, j = o.jump[i], o.jump[j]
		} else {
			i, j = o.tree.Parent[i], o.tree.Parent[j]
		}
	}
	return i, j
}

// search is a depth-first traversal of fork, join and link edges.
type search struct {
	*Order
	until  int64 // later starts are pruned
	began  []bool
	ended  []bool
	pushed []bool // the span and its later siblings have been pushed
	stack  []Moment
}

// linked reports whether a path that includes a link leads from a to b.
func (o *Order) linked(a, b Moment) bool {
	n := len(o.from)
	seen := make([]bool, 3*n)
	s := search{Order: o, until: o.time(b), began: seen[:n], ended: seen[n : 2*n], pushed: seen[2*n:], stack: []Moment{a}}

	for len(s.stack) > 0 {
		m := s.stack[len(s.stack)-1]
		s.stack = s.stack[:len(s.stack)-1]
		if m.At != 0 {
			s.follow(m)
			continue
		}
		if s.began[m.Span] {
			continue
		}

		s.began[m.Span] = true
		for _, to := range o.links[m.Span] {
			if to == b.Span || o.implied(Start(to), b) {
				return true
			}

			s.stack = append(s.stack, Start(to))
		}
		s.follow(m)
	}
	return false
}

// follow pushes the successors of m within its span and its parent.
func (s *search) follow(m Moment) {
	i := m.Span
	children := s.children[i]
	first, _ := slices.BinarySearchFunc(children, m, s.compareFork)
	s.pushStarts(children[first:])
	if s.ended[i] {
		return
	}

	s.ended[i] = true
	if m.At != math.MaxUint64 {
		s.follow(End(i))
	}

	p := s.tree.Parent[i]
	if p == tree.None || s.joinsAt[i] == i {
		return
	}

	siblings := s.children[p][s.rank[i]+1:]
	next, _ := slices.BinarySearchFunc(siblings, s.late[i], s.compareEarliestStart)
	s.pushStarts(siblings[next:])
	s.stack = append(s.stack, End(p))
}

// compareFork makes a binary search find the first child that starts after m.
func (s *search) compareFork(child int32, m Moment) int {
	if s.forks(m, child) {
		return 1
	}
	return -1
}

// compareEarliestStart makes a binary search find the first span that cannot start before end.
func (s *search) compareEarliestStart(i int32, end int64) int {
	if s.early[i] < end {
		return -1
	}
	return 1
}

// pushStarts pushes the starts of siblings, stopping at one that was already pushed.
func (s *search) pushStarts(siblings []int32) {
	for _, c := range siblings {
		if s.pushed[c] || s.early[c] > s.until {
			return
		}

		s.pushed[c] = true
		s.stack = append(s.stack, Start(c))
	}
}
