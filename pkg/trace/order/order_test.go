package order

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/trace/tree"
)

const base = 1000

func span(n, parent uint64, kind tree.Kind, start, end uint64) tree.Span {
	s := tree.Span{Start: base + start, End: base + end, Kind: kind}
	binary.BigEndian.PutUint64(s.ID[:], n)
	binary.BigEndian.PutUint64(s.Parent[:], parent)
	return s
}

func build(spans ...tree.Span) *tree.Tree { return new(tree.Builder).Build(spans) }

// concurrent reports whether the starts of two spans are unordered.
func concurrent(o *Order, i, j int32) bool {
	return !o.Before(Start(i), Start(j)) && !o.Before(Start(j), Start(i))
}

func TestBeforeFollowsForksAndJoins(t *testing.T) {
	o := New(build(
		span(1, 0, tree.Server, 0, 100),
		span(2, 1, tree.Client, 10, 20),
		span(3, 1, tree.Client, 20, 40),
		span(4, 1, tree.Client, 30, 50),
		span(5, 2, tree.Server, 12, 18),
		span(6, 1, tree.Internal, 60, 150), // outlives its parent
		span(7, 1, tree.Internal, 160, 170),
	), nil)
	for _, c := range []struct {
		name string
		a, b Moment
		want bool
	}{
		{"a parent begins before its child", Start(0), Start(1), true},
		{"a child does not begin before its parent", Start(1), Start(0), false},
		{"an awaited span ends before its ancestor", End(4), End(0), true},
		{"sequential calls are ordered", End(4), Start(2), true},
		{"overlapping calls are unordered", Start(2), Start(3), false},
		{"an event before a call", Moment{0, base + 5}, Start(4), true},
		{"an event after a call", End(4), Moment{0, base + 25}, true},
		{"an event during a call is not after it", End(4), Moment{0, base + 15}, false},
		{"an async child does not join its parent", End(5), End(0), false},
		{"an async child does not precede its siblings", Start(5), Start(6), false},
		{"a late child starts after its parent ends", End(0), Start(6), true},
		{"the relation is irreflexive", Start(1), Start(1), false},
	} {
		require.Equal(t, c.want, o.Before(c.a, c.b), c.name)
	}
	require.True(t, concurrent(o, 2, 3))
	require.False(t, concurrent(o, 1, 2))
}

func TestLinksOrderSeparateTrees(t *testing.T) {
	tr := build(
		span(1, 0, tree.Producer, 0, 10), span(2, 1, tree.Internal, 2, 3),
		span(3, 0, tree.Consumer, 20, 30), span(4, 3, tree.Internal, 22, 23),
	)
	o := New(tr, nil)
	require.True(t, concurrent(o, 0, 3))
	o = New(tr, []Link{{0, 2}, {3, 1}})
	require.True(t, o.Before(Start(0), End(3)))
	require.True(t, concurrent(o, 1, 3))
	require.Equal(t, []Link{{3, 1}}, o.Rejected)
}

func TestServerIsMovedIntoClient(t *testing.T) {
	spans := []tree.Span{
		span(1, 0, tree.Server, 100, 200), span(2, 1, tree.Client, 110, 130), span(3, 2, tree.Server, 150, 160),
		span(4, 3, tree.Internal, 152, 158), span(5, 1, tree.Client, 140, 150),
	}
	o := New(build(spans...), nil)
	require.Equal(t, []Move{{Span: 2, By: -30}}, o.Moved)
	require.Equal(t, time.Duration(-30), o.Shift(3), "descendants must move too")
	require.True(t, o.Before(End(3), Start(4)))
	spans[2].End = base + 180 // the client timed out
	o = New(build(spans...), nil)
	require.Empty(t, o.Moved)
	require.False(t, o.Before(End(3), Start(4)))
}

func TestMatchesVectorClocks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		spans, links := drawTrace(t)
		tr := build(spans...)
		o := New(tr, links)
		r := newReference(tr, spans, links, o.Rejected, nil)
		vectorClocks := r.vectorClocks()

		for x, a := range r.moments {
			for y, b := range r.moments {
				require.Equal(t, vectorClocks(x, y), o.Before(a, b), "%v before %v", a, b)
			}
		}
	})
}

func TestProducerPrecedesConsumers(t *testing.T) {
	tr := build(
		span(1, 0, tree.Producer, 0, 10), span(2, 0, tree.Producer, 50, 60), span(3, 1, tree.Consumer, 11, 12),
		span(4, 0, tree.Consumer, 20, 30), span(5, 0, tree.Consumer, 21, 30), span(6, 0, tree.Server, 21, 30),
	)
	messageIDs := []string{"m", "m", "m", "m", "", "m"}
	links := Messages(tr, func(i int32) string { return messageIDs[i] })
	require.Equal(t, []Link{{0, 3}}, links)
	require.True(t, New(tr, links).Before(Start(0), Start(3)))
	require.Empty(t, Messages(build(span(1, 0, tree.Consumer, 0, 10)), func(int32) string { return "m" }))
}

func TestLinksUseCorrectedTimes(t *testing.T) {
	tr := build(span(1, 0, tree.Producer, 200, 210), span(2, 0, tree.Consumer, 120, 130), span(3, 2, tree.Internal, 121, 125))
	links := []Link{{0, 1}}
	require.Equal(t, links, New(tr, links).Rejected)
	o := WithClocks(tr, links, []Clock{{Ahead: 10}, {Ahead: -90}, {}})
	require.Empty(t, o.Rejected)
	require.True(t, o.Before(Start(0), End(2)))
	require.Equal(t, time.Duration(-10), o.Shift(0))
	require.Equal(t, time.Duration(90), o.Shift(2))
}

func TestClockUncertaintyWeakensOrder(t *testing.T) {
	tr := build(
		span(1, 0, tree.Producer, 0, 10),
		span(2, 1, tree.Consumer, 120, 130), span(3, 1, tree.Consumer, 134, 150), span(4, 3, tree.Internal, 135, 140), span(5, 3, tree.Internal, 141, 142),
		span(6, 1, tree.Consumer, 36, 60),
	)
	at := func(uncertainty time.Duration) *Order {
		return WithClocks(tr, nil, []Clock{{}, {100, uncertainty}, {100, uncertainty}, {}, {}, {0, 0}})
	}
	shapes := func(o *Order) (all []Shape) {
		for _, s := range o.Sections() {
			all = append(all, s.Shape)
		}
		return all
	}
	// The consumers outlive their parent and run at 20-30, 34-50 and 36-60 after correction.
	require.Equal(t, []Shape{Parallel, Sequential}, shapes(at(0)))
	require.Equal(t, []Shape{Parallel, Sequential}, shapes(at(6)))
	require.Equal(t, []Shape{Concurrent, Sequential}, shapes(at(20)), "an uncertain overlap is not parallel")
	o := at(Unbounded)
	require.True(t, o.Before(End(3), Start(4)), "these spans share a clock")
	require.True(t, o.Before(Start(0), Start(4)), "ancestry does not depend on clocks")
	require.False(t, o.Before(End(0), Start(1)))
	require.True(t, New(tr, nil).Before(End(0), Start(1)))
}

func TestSections(t *testing.T) {
	spans := []tree.Span{
		span(1, 0, tree.Server, 0, 100),
		span(2, 1, tree.Internal, 0, 10), span(3, 1, tree.Internal, 10, 20),
		span(4, 1, tree.Client, 30, 50), span(5, 1, tree.Client, 40, 60),
		span(6, 4, tree.Server, 32, 48),
		span(7, 1, tree.Internal, 70, 110), span(8, 1, tree.Internal, 120, 130),
	}
	spans[5].Service = 1
	require.Equal(t, []Section{
		{Parent: 0, Spans: []int32{1, 2}, Shape: Sequential},
		{Parent: 0, Spans: []int32{3, 4}, Shape: Parallel, Distributed: true},
		{Parent: 0, Spans: []int32{6, 7}, Shape: Concurrent},
		{Parent: 3, Spans: []int32{5}, Shape: Sequential, Distributed: true},
	}, New(build(spans...), nil).Sections())
	require.Equal(t, "parallel", Parallel.String())
}

// drawTrace generates traces with frequent ties, several roots, skew and invalid timestamps.
func drawTrace(t *rapid.T) ([]tree.Span, []Link) {
	n := rapid.IntRange(1, 12).Draw(t, "n")
	spans := make([]tree.Span, n)
	for i := range spans {
		parent := rapid.IntRange(0, i).Draw(t, "parent")
		start := rapid.Uint64Range(0, 12).Draw(t, "start")
		s := span(uint64(i+1), uint64(parent), tree.Kind(rapid.IntRange(1, 5).Draw(t, "kind")), start, start+rapid.Uint64Range(0, 12).Draw(t, "length"))
		switch rapid.IntRange(0, 15).Draw(t, "fault") {
		case 0:
			s.Start = 0
		case 1:
			s.End = 0
		case 2:
			s.Start, s.End = 0, 0
		case 3:
			s.End = s.Start - 1
		}

		spans[i] = s
	}

	links := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Link {
		return Link{int32(rapid.IntRange(0, n-1).Draw(t, "from")), int32(rapid.IntRange(0, n-1).Draw(t, "to"))}
	}), 0, 4).Draw(t, "links")
	return spans, links
}

func TestMatchesTransitiveClosure(t *testing.T) {
	one := func(t *rapid.T) {
		spans, links := drawTrace(t)
		tr := build(spans...)
		var clocks []Clock
		if rapid.Bool().Draw(t, "known clocks") {
			clocks = rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Clock {
				return Clock{Ahead: time.Duration(rapid.IntRange(-5, 5).Draw(t, "ahead")), Uncertainty: rapid.SampledFrom([]time.Duration{0, 0, 1, 3, Unbounded}).Draw(t, "unsure")}
			}), len(spans), len(spans)).Draw(t, "clocks")
		}

		o := WithClocks(tr, links, clocks)
		r := newReference(tr, spans, links, o.Rejected, clocks)
		for x, a := range r.moments {
			for y, b := range r.moments {
				want := r.before[x]>>y&1 == 1
				isCycle := want && r.before[y]>>x&1 == 1
				if want != o.Before(a, b) || isCycle {
					t.Fatalf("%v before %v: want %v and no cycles", a, b, want)
				}
			}
		}

		for _, l := range o.Rejected { // only backward or simultaneous links may be rejected
			require.True(t, r.from[l.From] > r.from[l.To] || r.from[l.From] == r.from[l.To], l)
		}

		for _, s := range o.Sections() {
			for k := 1; k < len(s.Spans); k++ {
				ordered := o.implied(End(s.Spans[k-1]), Start(s.Spans[k]))
				require.False(t, s.Shape == Sequential && !ordered)
			}
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		for range 30 {
			one(t)
		}
	})
}

func TestOrderIgnoresInputOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		spans, _ := drawTrace(t)
		at := rapid.Permutation(sequence(len(spans))).Draw(t, "order")
		moved := make([]tree.Span, len(spans))
		for i, to := range at {
			moved[to] = spans[i]
		}

		one, two := New(build(spans...), nil), New(build(moved...), nil)
		for i := range spans {
			for j := range spans {
				require.Equal(t, one.Before(End(int32(i)), Start(int32(j))), two.Before(End(int32(at[i])), Start(int32(at[j]))))
			}
		}
	})
}

func sequence(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}

func TestExtremeTimestamps(t *testing.T) {
	spans := []tree.Span{
		{ID: id.Span{1}, Kind: tree.Client, Start: 1, End: math.MaxUint64},
		{ID: id.Span{2}, Parent: id.Span{1}, Kind: tree.Server, Start: math.MaxUint64 - 1, End: math.MaxUint64},
		{ID: id.Span{3}, Parent: id.Span{2}, Kind: tree.Client, Start: 1, End: 2},
	}
	o := New(build(spans...), nil)
	require.True(t, o.Before(Start(0), Start(2)))
	require.False(t, o.Before(Start(2), Start(0)))
}

// large returns a trace of 100,000 spans with fan-outs and chains.
func large() []tree.Span {
	rng := rand.New(rand.NewPCG(1, 2))
	spans := []tree.Span{span(1, 0, tree.Server, 0, 1<<40)}
	for i := uint64(2); i <= 100_000; i++ {
		parent := rng.Uint64N(i-1) + 1
		if i%3 == 0 {
			parent = i - 1
		}

		p := spans[parent-1]
		length := p.End - p.Start
		start := p.Start - base + rng.Uint64N(length/2+1)
		s := span(i, parent, tree.Kind(i%3+1), start, start+rng.Uint64N(length/2+1))
		s.Service = int32(i % 20)
		spans = append(spans, s)
	}
	return spans
}

func BenchmarkOrder100kSpans(b *testing.B) {
	tr := build(large()...)
	for b.Loop() {
		New(tr, nil).Sections()
	}
}

func BenchmarkBefore(b *testing.B) {
	tr := build(large()...)
	rng := rand.New(rand.NewPCG(3, 4))
	for name, links := range map[string][]Link{"tree": nil, "a thousand links": someLinks(rng, 1000)} {
		b.Run(name, func(b *testing.B) {
			o := New(tr, links)
			for b.Loop() {
				o.Before(End(rng.Int32N(100_000)), Start(rng.Int32N(100_000)))
			}
		})
	}
}

func someLinks(rng *rand.Rand, n int) (links []Link) {
	for range n {
		links = append(links, Link{rng.Int32N(100_000), rng.Int32N(100_000)})
	}
	return links
}
