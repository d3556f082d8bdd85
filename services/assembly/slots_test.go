package assembly

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
)

// drawSpan generates a span of trace 1 that may be a duplicate or may not fit a spanRef.
func drawSpan(t *rapid.T) *tracev1.Span {
	s := span(1, rapid.Uint64Range(1, 40).Draw(t, "span"), rapid.Uint64Range(0, 3).Draw(t, "parent"), "name",
		tracev1.Span_SpanKind(rapid.IntRange(0, 5).Draw(t, "kind")), rapid.IntRange(0, 2).Draw(t, "start"), rapid.IntRange(0, 9).Draw(t, "end"))
	s.Flags = rapid.SampledFrom([]uint32{0, 1, 0x301, 0x1000}).Draw(t, "flags")
	if rapid.Bool().Draw(t, "failed") {
		failing(s, "no")
	}
	if rapid.IntRange(0, 5).Draw(t, "linked") == 0 {
		s.Links = []*tracev1.Span_Link{{TraceId: s.GetTraceId(), SpanId: s.GetSpanId()}}
	}
	if key := rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "attribute"); key != "" {
		with(s, text(key, "value"))
	}
	return s
}

func TestSlotsMatchTraceObjects(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s slots
		var services names
		services.all = map[string]string{}
		in := new(intake)
		there := make(map[uint32]*trace) // by slot
		check := func(got, want *trace) {
			require.Equal(t, want.progress, got.progress)
			require.True(t, slices.Equal(want.parts, got.parts))
			require.True(t, slices.Equal(want.entries, got.entries), "want %v\ngot %v", want.entries, got.entries)
			require.Equal(t, want.duplicates, got.duplicates)
		}
		for range rapid.IntRange(0, 60).Draw(t, "steps") {
			at, known := uint32(0), false
			for i := range there {
				at, known = max(at, i), true
			}
			if !known || rapid.IntRange(0, 2).Draw(t, "begin") == 0 {
				at = s.begin(id.Trace{1}, 3, 5)
				require.NotContains(t, there, at)
				there[at] = &trace{progress: progress{opened: 3, came: 5, touched: 5}}
			} else if at = rapid.Uint32Range(0, at).Draw(t, "slot"); there[at] == nil {
				continue
			}
			if rapid.IntRange(0, 4).Draw(t, "end") == 0 {
				tr := s.end(at)
				check(tr, there[at])
				delete(there, at)
				tr.reset()
				s.reuse(tr)
				continue
			}
			require.NoError(t, in.read(payload(t, from("a", rapid.SliceOfN(rapid.Custom(drawSpan), 1, 9).Draw(t, "spans")...),
				from("b", rapid.SliceOfN(rapid.Custom(drawSpan), 0, 2).Draw(t, "more")...))))
			b := &batch{source: in.source(&services)}
			want := there[at]
			want.parts = append(want.parts, part{batch: b, spans: uint64(in.groups[0].spans)})
			var fresh []int32
			for i := in.groups[0].first; i >= 0; i = in.next[i] {
				if want.add(entryOf(&in.view.Spans[i], int32(len(want.parts)-1))) {
					fresh = append(fresh, i)
				}
			}
			require.Equal(t, fresh, s.add(at, b, in, in.groups[0], nil))
			for i, w := range there {
				check(s.look(i, new(trace)), w)
			}
		}
		for i := range there {
			s.end(i)
		}
		require.Equal(t, -1, slices.IndexFunc(s.batches.all, func(b *batch) bool { return b != nil }), "leaked batch handle")
	})
}
