// Package tree builds the span tree of a trace and computes self times.
//
// Build accepts any input and returns a forest that contains each span exactly once, regardless of
// input order:
//   - A span without a parent ID is a root, and one whose parent is missing is an orphan. Both are
//     top-level spans ("tops").
//   - A parent cycle is cut at the member with the earliest start and then the lowest ID, which
//     becomes a top. Spans without timestamps sort last.
//   - If a client and a server span share an ID, as in Zipkin, the server is the client's child.
//     Other children attach to the span from their own instance or service, or else to the server.
//     Any other self-reference is a cycle of length one.
//   - Negative durations become zero. Spans without timestamps do not affect the trace's bounds.
//
// Spans are identified by ID, kind, service and instance. Callers should remove duplicates;
// otherwise all are kept and children attach to the earliest.
//
// Build takes O(n log n), does not recurse and does not allocate in steady state.
package tree

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"

	"github.com/triflow/triflow/pkg/id"
)

// Kind is an OTLP span kind.
type Kind uint8

// Span kinds.
const (
	Internal Kind = 1
	Server   Kind = 2
	Client   Kind = 3
	Producer Kind = 4
	Consumer Kind = 5
)

// Receives reports whether k is Server or Consumer.
func (k Kind) Receives() bool { return k == Server || k == Consumer }

// Sends reports whether k is Client or Producer.
func (k Kind) Sends() bool { return k == Client || k == Producer }

// Span holds the fields needed to build a tree.
type Span struct {
	ID, Parent id.Span
	// Start and End are in Unix nanoseconds, or 0 if unset.
	Start, End uint64
	// Service is an opaque identifier chosen by the caller.
	Service int32
	// Instance is an opaque identifier of the replica. It may be 0 unless Tree.Ambiguous is set.
	Instance uint32
	Kind     Kind
	// Error reports an error status.
	Error bool
	// Failed reports a call that counts as an error, and Connect a wait for a connection. See
	// package spanclass.
	Failed, Connect bool
}

// None is the null span index.
const None int32 = -1

// Tree is the structure of one trace. Each int32 is an index into Spans. A Tree is valid until its
// Builder's next call to Build.
type Tree struct {
	// Spans is in input order. A missing Start is set to End, and End is raised to at least Start.
	Spans []Span
	// Order lists all spans by start, then ID, then kind.
	Order []int32
	// Parent of each span, or None for a top.
	Parent []int32
	// Roots lists the spans without a parent ID. Tops also includes orphans and cycle cuts. Both
	// follow Order.
	Roots, Tops []int32
	// Cycles lists the members of each cycle from parent to child, beginning at the cut.
	Cycles [][]int32
	// Findings is sorted by span, following Order.
	Findings []Finding
	// Start and End enclose all timed spans except Background ones, or are 0 if there are none.
	Start, End uint64
	// Ambiguous reports that several spans have the same ID, kind and service.
	Ambiguous bool

	first  []int32 // first[i]:first[i+1] bounds the children of i in child
	child  []int32
	member []int32 // backing array of Cycles
}

// Children returns the children of i, sorted by start and then ID.
func (t *Tree) Children(i int32) []int32 { return t.child[t.first[i]:t.first[i+1]] }

// PreOrder yields the given spans, each followed by its descendants in the order of Children.
func (t *Tree) PreOrder(spans ...int32) iter.Seq[int32] {
	return func(yield func(int32) bool) {
		stack := slices.Clone(spans)
		slices.Reverse(stack)

		for len(stack) > 0 {
			i := stack[len(stack)-1]
			if !yield(i) {
				return
			}

			stack = stack[:len(stack)-1]
			for _, child := range slices.Backward(t.Children(i)) {
				stack = append(stack, child)
			}
		}
	}
}

// Timed reports whether span i has a timestamp.
func (t *Tree) Timed(i int32) bool { return t.Spans[i].Start != 0 }

// Duration returns the duration of span i in nanoseconds.
func (t *Tree) Duration(i int32) uint64 { return t.Spans[i].End - t.Spans[i].Start }

// Builder builds trees, reusing its buffers. The zero value is ready to use. It is not safe for
// concurrent use.
type Builder struct {
	tree    Tree
	byID    []keyed
	byStart []keyed
	color   []uint8
	fill    []int32
}

// keyed caches a span's primary sort key, so that sorting reads the span only on ties.
type keyed struct {
	key  uint64
	span int32
}

// Build returns the tree of spans. It does not retain the slice.
func (b *Builder) Build(spans []Span) *Tree {
	t := &b.tree
	*t = Tree{
		Spans: append(t.Spans[:0], spans...), Order: t.Order[:0], Parent: t.Parent[:0],
		Roots: t.Roots[:0], Tops: t.Tops[:0], Cycles: t.Cycles[:0], Findings: t.Findings[:0],
		first: t.first[:0], child: t.child[:0], member: t.member[:0],
	}
	b.sanitizeTimes()
	b.sort()
	t.excludeBackground()
	b.findParents()
	b.breakCycles()
	b.link()
	b.checkParents()
	return t
}

// sanitizeTimes repairs invalid timestamps and computes the trace's bounds.
func (b *Builder) sanitizeTimes() {
	t := &b.tree
	for i := range t.Spans {
		s := &t.Spans[i]
		if fault := checkTimes(s); fault != 0 {
			f := Finding{Kind: fault, Span: int32(i), Other: None}
			if fault == NegativeDuration {
				f.By = toDuration(s.Start - s.End)
			}

			t.Findings = append(t.Findings, f)
		}
		if s.Start == 0 {
			s.Start = s.End
		}

		s.End = max(s.End, s.Start)
		if s.Start == 0 {
			continue
		}
		if t.Start == 0 || s.Start < t.Start {
			t.Start = s.Start
		}

		t.End = max(t.End, s.End)
	}
}

// sort computes Tree.Order and fills byID in input order.
func (b *Builder) sort() {
	t := &b.tree
	b.byID, b.byStart = b.byID[:0], b.byStart[:0]
	for i := range t.Spans {
		s := &t.Spans[i]
		b.byID = append(b.byID, keyed{number(s.ID), int32(i)})
		b.byStart = append(b.byStart, keyed{s.startKey(), int32(i)})
	}
	b.sortKeyed(b.byStart)

	for _, k := range b.byStart {
		t.Order = append(t.Order, k.span)
	}
}

// indexIDs sorts byID and sets Tree.Ambiguous.
func (b *Builder) indexIDs() {
	t := &b.tree
	b.sortKeyed(b.byID)

	for k := 1; k < len(b.byID); k++ {
		if x, y := b.byID[k-1], b.byID[k]; x.key == y.key {
			p, q := &t.Spans[x.span], &t.Spans[y.span]
			if p.Kind == q.Kind && p.Service == q.Service {
				t.Ambiguous = true
			}
		}
	}
}

// sortKeyed sorts by compareKeyed. Short slices use an insertion sort that compares keys inline.
func (b *Builder) sortKeyed(s []keyed) {
	if len(s) > linearSearchMax {
		slices.SortFunc(s, b.compareKeyed)
		return
	}

	for i, k := range s {
		for ; i > 0 && k.key <= s[i-1].key; i-- {
			if k.key == s[i-1].key && b.compareID(k.span, s[i-1].span) >= 0 {
				break
			}

			s[i] = s[i-1]
		}

		s[i] = k
	}
}

func (b *Builder) compareKeyed(x, y keyed) int {
	if c := cmp.Compare(x.key, y.key); c != 0 {
		return c
	}
	return b.compareID(x.span, y.span)
}

// compare defines Tree.Order.
func (b *Builder) compare(x, y int32) int {
	return b.compareKeyed(keyed{b.tree.Spans[x].startKey(), x}, keyed{b.tree.Spans[y].startKey(), y})
}

// startKey returns a sort key for Start. An unset start wraps around and sorts last.
func (s *Span) startKey() uint64 { return s.Start - 1 }

// number converts an ID to an integer with the same ordering.
func number(s id.Span) uint64 { return binary.BigEndian.Uint64(s[:]) }

func (b *Builder) compareID(x, y int32) int {
	p, q := &b.tree.Spans[x], &b.tree.Spans[y]
	switch {
	case p.ID != q.ID:
		return cmp.Compare(number(p.ID), number(q.ID))
	case p.Kind != q.Kind:
		return cmp.Compare(p.Kind, q.Kind)
	case p.Service != q.Service:
		return cmp.Compare(p.Service, q.Service)
	case p.Start != q.Start:
		return cmp.Compare(p.Start, q.Start)
	case p.End != q.End:
		return cmp.Compare(p.End, q.End)
	case p.Parent != q.Parent:
		return cmp.Compare(number(p.Parent), number(q.Parent))
	}
	return cmp.Compare(p.Instance, q.Instance)
}

// link builds the lists of children, roots and tops.
func (b *Builder) link() {
	t := &b.tree
	n := len(t.Spans)
	t.first = append(t.first, make([]int32, n+1)...)
	for _, p := range t.Parent {
		if p != None {
			t.first[p+1]++
		}
	}

	for i := range n {
		t.first[i+1] += t.first[i]
	}

	b.fill = append(b.fill[:0], t.first[:n]...)
	t.child = append(t.child, make([]int32, t.first[n])...)
	for _, i := range t.Order {
		p := t.Parent[i]
		if p != None {
			t.child[b.fill[p]] = i
			b.fill[p]++
			continue
		}

		t.Tops = append(t.Tops, i)
		if t.Spans[i].Parent.IsZero() && b.color[i] != severed {
			t.Roots = append(t.Roots, i)
		}
	}
}
