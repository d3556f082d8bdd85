package critical

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// msSpan returns a span with times in milliseconds after a whole second.
func msSpan(n, parent uint64, kind tree.Kind, start, end float64) tree.Span {
	s := span(n, parent, kind, 0, 0)
	s.Start, s.End = uint64(math.Round(1e9+start*1e6)), uint64(math.Round(1e9+end*1e6))
	return s
}

func TestImpreciseTimestamps(t *testing.T) {
	const in, srv, cli = tree.Internal, tree.Server, tree.Client
	failed := func(s tree.Span) tree.Span { s.Failed = true; return s }
	connect := func(s tree.Span) tree.Span { s.Connect = true; return s }
	type spans = []tree.Span
	// Every trace has the root 1 from 0 to 100 ms. millis is the time of span 9 on the path.
	for name, c := range map[string]struct {
		spans     spans
		millis    float64
		uncertain bool
	}{
		"overrun under 1 ms":     {spans: spans{msSpan(2, 1, in, 1, 90), msSpan(9, 2, in, 2, 90.1)}, millis: 88},
		"overrun on a busy host": {spans: spans{msSpan(2, 1, in, 1, 90), msSpan(9, 2, cli, 2, 96)}, millis: 88},
		"overruns accumulate": {
			spans: spans{msSpan(2, 1, in, 1, 5.1), msSpan(3, 2, in, 1, 5.9), msSpan(9, 3, cli, 1, 6.7)}, millis: 4.1,
		},
		"handler ends long after the response": {
			spans:  spans{msSpan(2, 1, cli, 1, 20.5), msSpan(3, 2, srv, 2, 20.2), msSpan(4, 3, in, 2, 45.5), msSpan(9, 4, cli, 3, 19.5)},
			millis: 16.5,
		},
		"first of two servers ends after the root": {
			spans: spans{msSpan(2, 1, cli, 1, 94.5), msSpan(3, 2, srv, 2, 101.5), msSpan(9, 1, cli, 95, 99.5)}, millis: 4.5,
		},
		"next call starts in the same millisecond": {spans: spans{msSpan(9, 1, cli, 1, 80.9), msSpan(2, 1, cli, 80, 99.5)}, millis: 79},
		"next call starts shortly before the end": {
			spans: spans{msSpan(9, 1, cli, 1, 84.5), msSpan(2, 1, cli, 80, 99.5)}, millis: 79, uncertain: true,
		},
		"concurrent call does not replace a predecessor": {
			spans: spans{msSpan(9, 1, cli, 1, 84.5), msSpan(3, 1, cli, 1, 79.5), msSpan(2, 1, cli, 80, 99.5)},
		},
		"equal starts": {spans: spans{msSpan(2, 1, cli, 1, 1.2), msSpan(9, 1, cli, 1, 99.5)}, millis: 98.5},
		"middleware ends before two sequential calls": {
			spans:  spans{msSpan(2, 1, in, 0, 0.3), msSpan(3, 2, in, 1, 1.2), msSpan(9, 3, cli, 1, 80.5), msSpan(4, 3, cli, 81, 99.5)},
			millis: 79.5,
		},
		"response long after a call below middleware": {spans: spans{msSpan(2, 1, in, 1, 1.2), msSpan(9, 2, cli, 1, 60.5)}, uncertain: true},
		"asynchronous call beside an awaited one": {
			spans: spans{msSpan(2, 1, in, 1, 1.2), msSpan(9, 2, cli, 1, 98.5), msSpan(3, 1, cli, 2, 95.5)},
		},
		"asynchronous child": {spans: spans{msSpan(2, 1, in, 1, 50), msSpan(9, 2, in, 2, 98)}},
		"ambiguous overrun":  {spans: spans{msSpan(2, 1, in, 1, 70), msSpan(9, 2, in, 2, 90)}, uncertain: true},
		"consumer":           {spans: spans{msSpan(2, 1, tree.Producer, 1, 50), msSpan(9, 2, tree.Consumer, 2, 50.5)}},
		"client times out during a query": {
			spans:  spans{failed(msSpan(2, 1, cli, 1, 50)), msSpan(3, 2, srv, 30, 70), msSpan(4, 3, in, 30, 70.4), msSpan(9, 4, cli, 31, 69)},
			millis: 19,
		},
		"later reconnect": {spans: spans{msSpan(9, 1, cli, 1, 99), connect(msSpan(2, 1, in, 60_000, 60_001))}, millis: 98},
	} {
		t.Run(name, func(t *testing.T) {
			for _, shift := range []uint64{0, 123_456} {
				all := append(spans{msSpan(1, 0, srv, 0, 100)}, c.spans...)
				for i := range all {
					all[i].Start, all[i].End = all[i].Start+shift, all[i].End+shift
				}

				tr, p := find(all)
				var got uint64
				for _, s := range p.Segments {
					require.NotEqual(t, tree.None, s.Span, "gap")
					if number(tr.Spans[s.Span].ID) == 9 {
						got += s.End - s.Start
					}
				}
				require.InDelta(t, c.millis, float64(got)/1e6, 1e-6, "shifted by %d ns", shift)
				require.Equal(t, c.uncertain, len(p.Warnings(tr)) > 0, "%v", p.Warnings(tr))
			}
		})
	}
}

func TestRoundedStartIsNotSkew(t *testing.T) {
	tr, p := find([]tree.Span{msSpan(1, 0, tree.Client, 0.7, 3.2), msSpan(2, 1, tree.Server, 0, 2.1), msSpan(3, 2, tree.Internal, 0, 2.05)})
	require.Empty(t, tr.Findings)
	require.Empty(t, p.Warnings(tr))
}

func TestPathCoversImpreciseTrace(t *testing.T) {
	checkMany(t, func(t *rapid.T) {
		spans := rapid.SliceOfN(anySpan(), 1, 14).Draw(t, "spans")
		for i := range spans {
			s := &spans[i]
			s.Start, s.End = s.Start*250_000, s.End*250_000
			s.Failed, s.Connect = rapid.Bool().Draw(t, "failed"), rapid.Bool().Draw(t, "connect")
		}

		tr := new(tree.Builder).Build(spans)
		requireCovers(t, tr, Find(tr, anyLinks(t, len(spans))))
	})
}

// requireCovers checks that the segments are contiguous, span the trace and lie within their spans.
func requireCovers(t require.TestingT, tr *tree.Tree, p Path) {
	at := tr.Start
	for _, s := range p.Segments {
		require.Equal(t, at, s.Start)
		require.Less(t, s.Start, s.End)
		if s.Span != tree.None {
			require.LessOrEqual(t, tr.Spans[s.Span].Start, s.Start)
			require.GreaterOrEqual(t, tr.Spans[s.Span].End, s.End)
		}

		at = s.End
	}
	require.Equal(t, tr.End, at)
}

func TestUnawaitedCallDoesNotDisplaceAwaitedCall(t *testing.T) {
	for _, end := range []float64{108, 140, 900} {
		tr, path := find([]tree.Span{
			msSpan(1, 0, tree.Server, 0, 100), msSpan(2, 1, tree.Client, 2, 98),
			msSpan(3, 1, tree.Client, 1, end), msSpan(4, 3, tree.Server, 2, end-1),
		})
		requireCovers(t, tr, path)

		millis := make(map[int32]float64)
		for _, s := range path.Segments {
			millis[s.Span] += float64(s.End-s.Start) / 1e6
		}
		require.Equal(t, map[int32]float64{0: 4, 1: 96, 2: end - 100}, millis)
	}
}
