package flame

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/pprof/profile"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/trace/critical"
	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/tree"
)

func span(n, parent, start, end uint64) tree.Span {
	s := tree.Span{Start: 1000 + start, End: 1000 + end, Kind: tree.Internal}
	binary.BigEndian.PutUint64(s.ID[:], n)
	binary.BigEndian.PutUint64(s.Parent[:], parent)
	return s
}

func build(spans ...tree.Span) *tree.Tree { return new(tree.Builder).Build(spans) }

// shop returns a 12 ms trace with two overlapping children.
func shop() *tree.Tree {
	const ms = 1_000_000
	return build(span(1, 0, 0, 12*ms), span(2, 1, 2*ms, 10*ms), span(3, 1, 6*ms, 11*ms))
}

func shopFrame(i int32) Frame { return Frame{"shop", []string{"buy", "a;b", "<pay>"}[i]} }

func TestConcurrentSpansShareTime(t *testing.T) {
	require.Equal(t, []float64{3e6, 6e6, 3e6}, AttributeTime(shop()))
}

func TestAttributedTimeEqualsCoveredTime(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var spans []tree.Span
		for n := range rapid.Uint64Range(0, 15).Draw(t, "n") {
			start := rapid.Uint64Range(0, 20).Draw(t, "start")
			spans = append(spans, span(n+1, rapid.Uint64Range(0, 16).Draw(t, "parent"), start, rapid.Uint64Range(0, 30).Draw(t, "end")))
		}

		tr := build(spans...)
		want, covered := make([]float64, len(spans)), 0.0
		for at := uint64(1000); at < 1040; at++ {
			var active []int
			for i, s := range tr.Spans {
				runs := func(s tree.Span) bool { return s.Start <= at && at < s.End }
				waits := false
				for _, c := range tr.Children(int32(i)) {
					waits = waits || runs(tr.Spans[c])
				}
				if runs(s) && !waits {
					active = append(active, i)
				}
			}

			for _, i := range active {
				want[i] += 1 / float64(len(active))
			}

			covered += float64(min(len(active), 1))
		}

		g, sum := new(Graph), 0.0
		g.Add(tr, 1, func(i int32) Frame { return Frame{Service: fmt.Sprint(i % 3)} })

		for _, n := range g.Profile().Nodes {
			if sum += n.Self; n.Depth == 0 {
				covered -= n.Total
			}
		}
		require.InDeltaSlice(t, want, AttributeTime(tr), 1e-9)
		require.InDelta(t, 0, covered, 1e-9)
	})
}

func TestGraphSumsWeightedStacks(t *testing.T) {
	g := new(Graph)
	g.Add(shop(), 1, shopFrame)
	g.Add(shop(), 3, shopFrame)
	require.Equal(t, []Node{
		{Frame: Frame{"shop", "buy"}, Self: 12e6, Total: 48e6, Spans: 4},
		{Frame: Frame{"shop", "<pay>"}, Depth: 1, Self: 12e6, Total: 12e6, Spans: 4},
		{Frame: Frame{"shop", "a;b"}, Depth: 1, Self: 24e6, Total: 24e6, Spans: 4},
	}, g.Profile().Nodes)
}

func compared() Profile {
	now, baseline := new(Graph), new(Graph)
	now.Add(shop(), 2, shopFrame)
	baseline.Add(shop(), 1, shopFrame)
	baseline.Add(shop(), 1, func(i int32) Frame { return Frame{"shop", []string{"buy", "gone", "<pay>"}[i]} })
	baseline.Add(shop(), 2, shopFrame)
	return now.Diff(baseline)
}

func TestDiffNormalizesByTraceCount(t *testing.T) {
	require.Equal(t, []Node{
		{Frame: Frame{"shop", "buy"}, Self: 6e6, Total: 24e6, BaselineSelf: 6e6, BaselineTotal: 24e6, Spans: 2},
		{Frame: Frame{"shop", "<pay>"}, Depth: 1, Self: 6e6, Total: 6e6, BaselineSelf: 6e6, BaselineTotal: 6e6, Spans: 2},
		{Frame: Frame{"shop", "a;b"}, Depth: 1, Self: 12e6, Total: 12e6, BaselineSelf: 9e6, BaselineTotal: 9e6, Spans: 2},
		{Frame: Frame{"shop", "gone"}, Depth: 1, BaselineSelf: 3e6, BaselineTotal: 3e6},
	}, compared().Nodes)
	var out bytes.Buffer
	require.NoError(t, compared().Folded(&out))
	require.Equal(t, `shop buy 6000000 6000000
shop buy;shop <pay> 6000000 6000000
shop buy;shop a:b 9000000 12000000
shop buy;shop gone 3000000 0
`, out.String())
}

func TestPProf(t *testing.T) {
	var out bytes.Buffer
	require.NoError(t, compared().PProf(&out))
	p, err := profile.Parse(&out)
	require.NoError(t, err)
	require.NoError(t, p.CheckValid())

	got := map[string]int64{}
	for _, s := range p.Sample {
		got[s.Location[0].Line[0].Function.Name] += s.Value[1]
	}
	require.Equal(t, map[string]int64{"shop buy": 0, "shop <pay>": 0, "shop a;b": 3e6, "shop gone": -3e6}, got)
}

func TestSpeedscope(t *testing.T) {
	var out bytes.Buffer
	require.NoError(t, compared().Speedscope(&out))
	var file speedscope
	require.NoError(t, json.Unmarshal(out.Bytes(), &file))
	var open []speedscopeEvent
	duration := map[string]int64{}
	for _, e := range file.Profiles[0].Events {
		if e.Type == "O" {
			open = append(open, e)
			continue
		}

		last := open[len(open)-1]
		require.Equal(t, last.Frame, e.Frame)
		duration[file.Shared.Frames[e.Frame].Name] = e.At - last.At
		open = open[:len(open)-1]
	}
	require.Empty(t, open)
	require.Equal(t, map[string]int64{"shop buy": 24e6, "shop <pay>": 6e6, "shop a;b": 12e6, "shop gone": 0}, duration)
	require.EqualValues(t, 24e6, file.Profiles[0].End)
}

func TestSVG(t *testing.T) {
	for _, p := range []Profile{compared(), {}} {
		var out bytes.Buffer
		require.NoError(t, p.SVG(&out))

		boxes := 0
		for d := xml.NewDecoder(strings.NewReader(out.String())); ; {
			token, err := d.Token()
			if errors.Is(err, io.EOF) {
				break
			}
			require.NoError(t, err)
			if start, ok := token.(xml.StartElement); ok && start.Name.Local == "title" {
				boxes++
			}
		}
		require.Equal(t, max(len(p.Nodes)-1, 0), boxes, "a removed frame has no box")
	}
}

func TestDepthLimit(t *testing.T) {
	var spans []tree.Span
	for n := range uint64(2000) {
		spans = append(spans, span(n+1, n, n, 4000-n))
	}

	g := new(Graph)
	g.Add(build(spans...), 1, func(int32) Frame { return Frame{"a", "b"} })
	nodes := g.Profile().Nodes
	require.Len(t, nodes, MaxDepth)
	require.InDelta(t, 4000, nodes[0].Total, 1e-6)
}

// Measures tree building, ordering, critical path and flame graph together.
func BenchmarkAnalyze100kSpans(b *testing.B) {
	rng := rand.New(rand.NewPCG(1, 2))
	spans := []tree.Span{span(1, 0, 0, 1<<40)}
	for i := uint64(2); i <= 100_000; i++ {
		p := rng.Uint64N(i-1) + 1
		start := spans[p-1].Start - 1000 + rng.Uint64N(spans[p-1].End-spans[p-1].Start+1)/2
		spans = append(spans, span(i, p, start, start+rng.Uint64N(1<<30)))
	}

	for b.Loop() {
		t := build(spans...)
		order.New(t, nil).Sections()
		critical.Find(t, nil)

		g := new(Graph)
		g.Add(t, 1, func(i int32) Frame { return Frame{"service", "operation"} })
		g.Profile()
	}
}

func TestText(t *testing.T) {
	g := new(Graph)
	g.Add(shop(), 1, shopFrame)
	require.Equal(t, []string{
		"|shop buy 100% ---------------------------------",
		"|<pay> 25% -|a;b 50% ---------------",
	}, g.Profile().Text(48))

	baseline := new(Graph)
	baseline.Add(build(span(1, 0, 0, 12)), 1, func(int32) Frame { return Frame{"shop", "buy"} })
	require.Equal(t, "|<pay> +25% |a;b +50% --------------", g.Diff(baseline).Text(48)[1])
	require.Empty(t, Profile{}.Text(48))
}

func TestTextFitsWidth(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := new(Graph)
		for n := range rapid.Uint64Range(1, 15).Draw(t, "n") {
			start := rapid.Uint64Range(0, 20).Draw(t, "start")
			tr := build(span(1, 0, start, start+30), span(2, 1, start+n, start+2*n))
			g.Add(tr, 1, func(i int32) Frame { return Frame{fmt.Sprint(n), "日本\t\x1b"} })
		}

		width := rapid.IntRange(1, 100).Draw(t, "width")
		for _, line := range g.Profile().Text(width) {
			require.LessOrEqual(t, len([]rune(line)), width)
			require.NotContains(t, line, "\t")
			require.NotContains(t, line, "\x1b")
		}
	})
}

func TestTransitIsNotShownAsSelfTime(t *testing.T) {
	client, server, query := span(1, 0, 0, 12e6), span(2, 1, 7e6, 12e6), span(3, 2, 8e6, 10e6)
	client.Kind, server.Kind, query.Kind = tree.Client, tree.Server, tree.Client
	var g Graph
	g.Add(build(client, server, query), 1, shopFrame)
	var svg strings.Builder
	require.NoError(t, g.Diff(&g).SVG(&svg))
	require.Contains(t, svg.String(), "self 0s, network or queueing 7ms; baseline 12ms, self 0s, network or queueing 7ms")
	require.Zero(t, g.Profile().Nodes[2].Transit, "a call without a server span")
}
