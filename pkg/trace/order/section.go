package order

import (
	"slices"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// Shape is the execution pattern of a section.
type Shape uint8

// Execution patterns.
const (
	// Sequential spans each end before the next starts.
	Sequential Shape = iota + 1
	// Concurrent spans are not all ordered but are not known to overlap.
	Concurrent
	// Parallel spans overlap in time.
	Parallel
)

// String returns the lower-case name.
func (s Shape) String() string { return [...]string{"", "sequential", "concurrent", "parallel"}[s] }

// Section is a run of sibling spans with one execution pattern.
type Section struct {
	Parent int32
	// Spans is sorted by start.
	Spans []int32
	Shape Shape
	// Distributed reports that a span or descendant ran in a different service than Parent.
	Distributed bool
}

// Sections returns the sections of every span in pre-order. Sections with the same parent are
// sequential.
func (o *Order) Sections() []Section {
	parents := make([]int32, len(o.pre))
	for i, at := range o.pre {
		parents[at] = int32(i)
	}

	remote := make([]bool, len(parents))
	for _, i := range slices.Backward(parents) {
		if p := o.tree.Parent[i]; p != tree.None {
			remote[p] = remote[p] || remote[i] || o.tree.Spans[i].Service != o.tree.Spans[p].Service
		}
	}
	var all []Section
	for _, p := range parents {
		from := len(all)
		for rest := o.children[p]; len(rest) > 0; {
			n, shape := o.nextRun(rest)
			if last := len(all) - 1; last >= from && shape == Sequential && all[last].Shape == Sequential {
				all[last].Spans = o.children[p][o.rank[all[last].Spans[0]] : o.rank[rest[0]]+1]
			} else {
				all = append(all, Section{Parent: p, Spans: rest[:n], Shape: shape})
			}

			s := &all[len(all)-1]
			for _, c := range rest[:n] {
				s.Distributed = s.Distributed || remote[c] || o.tree.Spans[c].Service != o.tree.Spans[p].Service
			}

			rest = rest[n:]
		}
	}
	return all
}

// nextRun returns the length and shape of the shortest prefix of siblings that precedes the rest.
func (o *Order) nextRun(siblings []int32) (n int, shape Shape) {
	shape = Sequential
	var begun, running, until int64 // latest start, latest certain end, latest possible end
	for k, c := range siblings {
		if k > 0 && until <= o.early[c] {
			return k, shape
		}

		uncertainty := int64(o.clock(c).Uncertainty)
		from, to := o.from[c]+uncertainty, o.to[c]-uncertainty
		if k > 0 {
			shape = max(shape, Concurrent)
			if from+int64(o.tree.RoundingError(c)) < running && begun+int64(o.tree.RoundingError(c)) <= to {
				shape = Parallel
			}
		}

		begun = max(begun, from)
		running = max(running, to)
		until = max(until, o.late[c])
		if o.joinsAt[c] == c {
			until = never
		}
	}
	return len(siblings), shape
}
