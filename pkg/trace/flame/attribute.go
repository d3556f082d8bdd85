package flame

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// AttributeTime returns the nanoseconds attributed to each span, as defined in the package comment.
func AttributeTime(t *tree.Tree) []float64 {
	n := len(t.Spans)
	s := sweep{tree: t, attributed: make([]float64, n), since: make([]float64, n), runningChildren: make([]int32, n), running: make([]bool, n)}
	var starts []int32
	for _, i := range t.Order {
		if t.Duration(i) > 0 {
			starts = append(starts, i)
		}
	}

	ends := slices.Clone(starts)
	slices.SortFunc(ends, func(x, y int32) int { return cmp.Compare(t.Spans[x].End, t.Spans[y].End) })

	for len(ends) > 0 {
		if len(starts) > 0 && t.Spans[starts[0]].Start <= t.Spans[ends[0]].End {
			s.begin(starts[0])
			starts = starts[1:]
			continue
		}
		s.end(ends[0])
		ends = ends[1:]
	}
	return s.attributed
}

// sweep processes span starts and ends in time order, in constant time per event.
type sweep struct {
	tree *tree.Tree
	now  uint64
	// virtualTime is the time attributed to a hypothetical span that was always active.
	virtualTime float64
	active      int // running spans without a running child

	attributed      []float64
	since           []float64 // virtualTime when each span last became active
	runningChildren []int32
	running         []bool
}

func (s *sweep) begin(i int32) {
	s.advance(s.tree.Spans[i].Start)
	s.running[i] = true
	if s.runningChildren[i] == 0 {
		s.activate(i)
	}
	if p := s.tree.Parent[i]; p != tree.None {
		s.runningChildren[p]++
		if s.runningChildren[p] == 1 && s.running[p] {
			s.deactivate(p)
		}
	}
}

func (s *sweep) end(i int32) {
	s.advance(s.tree.Spans[i].End)
	if s.runningChildren[i] == 0 {
		s.deactivate(i)
	}

	s.running[i] = false
	if p := s.tree.Parent[i]; p != tree.None {
		s.runningChildren[p]--
		if s.runningChildren[p] == 0 && s.running[p] {
			s.activate(p)
		}
	}
}

func (s *sweep) advance(to uint64) {
	if s.active > 0 {
		s.virtualTime += float64(to-s.now) / float64(s.active)
	}

	s.now = to
}

func (s *sweep) activate(i int32) {
	s.active++
	s.since[i] = s.virtualTime
}

func (s *sweep) deactivate(i int32) {
	s.active--
	s.attributed[i] += s.virtualTime - s.since[i]
}
