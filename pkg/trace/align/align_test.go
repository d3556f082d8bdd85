package align

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/trace/flame"
	"github.com/triflow/triflow/pkg/trace/tree"
)

const base = 1_000_000

// testSpan has times relative to base.
type testSpan struct {
	n, parent  uint64
	name       string
	start, end uint64
}

func trace(all ...testSpan) Trace {
	var spans []tree.Span
	for _, m := range all {
		s := tree.Span{Kind: tree.Internal, Start: base + m.start, End: base + m.end}
		binary.BigEndian.PutUint64(s.ID[:], m.n)
		binary.BigEndian.PutUint64(s.Parent[:], m.parent)
		spans = append(spans, s)
	}
	return Trace{Tree: new(tree.Builder).Build(spans), Frame: func(i int32) flame.Frame { return flame.Frame{Service: "s", Operation: all[i].name} }}
}

// text renders one indented line per node, with span counts and critical path times.
func text(c Comparison) string {
	var b strings.Builder
	for _, n := range c.Nodes {
		fmt.Fprintf(&b, "%s%s %d>%d %d>%d", strings.Repeat(" ", n.Depth), n.Operation, n.Spans[0], n.Spans[1], n.Path[0], n.Path[1])
		if n.Moved {
			b.WriteString(" moved")
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func TestCompareMatchesNodes(t *testing.T) {
	before := trace(testSpan{1, 0, "GET", 0, 100}, testSpan{2, 1, "cart", 10, 30}, testSpan{3, 2, "SELECT", 15, 20}, testSpan{4, 1, "pay", 40, 90}, testSpan{5, 4, "bank", 50, 80})
	for _, c := range []struct {
		name  string
		after Trace
		want  string
	}{
		{"identical", before, "GET 1>1 30>30\n cart 1>1 15>15\n  SELECT 1>1 5>5\n pay 1>1 20>20\n  bank 1>1 30>30\n"},
		{
			"more and slower calls",
			trace(testSpan{1, 0, "GET", 0, 150}, testSpan{2, 1, "cart", 10, 80}, testSpan{3, 2, "SELECT", 15, 20}, testSpan{6, 2, "SELECT", 20, 70},
				testSpan{4, 1, "pay", 90, 140}, testSpan{5, 4, "bank", 100, 130}),
			"GET 1>1 30>30\n cart 1>1 15>15\n  SELECT 1>2 5>55\n pay 1>1 20>20\n  bank 1>1 30>30\n",
		},
		{
			"added layer and removed call",
			trace(testSpan{1, 0, "GET", 0, 100}, testSpan{2, 1, "proxy", 35, 95}, testSpan{4, 2, "pay", 40, 90}, testSpan{5, 4, "bank", 50, 80}),
			"GET 1>1 30>40\n cart 1>0 15>0\n  SELECT 1>0 5>0\n pay 1>1 20>20 moved\n  bank 1>1 30>30\n proxy 0>1 0>10\n",
		},
		{
			"renamed layer",
			trace(testSpan{1, 0, "GET", 0, 100}, testSpan{2, 1, "basket", 10, 30}, testSpan{3, 2, "SELECT", 15, 20}, testSpan{4, 1, "pay", 40, 90}, testSpan{5, 4, "bank", 50, 80}),
			"GET 1>1 30>30\n cart 1>0 15>0\n  SELECT 1>1 5>5 moved\n pay 1>1 20>20\n  bank 1>1 30>30\n basket 0>1 0>15\n",
		},
	} {
		t.Run(c.name, func(t *testing.T) { require.Equal(t, c.want, text(Compare(before, c.after))) })
	}
}

func TestPairFollowsCallOrder(t *testing.T) {
	calls := func(slow int) Trace {
		all, at := []testSpan{{1, 0, "GET", 0, 500}}, uint64(0)
		for i := range 4 {
			duration := uint64(10)
			if i == slow {
				duration = 200
			}

			all, at = append(all, testSpan{uint64(i + 2), 1, "SELECT", at, at + duration}), at+duration
		}
		return trace(all...)
	}
	require.Equal(t, [2]int32{3, 3}, Compare(calls(-1), calls(2)).Nodes[1].Pair)
}

func TestTopDifferencesIncludesAncestors(t *testing.T) {
	spans := []testSpan{{1, 0, "GET", 0, 5000}}
	for i := range uint64(300) {
		spans = append(spans, testSpan{2 + 2*i, 1, fmt.Sprint("call ", i), 10 * i, 10*i + 8}, testSpan{3 + 2*i, 2 + 2*i, "SELECT", 10 * i, 10*i + 2})
	}

	before := trace(spans...)
	spans[400].end += 3
	c := Compare(before, trace(spans...))
	require.Len(t, c.Nodes, 601)
	list := c.TopDifferences(200)
	require.LessOrEqual(t, len(list), 200)
	require.Equal(t, "GET", list[0].Operation)
	require.Contains(t, text(Comparison{Nodes: list}), " call 199 1>1 6>3\n  SELECT 1>1 2>5\n")
	require.Len(t, c.TopDifferences(601), 601)
}

func anyTrace(t *rapid.T, label string) Trace {
	var all []testSpan
	for i := range rapid.IntRange(0, 12).Draw(t, label) {
		start := rapid.Uint64Range(0, 50).Draw(t, "start")
		all = append(all, testSpan{
			uint64(i + 1), rapid.Uint64Range(0, 12).Draw(t, "parent"), string('a' + rune(rapid.IntRange(0, 4).Draw(t, "name"))),
			start, start + rapid.Uint64Range(0, 50).Draw(t, "took"),
		})
	}
	return trace(all...)
}

func TestPathTimesSumToDuration(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		traces := [2]Trace{anyTrace(t, "before"), anyTrace(t, "after")}
		c := Compare(traces[0], traces[1])
		for side, tr := range traces {
			spans, duration := 0, c.Gaps[side]
			for _, n := range c.Nodes {
				require.Positive(t, n.Spans[0]+n.Spans[1])
				spans += n.Spans[side]
				duration += n.Path[side]
			}
			require.Len(t, tr.Tree.Spans, spans)
			require.Equal(t, tr.Tree.End-tr.Tree.Start, duration)
		}

		for _, n := range Compare(traces[0], traces[0]).Nodes {
			require.Equal(t, []any{n.Spans[0], n.Path[0], false}, []any{n.Spans[1], n.Path[1], n.Moved})
		}
	})
}

// large returns a trace of n spans with the given number of distinct names.
func large(n, names int) Trace {
	all := []testSpan{{1, 0, "0", 0, uint64(2 * n)}}
	for i := 2; i <= n; i++ {
		parent := uint64(i - 1)
		if i%50 == 0 {
			parent = uint64(i/100 + 1)
		}

		all = append(all, testSpan{uint64(i), parent, fmt.Sprint(i * 7 % names), uint64(i), uint64(2*n - i)})
	}
	return trace(all...)
}

func BenchmarkCompare100kSpans(b *testing.B) {
	for _, names := range []int{10, 1000, 100_000} {
		one, other := large(100_000, names), large(100_000, names-1)
		b.Run(fmt.Sprint("names=", names), func(b *testing.B) {
			for b.Loop() {
				Compare(one, other)
			}
		})
	}
}
