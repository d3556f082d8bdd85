// Package order computes the happened-before relation of a trace (Lamport, "Time, Clocks, and the
// Ordering of Events in a Distributed System", CACM 1978).
//
// Each span is a timeline with a start, events and an end. A child forks from its parent and joins
// it again if the parent is still running:
//
//	parent  ──●────────●──────●──────►
//	           └─ a ──┘ └─ b ┘
//
// The relation is the transitive closure of these rules:
//   - A span's start precedes its events, its end and its descendants.
//   - Siblings are ordered if one ends before the other starts. A span that outlives its parent
//     never joins it.
//   - A linked span's start precedes the start of the linking span. Messages count as links.
//
// The rules allow for imprecise instrumentation: a child that ends slightly after its parent joins
// it (tree.EndsWithin), and siblings that overlap only by the rounding of a start time are ordered.
//
// Timestamps alone do not order other spans. A span without an end never ends, and one without a
// start starts with its parent.
//
// To correct skew, a server span that fits into its client span is moved there, with its
// descendants, by the smallest amount. No span starts before its parent. WithClocks accepts offset
// estimates and orders siblings only if their uncertainty intervals do not overlap. If a precedes
// b, its corrected time is not later; links that contradict this are rejected.
//
// The results equal those of vector clocks with one entry per span (Mattern, "Virtual Time and
// Global States of Distributed Systems", 1989), without their quadratic space. New takes O(n log
// n). A query takes O(log n) using jump pointers (Myers, "An Applicative Random-Access Stack",
// 1983), but may visit every span if it has to follow links.
package order

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// Move is the correction that places a server span within its client span.
type Move struct {
	Span int32
	// By is in nanoseconds and is positive if the server's clock is behind.
	By int64
}

// Clock is the offset of a span's clock from its parent's or, for a top-level span, from the
// trace's reference clock. The zero value means the same clock.
type Clock struct {
	// Ahead is negative if the clock is behind.
	Ahead time.Duration
	// Uncertainty is the maximum error of Ahead.
	Uncertainty time.Duration
}

// Unbounded is the Uncertainty of an unknown offset.
const Unbounded = time.Duration(maxTime)

// Order is the happened-before relation of a trace. It is safe for concurrent use.
type Order struct {
	// Rejected lists links whose cause starts after their effect.
	Rejected []Link
	// Moved lists the corrected server spans, parents first.
	Moved []Move

	tree     *tree.Tree
	from, to []int64 // corrected times in ns since the trace start
	early    []int64 // early and late are from and to widened by clock uncertainty
	late     []int64
	shift    []int64 // correction applied
	depth    []int32
	jump     []int32 // jump pointer to an ancestor
	joinsAt  []int32 // highest ancestor that the span's end joins
	children [][]int32
	rank     []int32 // position among siblings
	pre      []int32 // pre-order position
	links    [][]int32
	clocks   []Clock
	bias     time.Duration // added to all times to keep them non-negative
}

const (
	never = math.MaxInt64
	// maxTime caps times and shifts so that their sum cannot overflow.
	maxTime = 1 << 61
)

// Explain describes each moved span and rejected link, using name to label spans.
func (o *Order) Explain(name func(span int32) string) []string {
	var all []string
	for _, m := range o.Moved {
		all = append(all, fmt.Sprintf("%s: clock skew of at least %v relative to its client", name(m.Span), time.Duration(m.By).Abs()))
	}

	for _, l := range o.Rejected {
		all = append(all, fmt.Sprintf("%s: links to %s, which starts later", name(l.To), name(l.From)))
	}
	return all
}

// New computes the order of t, assuming synchronized clocks unless a call shows otherwise. t must
// not be modified afterwards.
func New(t *tree.Tree, links []Link) *Order { return WithClocks(t, links, nil) }

// WithClocks is like New with one Clock per span. clocks may be nil.
func WithClocks(t *tree.Tree, links []Link, clocks []Clock) *Order {
	n := len(t.Spans)
	ns, indexes := make([]int64, 3*n), make([]int32, 5*n)
	o := &Order{
		tree: t, from: ns[:n], to: ns[n : 2*n], shift: ns[2*n:],
		depth: indexes[:n], jump: indexes[n : 2*n], joinsAt: indexes[2*n : 3*n], rank: indexes[3*n : 4*n], pre: indexes[4*n:],
		children: make([][]int32, n), clocks: clocks,
	}
	o.early, o.late = o.from, o.to
	if clocks != nil {
		o.early, o.late = make([]int64, n), make([]int64, n)
		for _, i := range t.Tops {
			o.bias = max(o.bias, min(clocks[i].Ahead, Unbounded))
		}
	}

	findings := make([]tree.FindingKind, n)
	for _, f := range t.Findings {
		if f.Kind == tree.NoStart || f.Kind == tree.NoEnd || f.Kind == tree.NegativeDuration {
			findings[f.Span] = f.Kind
		}
	}
	o.addSiblings(t.Tops, findings)
	stack := slices.Clone(t.Tops)
	slices.Reverse(stack)

	for at := int32(0); len(stack) > 0; at++ {
		i := stack[len(stack)-1]
		o.pre[i] = at
		o.children[i] = o.addSiblings(t.Children(i), findings)
		stack = stack[:len(stack)-1]
		for _, c := range slices.Backward(o.children[i]) {
			stack = append(stack, c)
		}
	}
	o.link(links)
	return o
}

// Shift returns the correction that converts a span's times to the trace's reference clock.
func (o *Order) Shift(span int32) time.Duration { return time.Duration(o.shift[span]) - o.bias }

// addSiblings initializes siblings and returns them sorted by earliest start.
func (o *Order) addSiblings(siblings []int32, findings []tree.FindingKind) []int32 {
	for _, i := range siblings {
		o.correctTimes(i, findings[i])
		o.setAncestors(i)
	}

	siblings = slices.Clone(siblings)
	slices.SortStableFunc(siblings, func(x, y int32) int { return cmp.Compare(o.early[x], o.early[y]) })

	for k, i := range siblings {
		o.rank[i] = int32(k)
		o.trimOverlap(i, siblings[k+1:])
	}
	return siblings
}

// correctTimes computes the times of span i. Its parent must already be initialized.
func (o *Order) correctTimes(i int32, finding tree.FindingKind) {
	s, p := &o.tree.Spans[i], o.tree.Parent[i]
	earliest := int64(0)
	if p != tree.None {
		earliest, o.shift[i] = o.from[p], o.shift[p]
	}

	from, to := o.moment(i, s.Start), o.moment(i, s.End)
	clock := o.clock(i)
	by := -int64(clock.Ahead)
	answersCall := finding == 0 && o.tree.Serves(i) && !o.tree.Abandoned(i)
	within := answersCall && o.to[p] != never && to-from <= o.to[p]-o.from[p]
	if within {
		first, last := o.from[p]-from, o.to[p]-to
		if minShift := min(max(0, first), last); minShift != 0 && !o.imprecise(i, minShift) {
			o.Moved = append(o.Moved, Move{Span: i, By: minShift})
		}

		by = min(max(by, first), last)
	}

	if by != 0 {
		o.shift[i] = min(max(o.shift[i]+by, -maxTime), maxTime)
		from, to = o.moment(i, s.Start), o.moment(i, s.End)
	}

	switch {
	case !o.tree.Timed(i):
		from, to = earliest, never
	case finding == tree.NoStart && p != tree.None:
		from = earliest
	case finding == tree.NoEnd || finding == tree.NegativeDuration:
		to = never
	}

	if finding == 0 && o.awaited(i) {
		within, to = true, min(to, o.to[p])
	}

	o.from[i] = max(from, earliest)
	o.to[i] = max(to, o.from[i])
	if o.clocks == nil {
		return
	}

	o.early[i], o.late[i] = max(o.from[i]-int64(clock.Uncertainty), earliest), o.to[i]
	if o.to[i] != never {
		o.late[i] += int64(clock.Uncertainty)
	}

	if within {
		o.late[i] = max(min(o.late[i], o.to[p]), o.to[i])
	}
}

// clock returns the clamped offset of span i.
func (o *Order) clock(i int32) Clock {
	if o.clocks == nil {
		return Clock{}
	}

	c := o.clocks[i]
	c.Ahead, c.Uncertainty = min(max(c.Ahead, -Unbounded), Unbounded), min(c.Uncertainty, Unbounded)
	if o.tree.Parent[i] == tree.None {
		c.Ahead -= o.bias
	}
	return c
}

// moment converts a timestamp on span i's clock to corrected time.
func (o *Order) moment(i int32, at uint64) int64 {
	return int64(min(max(at, o.tree.Start)-o.tree.Start, maxTime)) + o.shift[i]
}

// setAncestors computes the depth and ancestor pointers of span i from its parent's.
func (o *Order) setAncestors(i int32) {
	p := o.tree.Parent[i]
	o.jump[i], o.joinsAt[i] = i, i
	if p == tree.None {
		return
	}

	o.depth[i], o.jump[i] = o.depth[p]+1, p
	if j := o.jump[p]; o.depth[p]-o.depth[j] == o.depth[j]-o.depth[o.jump[j]] {
		o.jump[i] = o.jump[j]
	}
	if o.to[i] != never && o.late[i] <= o.to[p] {
		o.joinsAt[i] = o.joinsAt[p]
	}
}
