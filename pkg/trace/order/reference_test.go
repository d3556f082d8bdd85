package order

import (
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// reference computes the order by brute force as the transitive closure of direct edges.
type reference struct {
	moments     []Moment
	steps       []uint64 // bitset of direct successors per moment
	before      []uint64 // bitset of transitive successors
	from, to    []float64
	early, late []float64 // widened by clock uncertainty
	moved       []float64
	clocks      []Clock
}

func newReference(t *tree.Tree, spans []tree.Span, links, rejected []Link, clocks []Clock) *reference {
	n := len(spans)
	all := make([]float64, 5*n)
	r := &reference{from: all[:n], to: all[n : 2*n], early: all[2*n : 3*n], late: all[3*n : 4*n], moved: all[4*n:], clocks: clocks}
	done := make([]bool, n)

	for i := range spans {
		r.align(t, spans, i, done)
		r.moments = append(r.moments, Start(int32(i)), End(int32(i)))
		if spans[i].Start != 0 {
			r.moments = append(r.moments, Moment{int32(i), spans[i].Start + 3})
		}
	}

	r.before = make([]uint64, len(r.moments))
	for x, a := range r.moments {
		for y, b := range r.moments {
			link := Link{a.Span, b.Span}
			areStarts := a.At == 0 && b.At == 0
			isLinked := areStarts && slices.Contains(links, link) && !slices.Contains(rejected, link)
			if r.step(t, a, b) || isLinked {
				r.before[x] |= 1 << y
			}
		}
	}

	r.steps = slices.Clone(r.before)
	for k := range r.moments {
		for x := range r.moments {
			if r.before[x]>>k&1 == 1 {
				r.before[x] |= r.before[k]
			}
		}
	}
	return r
}

// vectorClocks returns the happened-before relation computed with vector clocks.
func (r *reference) vectorClocks() func(x, y int) bool {
	lines := len(r.from)
	known, count := make([][]int, len(r.moments)), make([]int, len(r.moments))
	for x, a := range r.moments {
		count[x] = 1
		for _, b := range r.moments {
			if b.Span == a.Span && b.At < a.At {
				count[x]++
			}
		}

		known[x] = make([]int, lines)
		known[x][a.Span] = count[x]
	}

	for range r.moments { // bounds the longest path
		for x := range r.moments {
			for y := range r.moments {
				for l := 0; l < lines && r.steps[x]>>y&1 == 1; l++ {
					known[y][l] = max(known[y][l], known[x][l])
				}
			}
		}
	}
	return func(x, y int) bool { return x != y && known[y][r.moments[x].Span] >= count[x] }
}

// align computes the corrected interval of span i and its ancestors.
func (r *reference) align(t *tree.Tree, spans []tree.Span, i int, done []bool) {
	if done[i] {
		return
	}

	done[i] = true
	s, p := spans[i], int(t.Parent[i])
	earliest := float64(t.Start)

	for _, top := range t.Tops {
		if r.clocks != nil && p < 0 {
			earliest = math.Min(earliest, float64(t.Start)-float64(r.clocks[top].Ahead))
		}
	}
	if p >= 0 {
		r.align(t, spans, p, done)
		earliest, r.moved[i] = r.from[p], r.moved[p]
	}

	by, uncertainty := 0.0, 0.0
	if r.clocks != nil {
		by, uncertainty = -float64(r.clocks[i].Ahead), float64(r.clocks[i].Uncertainty)
	}

	from, to := float64(s.Start)+r.moved[i], float64(s.End)+r.moved[i]
	known := s.Start != 0 && s.End >= s.Start
	sameClock := math.Abs(by) <= uncertainty
	hasClientParent := p >= 0 && spans[p].Kind == tree.Client
	call := known && s.Kind == tree.Server && hasClientParent
	within := call && !math.IsInf(r.to[p], 1) && to-from <= r.to[p]-r.from[p]
	if within {
		for from+by < r.from[p] {
			by++
		}

		for to+by > r.to[p] {
			by--
		}
	}

	r.moved[i] += by
	from, to = from+by, to+by
	if s.Start == 0 {
		from = earliest
		if p < 0 && s.End != 0 {
			from = to
		}
	}
	if s.End == 0 || s.End < s.Start {
		to = math.Inf(1)
	}
	// A server span that its client span encloses is awaited, unless their clocks are known to differ.
	// This holds even if the correction has shortened the client span.
	enclosed := call && s.Start >= t.Spans[p].Start && s.End <= t.Spans[p].End
	if enclosed && sameClock {
		within, to = true, math.Min(to, r.to[p])
	}

	r.from[i] = math.Max(from, earliest)
	r.to[i] = math.Max(to, r.from[i])
	r.early[i], r.late[i] = math.Max(r.from[i]-uncertainty, earliest), r.to[i]+uncertainty
	if within {
		r.late[i] = math.Max(math.Min(r.late[i], r.to[p]), r.to[i])
	}
}

// step reports whether there is a direct edge from a to b.
func (r *reference) step(t *tree.Tree, a, b Moment) bool {
	i, j := a.Span, b.Span
	waited := func(c int32) bool {
		p := t.Parent[c]
		return p != tree.None && !math.IsInf(r.to[c], 1) && r.late[c] <= r.to[p]
	}
	switch {
	case i == j:
		return a.At < b.At
	case t.Parent[j] == i && b.At == 0: // a child begins
		return a.At == 0 || r.at(a) < r.early[j]
	case t.Parent[i] == j && a.At == math.MaxUint64: // a child ends
		endsBeforeEvent := b.At != 0 && r.late[i] < r.at(b)
		return waited(i) && (b.At == math.MaxUint64 || endsBeforeEvent)
	case t.Parent[i] == t.Parent[j] && a.At == math.MaxUint64 && b.At == 0: // sequential siblings
		first := r.early[i] < r.early[j] || slices.Index(t.Order, i) < slices.Index(t.Order, j)
		return waited(i) && r.late[i] <= r.early[j] && first
	}
	return false
}

func (r *reference) at(m Moment) float64 {
	if m.At == math.MaxUint64 {
		return r.to[m.Span]
	}
	return math.Min(math.Max(float64(m.At)+r.moved[m.Span], r.from[m.Span]), r.to[m.Span])
}
