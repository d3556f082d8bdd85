package embedded

import (
	"fmt"
	"log/slog"
	"math"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/pkg/tenant"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

func parseFilter(t require.TestingT, text string) filter.Expr {
	e, err := filter.Parse(otlp.SignalTraces, text)
	require.NoError(t, err)
	return e
}

func drawAttribute(t *rapid.T) *commonv1.KeyValue {
	text := func(s string) *commonv1.AnyValue { return StringAttr("", s).GetValue() }
	seven := &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: 7}}

	values := []*commonv1.AnyValue{
		text("admin"), text("/Admin/1"), text("7"), text(strings.Repeat("/orders", 40)), seven,
		{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: 1.5}},
		{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: math.NaN()}},
		{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: &commonv1.ArrayValue{Values: []*commonv1.AnyValue{seven, text("admin")}}}},
	}
	return &commonv1.KeyValue{Key: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "key"), Value: rapid.SampledFrom(values).Draw(t, "value")}
}

// drawRequest returns a request with one span, which has an attribute in one scope.
func drawRequest(t *rapid.T, trace, span uint64) []byte {
	s := NewSpan(trace, span, 0, "GET", KindServer, rapid.IntRange(0, 9).Draw(t, "start"), 10)
	spans := ServiceSpans(rapid.SampledFrom([]string{"cart", "admin"}).Draw(t, "service"), s)

	switch attribute := drawAttribute(t); rapid.IntRange(0, 2).Draw(t, "scope") {
	case 0:
		WithAttrs(s, attribute)
	case 1:
		spans.Resource.Attributes = append(spans.Resource.Attributes, attribute)
	default:
		s.Events = []*tracev1.Span_Event{{Attributes: []*commonv1.KeyValue{attribute}}}
	}
	return EncodeRequest(t, spans)
}

func drawFilter(t *rapid.T) filter.Expr {
	field := rapid.SampledFrom([]string{".a", ".b", "span.a", "resource.a", "event.a"}).Draw(t, "field")
	condition := rapid.SampledFrom([]string{
		`> 2`, `<= 1.5`, `!= 7`, `>= text("7")`, `=~ "adm.*"`, `=~ "(?i).*admin.*"`, `=~ ".*(orders|min).*"`, `!~ "admin"`, `=~ text("[0-9]")`, `!= nil`,
	}).Draw(t, "condition")
	format := rapid.SampledFrom([]string{`%s`, `%s`, `!(%s)`, `%s || span:service =~ "ad.*"`, `%s && .b = nil`, `%s && .a < 7`}).Draw(t, "format")
	return parseFilter(t, fmt.Sprintf(format, field+" "+condition))
}

// scanMatches evaluates q on every span of a trace.
func scanMatches(t require.TestingT, q *tracestore.Query, requests [][]byte) bool {
	m := q.Matcher(nil)
	for _, request := range requests {
		var v otlp.Traces
		require.NoError(t, v.Scan(request, otlp.LevelFraming))

		service, _ := v.ResourceAttr(0, "service.name")
		m.Add(&v, &v.Spans[0], service.Text())
	}
	return m.Matches()
}

func TestSearchWithStatisticsEqualsScan(t *testing.T) {
	const traces = 5

	rapid.Check(t, func(rt *rapid.T) {
		blockBytes := rapid.SampledFrom([]int{1, 500}).Draw(rt, "block bytes")
		s, err := Open(vfs.NewMem(), "traces", Options{SegmentBytes: 2000, BlockBytes: blockBytes, Log: slog.New(slog.DiscardHandler)})
		require.NoError(rt, err)
		defer s.Close()

		// A trace that is drawn again gets a late span.
		requests := make(map[uint64][][]byte)
		for i, trace := range rapid.SliceOfN(rapid.Uint64Range(1, traces), 4, 12).Draw(rt, "traces") {
			request := drawRequest(rt, trace, uint64(i+1))
			fragment := NewFragment(rt, trace, request, requests[trace]...)
			require.NoError(rt, s.Commit(t.Context(), &tracestore.Commit{Time: BaseTime(), Fragments: []tracestore.Fragment{fragment}}))

			requests[trace] = append(requests[trace], request)
		}

		for range 10 {
			q := tracestore.Query{Tenant: tenant.Default, Limit: traces, Filters: rapid.SliceOfN(rapid.Custom(drawFilter), 0, 2).Draw(rt, "filters")}
			q.Excluded = rapid.SliceOfN(rapid.Custom(drawFilter), 0, 1).Draw(rt, "excluded")

			var want []uint64
			for trace, all := range requests {
				if scanMatches(rt, &q, all) {
					want = append(want, trace)
				}
			}

			page, err := s.Search(t.Context(), q)
			require.NoError(rt, err)
			require.ElementsMatch(rt, want, TraceNumbers(page), "%s, excluding %s", q.Filters, q.Excluded)
		}
	})
}

func TestFilterWithoutMatchVisitsOnlyPartialChunks(t *testing.T) {
	s, err := Open(vfs.NewMem(), "traces", Options{BlockBytes: 1})
	require.NoError(t, err)
	defer s.Close()

	for _, trace := range []uint64{1, 2, 2} {
		PutTrace(t, s, trace, "front", "GET", 0, 10)
	}

	q := tracestore.Query{Tenant: tenant.Default, Filters: []filter.Expr{parseFilter(t, `.user =~ "[a-z]+"`)}}
	bounds, err := blockQuery(&q)
	require.NoError(t, err)

	visited := 0
	_, _, err = s.spans.Search(bounds, func(h *blockstore.Hit) (bool, error) {
		visited++

		require.Equal(t, Key(2).Digest(), h.ID)
		require.False(t, s.mayMatchChunks(q.Filters, []blockstore.Location{h.Location}))
		return false, nil
	})
	require.NoError(t, err)
	require.Equal(t, 1, visited)
}
