package critical

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// base is not a whole millisecond, so that timestamps count as precise.
const base = 1_000_500

// span returns a span with times relative to base.
func span(n, parent uint64, kind tree.Kind, start, end uint64) tree.Span {
	s := tree.Span{Kind: kind, Start: base + start, End: base + end}
	binary.BigEndian.PutUint64(s.ID[:], n)
	binary.BigEndian.PutUint64(s.Parent[:], parent)
	return s
}

func find(spans []tree.Span) (*tree.Tree, Path) {
	t := new(tree.Builder).Build(spans)
	return t, Find(t, nil)
}

// text renders a path as "1:0-10 -:10-12?", where "-" is a gap and "?" a warning.
func text(t *tree.Tree, p Path) string {
	var parts []string
	for _, s := range p.Segments {
		name := "-"
		if s.Span != tree.None {
			name = fmt.Sprint(number(t.Spans[s.Span].ID))
		}

		mark := ""
		if s.Warning != 0 {
			mark = "?"
		}

		parts = append(parts, fmt.Sprintf("%s:%d-%d%s", name, s.Start-base, s.End-base, mark))
	}
	return strings.Join(parts, " ")
}

func number(s id.Span) uint64 { return binary.BigEndian.Uint64(s[:]) }

func TestFind(t *testing.T) {
	const in, srv, cli, prod, cons = tree.Internal, tree.Server, tree.Client, tree.Producer, tree.Consumer
	for _, c := range []struct {
		name  string
		spans []tree.Span
		want  string
	}{
		{"single span", []tree.Span{span(1, 0, srv, 0, 10)}, "1:0-10"},
		{
			"sequential children",
			[]tree.Span{span(1, 0, srv, 0, 100), span(2, 1, in, 10, 30), span(3, 1, in, 40, 90)},
			"1:0-10 2:10-30 1:30-40 3:40-90 1:90-100",
		},
		{
			"concurrent children",
			[]tree.Span{span(1, 0, srv, 0, 100), span(2, 1, in, 10, 60), span(3, 1, in, 10, 90)},
			"1:0-10 3:10-90 1:90-100",
		},
		{
			"overlapping sibling is skipped",
			[]tree.Span{span(1, 0, srv, 0, 100), span(2, 1, in, 5, 20), span(3, 1, in, 15, 50), span(4, 1, in, 40, 90)},
			"1:0-5 2:5-20 1:20-40 4:40-90 1:90-100",
		},
		{
			"async child within the trace is skipped",
			[]tree.Span{span(1, 0, srv, 0, 100), span(2, 1, in, 10, 50), span(3, 2, in, 20, 80)},
			"1:0-10 2:10-50 1:50-100",
		},
		{
			"async child ends the trace",
			[]tree.Span{span(1, 0, srv, 0, 50), span(2, 1, in, 10, 40), span(3, 1, in, 20, 90)},
			"1:0-20 3:20-90",
		},
		{
			"queue time is a gap",
			[]tree.Span{span(1, 0, srv, 0, 50), span(2, 1, prod, 10, 12), span(3, 2, cons, 60, 90)},
			"1:0-10 2:10-12 -:12-60 3:60-90",
		},
		{
			"gap between roots",
			[]tree.Span{span(1, 0, srv, 0, 20), span(2, 0, srv, 30, 50)},
			"1:0-20? -:20-30? 2:30-50",
		},
		{
			"overlapping roots",
			[]tree.Span{span(1, 0, srv, 0, 40), span(2, 0, srv, 30, 50)},
			"1:0-30? 2:30-50",
		},
		{
			"nested root",
			[]tree.Span{span(1, 0, srv, 0, 100), span(2, 0, srv, 30, 50)},
			"1:0-100?",
		},
		{
			"orphan",
			[]tree.Span{span(1, 0, srv, 0, 20), span(2, 77, srv, 20, 50)},
			"1:0-20? 2:20-50",
		},
		{
			"server is clipped to client",
			[]tree.Span{span(1, 0, srv, 0, 100), span(2, 1, cli, 10, 50), span(3, 2, srv, 20, 60)},
			"1:0-10 2:10-20? 3:20-50? 1:50-100",
		},
		{
			"early child is clipped to parent",
			[]tree.Span{span(1, 0, srv, 10, 100), span(2, 1, srv, 0, 50)},
			"-:0-10? 2:10-50? 1:50-100?",
		},
		{
			"child entirely before parent",
			[]tree.Span{span(1, 0, srv, 50, 100), span(2, 1, srv, 0, 40)},
			"-:0-50? 1:50-100?",
		},
		{
			"cycle",
			[]tree.Span{span(1, 2, in, 0, 50), span(2, 1, in, 10, 40)},
			"1:0-10? 2:10-40? 1:40-50?",
		},
		{
			"negative duration",
			[]tree.Span{span(1, 0, srv, 0, 50), span(2, 1, in, 30, 20)},
			"1:0-50?",
		},
		{"no timestamps", []tree.Span{{ID: id.Span{1}}}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, p := find(c.spans)
			require.Equal(t, c.want, text(got, p))
		})
	}
}

func TestFindFollowsLinks(t *testing.T) {
	const in, srv, prod, cons = tree.Internal, tree.Server, tree.Producer, tree.Consumer
	for _, c := range []struct {
		name  string
		spans []tree.Span
		links []order.Link
		want  string
	}{
		{
			"consumer linked to producer",
			[]tree.Span{span(1, 0, srv, 0, 50), span(2, 1, prod, 10, 12), span(3, 0, cons, 60, 90)},
			[]order.Link{{From: 1, To: 2}},
			"1:0-10 2:10-12 -:12-60 3:60-90",
		},
		{
			"batch follows its last message",
			[]tree.Span{span(1, 0, srv, 0, 30), span(2, 1, prod, 10, 12), span(3, 1, prod, 20, 22), span(4, 0, cons, 40, 60)},
			[]order.Link{{From: 1, To: 3}, {From: 2, To: 3}},
			"1:0-10 2:10-12 1:12-20 3:20-22 -:22-40 4:40-60",
		},
		{
			"batch parented by its first message",
			[]tree.Span{span(1, 0, srv, 0, 30), span(2, 1, prod, 10, 12), span(3, 1, prod, 20, 22), span(4, 2, cons, 40, 60)},
			[]order.Link{{From: 2, To: 3}},
			"1:0-10 2:10-12 1:12-20 3:20-22 -:22-40 4:40-60",
		},
		{
			"link to a running span",
			[]tree.Span{span(1, 0, srv, 0, 100), span(2, 1, in, 10, 60), span(3, 0, in, 30, 150)},
			[]order.Link{{From: 1, To: 2}},
			"1:0-10 2:10-30 3:30-150",
		},
		{
			"running parent takes precedence",
			[]tree.Span{span(1, 0, srv, 0, 100), span(2, 0, in, 5, 20), span(3, 1, in, 30, 100)},
			[]order.Link{{From: 1, To: 2}},
			"1:0-30 3:30-100",
		},
		{
			"link to a later span is ignored",
			[]tree.Span{span(1, 0, srv, 0, 20), span(2, 0, in, 10, 50), span(3, 0, in, 30, 90)},
			[]order.Link{{From: 2, To: 1}},
			"1:0-10? 2:10-30? 3:30-90?",
		},
		{
			"batch of unrelated roots",
			[]tree.Span{span(1, 0, prod, 0, 20), span(2, 0, prod, 5, 25), span(3, 0, cons, 30, 50)},
			[]order.Link{{From: 0, To: 2}, {From: 1, To: 2}},
			"1:0-5? 2:5-25 -:25-30 3:30-50",
		},
		{
			"link cycle",
			[]tree.Span{span(1, 0, in, 0, 20), span(2, 0, in, 10, 20), span(3, 0, in, 10, 50)},
			[]order.Link{{From: 1, To: 2}, {From: 2, To: 1}, {From: 0, To: 1}},
			"1:0-10 3:10-50",
		},
		{
			"linked orphan remains uncertain",
			[]tree.Span{span(1, 0, srv, 0, 20), span(2, 77, in, 30, 50)},
			[]order.Link{{From: 0, To: 1}},
			"1:0-20? -:20-30? 2:30-50",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr := new(tree.Builder).Build(c.spans)
			require.Equal(t, c.want, text(tr, Find(tr, c.links)))
		})
	}
}

func TestSegmentWarnings(t *testing.T) {
	const in, srv, cli, cons = tree.Internal, tree.Server, tree.Client, tree.Consumer
	for _, c := range []struct {
		name  string
		spans []tree.Span
		want  []Warning
	}{
		{"nothing", []tree.Span{span(1, 0, srv, 0, 100), span(2, 1, in, 10, 60)}, []Warning{0, 0, 0}},
		{
			"orphan overlaps a child",
			[]tree.Span{span(1, 0, srv, 0, 100), span(2, 1, in, 10, 30), span(3, 1, in, 40, 80), span(4, 77, in, 50, 70)},
			[]Warning{0, 0, 0, Orphaned, 0},
		},
		{
			"orphan after an unlinked root",
			[]tree.Span{span(1, 0, srv, 0, 20), span(2, 0, in, 30, 50), span(3, 77, in, 60, 90)},
			[]Warning{Orphaned | Unlinked, Orphaned | Unlinked, Orphaned, Orphaned, 0},
		},
		{
			"several detached trees",
			[]tree.Span{span(1, 0, srv, 0, 100), span(2, 0, in, 10, 30), span(3, 3, in, 20, 25), span(4, 77, in, 60, 70), span(5, 1, in, 40, 50)},
			[]Warning{Unlinked | Circular, 0, Orphaned},
		},
		{"only a cycle", []tree.Span{span(2, 3, in, 10, 30), span(3, 2, in, 15, 20)}, []Warning{Circular, Circular, Circular}},
		{"concurrent cycle", []tree.Span{span(1, 0, srv, 0, 100), span(2, 3, in, 10, 30), span(3, 2, in, 15, 20)}, []Warning{Circular}},
		{
			"child without an end",
			[]tree.Span{span(1, 0, srv, 0, 100), span(2, 1, in, 10, 30), {ID: id.Span{9}, Parent: span(1, 0, 0, 0, 0).ID, Start: base + 50}},
			[]Warning{0, 0, Unmeasured},
		},
		{
			"root without timestamps",
			[]tree.Span{{ID: span(1, 0, 0, 0, 0).ID}, span(2, 1, in, 10, 30), span(3, 1, in, 40, 50)},
			[]Warning{Unmeasured, Unmeasured, 0},
		},
		{
			"server starts after client ends",
			[]tree.Span{span(1, 0, srv, 0, 100), span(2, 1, cli, 10, 50), span(3, 2, srv, 60, 90)},
			[]Warning{0, Skewed, 0},
		},
		{
			"server ends slightly after client",
			[]tree.Span{span(1, 0, srv, 0, 100), span(2, 1, cli, 10, 50), span(3, 2, srv, 20, 51)},
			[]Warning{0, 0, 0, 0},
		},
		{
			"consumer runs during producer",
			[]tree.Span{span(1, 0, tree.Producer, 0, 100), span(2, 1, cons, 10, 50), span(3, 2, in, 20, 40)},
			[]Warning{0, Unawaited, Unawaited, Unawaited, 0},
		},
		{
			"nested consumers",
			[]tree.Span{span(1, 0, cons, 0, 100), span(2, 1, cons, 10, 50)},
			[]Warning{0, 0, 0},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, p := find(c.spans)
			var got []Warning
			for _, s := range p.Segments {
				got = append(got, s.Warning)
			}
			require.Equal(t, c.want, got)
		})
	}

	tr := new(tree.Builder).Build([]tree.Span{span(1, 0, srv, 0, 100), span(2, 1, in, 10, 60), span(3, 2, in, 20, 40)})
	require.Equal(t, "1:0-10 2:10-20? 3:20-40? 2:40-60? 1:60-100", text(tr, Find(tr, nil, 1)), "guessed spans and their descendants must be marked")
}

func TestPathCoversTrace(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		spans := rapid.SliceOfN(anySpan(), 1, 14).Draw(t, "spans")
		tr, p := find(spans)
		requireCovers(t, tr, p)
	})
}

func TestPathIgnoresInputOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		spans := distinct(rapid.SliceOfN(anySpan(), 1, 10).Draw(t, "spans"))
		one, p := find(spans)
		two, q := find(rapid.Permutation(spans).Draw(t, "shuffled"))
		require.Equal(t, text(one, p), text(two, q))
	})
}

func TestNonCriticalLeafDoesNotAffectPath(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		spans := nested(t)
		tr, p := find(spans)
		on := make(map[int32]bool)

		for _, s := range p.Segments {
			on[s.Span] = true
		}

		for i := range spans {
			if on[int32(i)] || len(tr.Children(int32(i))) > 0 {
				continue
			}

			rest := append(append([]tree.Span{}, spans[:i]...), spans[i+1:]...)
			other, q := find(rest)
			require.Equal(t, text(tr, p), text(other, q))
		}
	})
}

// nested generates a single-rooted trace with distinct end times and no child starting before its
// parent.
func nested(t *rapid.T) []tree.Span {
	n := rapid.IntRange(1, 9).Draw(t, "n")
	ends := rapid.Permutation(seq(60, 60+4*n)).Draw(t, "ends")
	spans := []tree.Span{span(1, 0, tree.Internal, 0, uint64(ends[0]))}
	for i := 1; i < n; i++ {
		p := rapid.IntRange(0, i-1).Draw(t, "parent")
		start := rapid.Uint64Range(spans[p].Start-base, 59).Draw(t, "start")
		end := uint64(ends[i])
		if early := start + uint64(i) + 1; rapid.Bool().Draw(t, "short") && early < 60 && !taken(spans, base+early) {
			end = early
		}

		spans = append(spans, span(uint64(i+1), uint64(p+1), tree.Internal, start, end))
	}
	return spans
}

func taken(spans []tree.Span, end uint64) bool {
	for _, s := range spans {
		if s.End == end {
			return true
		}
	}
	return false
}

func seq(from, to int) []int {
	var s []int
	for i := from; i < to; i++ {
		s = append(s, i)
	}
	return s
}

func anySpan() *rapid.Generator[tree.Span] {
	return rapid.Custom(func(t *rapid.T) tree.Span {
		s := span(rapid.Uint64Range(1, 10).Draw(t, "id"), rapid.Uint64Range(0, 12).Draw(t, "parent"),
			tree.Kind(rapid.IntRange(1, 5).Draw(t, "kind")), rapid.Uint64Range(0, 20).Draw(t, "start"),
			rapid.Uint64Range(0, 20).Draw(t, "end"))
		if rapid.IntRange(0, 9).Draw(t, "untimed") == 0 {
			s.Start = 0
		}
		if rapid.IntRange(0, 9).Draw(t, "endless") == 0 {
			s.End = 0
		}
		return s
	})
}

func distinct(spans []tree.Span) []tree.Span {
	type key struct {
		id   id.Span
		kind tree.Kind
	}
	seen := make(map[key]bool)
	var out []tree.Span

	for _, s := range spans {
		if k := (key{s.ID, s.Kind}); !seen[k] {
			seen[k], out = true, append(out, s)
		}
	}
	return out
}

func BenchmarkFind1kSpans(b *testing.B) {
	spans := []tree.Span{span(1, 0, tree.Server, 0, 10000)}
	for i := uint64(2); i <= 1000; i++ {
		spans = append(spans, span(i, i/3+1, tree.Internal, i, 9000-i))
	}

	t := new(tree.Builder).Build(spans)
	for b.Loop() {
		Find(t, nil)
	}
}
