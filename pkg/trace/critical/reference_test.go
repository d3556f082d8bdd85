package critical

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// checkMany checks a property with 30 times the default number of cases.
func checkMany(t *testing.T, property func(*rapid.T)) {
	for range 30 {
		rapid.Check(t, property)
	}
}

func anyLinks(t *rapid.T, spans int) []order.Link {
	one := rapid.Custom(func(t *rapid.T) order.Link {
		return order.Link{From: int32(rapid.IntRange(0, spans-1).Draw(t, "from")), To: int32(rapid.IntRange(0, spans-1).Draw(t, "to"))}
	})
	return rapid.SliceOfN(one, 0, 6).Draw(t, "links")
}

func TestPathMatchesReference(t *testing.T) {
	checkMany(t, func(t *rapid.T) {
		spans := rapid.SliceOfN(anySpan(), 1, 12).Draw(t, "spans")
		links := anyLinks(t, len(spans))
		tr := new(tree.Builder).Build(spans)
		r := newReference(tr, links)
		r.run()
		require.Equal(t, text(tr, Path{Segments: r.segments}), text(tr, Path{Segments: withoutWarnings(Find(tr, links).Segments)}))
	})
}

func TestWellFormedTraceHasNoWarnings(t *testing.T) {
	checkMany(t, func(t *rapid.T) {
		tr, p := find(nested(t))
		require.Empty(t, p.Warnings(tr))

		for _, s := range p.Segments {
			require.Zero(t, s.Warning)
		}
	})
}

func TestSegmentWarningImpliesPathWarning(t *testing.T) {
	checkMany(t, func(t *rapid.T) {
		spans := rapid.SliceOfN(anySpan(), 1, 12).Draw(t, "spans")
		tr := new(tree.Builder).Build(spans)
		p := Find(tr, anyLinks(t, len(spans)))
		var warnings Warning

		for _, s := range p.Segments {
			warnings |= s.Warning
		}
		if warnings != 0 {
			require.NotEmpty(t, p.Warnings(tr), "%s", warnings)
		}
	})
}

// withoutWarnings clears warnings and merges adjacent segments of the same span.
func withoutWarnings(segments []Segment) []Segment {
	var all []Segment
	for _, s := range segments {
		if n := len(all); n > 0 && all[n-1].Span == s.Span {
			all[n-1].End = s.End
			continue
		}

		all = append(all, Segment{Span: s.Span, Start: s.Start, End: s.End})
	}
	return all
}

// reference is a brute-force implementation that steps back one nanosecond at a time.
type reference struct {
	tree     *tree.Tree
	links    []order.Link
	preorder []int32
	segments []Segment
}

func newReference(t *tree.Tree, links []order.Link) *reference {
	r := &reference{tree: t, links: links}
	var visit func(spans []int32)
	visit = func(spans []int32) {
		for _, i := range spans {
			r.preorder = append(r.preorder, i)
			visit(t.Children(i))
		}
	}
	visit(t.Tops)
	return r
}

func (r *reference) run() {
	at := r.guess(r.tree.End)
	for now := r.tree.End; now > r.tree.Start; {
		if at == tree.None {
			r.step(tree.None, now)
			now--
			continue
		}
		if r.end(at) < now {
			r.step(tree.None, now)
			now--
			continue
		}
		if c := r.pick(func(i int32) bool { return r.tree.Parent[i] == at && r.from(i) < r.until(i) && r.until(i) == now }, nil); c != tree.None {
			for c != tree.None { // a server that outlives its client may be in the middle of a call
				at = c
				c = r.pick(func(i int32) bool {
					isRunning := r.from(i) < now && now <= r.until(i)
					return r.tree.Parent[i] == at && isRunning && r.until(i) <= r.end(at)
				}, nil)
			}
			continue
		}
		if r.from(at) == now {
			at = r.cause(at, now)
			continue
		}
		r.step(at, now)
		now--
	}
}

func (r *reference) step(i int32, now uint64) {
	r.segments = withoutWarnings(append([]Segment{{Span: i, Start: now - 1, End: now}}, r.segments...))
}

// pick returns the wanted, timed span with the highest score. Ties go to start time, then
// pre-order.
func (r *reference) pick(wanted func(i int32) bool, score func(i int32) uint64) int32 {
	best := tree.None
	for _, i := range r.preorder {
		if !r.tree.Timed(i) || !wanted(i) {
			continue
		}
		if best != tree.None && score != nil && score(i) != score(best) {
			if score(i) > score(best) {
				best = i
			}
			continue
		}
		if best == tree.None || r.from(i) < r.from(best) {
			best = i
		}
	}
	return best
}

func (r *reference) from(i int32) uint64 {
	from := uint64(0)
	for ; i != tree.None; i = r.tree.Parent[i] {
		from = max(from, r.tree.Spans[i].Start)
	}
	return from
}

func (r *reference) end(i int32) uint64 { return max(r.tree.Spans[i].End, r.from(i)) }

func (r *reference) until(i int32) uint64 {
	s, p := r.tree.Spans[i], r.tree.Parent[i]
	hasTimedParent := p != tree.None && r.tree.Timed(p)
	if hasTimedParent && s.Kind == tree.Server && r.tree.Spans[p].Kind == tree.Client {
		return min(s.End, r.tree.Spans[p].End)
	}
	return s.End
}

func (r *reference) top(i int32) int32 {
	for r.tree.Parent[i] != tree.None {
		i = r.tree.Parent[i]
	}
	return i
}

// cause returns the most recently active parent or linked span, falling back to guess.
func (r *reference) cause(i int32, now uint64) int32 {
	best := r.tree.Parent[i]
	for best != tree.None && !r.tree.Timed(best) {
		best = r.tree.Parent[best]
	}

	for _, l := range r.links {
		first := r.pick(func(k int32) bool { return k == l.From || k == i }, nil)
		isIncoming := l.To == i && l.From != i
		if !isIncoming || first != l.From || !r.tree.Timed(i) {
			continue
		}
		if best == tree.None || min(r.end(l.From), now) > min(r.end(best), now) {
			best = l.From
		}
	}
	if best == tree.None {
		return r.guess(now)
	}
	return best
}

// guess returns the most recently active span in the last-ending tree that started before now.
func (r *reference) guess(now uint64) int32 {
	best, bestEnd, bestBegan := tree.None, uint64(0), uint64(0)
	for _, top := range r.tree.Tops {
		in := func(i int32) bool { return r.top(i) == top }
		first := r.pick(in, nil)
		last := r.pick(in, r.end)
		if first == tree.None || r.from(first) >= now {
			continue
		}

		began, end := r.from(first), r.end(last)
		winsTie := end == bestEnd && began < bestBegan
		if best == tree.None || end > bestEnd || winsTie {
			best, bestEnd, bestBegan = top, end, began
		}
	}
	return r.pick(func(i int32) bool { return best != tree.None && r.top(i) == best && r.from(i) < now },
		func(i int32) uint64 { return min(r.end(i), now) })
}
