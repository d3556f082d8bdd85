package assembly

import (
	"context"
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// paginate returns all pages of a search and calls between after each but the last.
func (h *harness) paginate(q *assemblyv1.SearchTracesRequest, between func()) (pages []*assemblyv1.SearchTracesResponse) {
	for {
		page, err := h.server.SearchTraces(context.Background(), q)
		require.NoError(h.t, err)

		pages = append(pages, page)
		if q.PageToken = page.GetNextPageToken(); q.PageToken == "" {
			return pages
		}
		between()
	}
}

// listed returns the trace numbers on the pages.
func listed(pages ...*assemblyv1.SearchTracesResponse) (numbers []uint64) {
	for _, p := range pages {
		for _, t := range p.GetTraces() {
			trace, _ := id.ParseTrace(t.GetTraceId())
			numbers = append(numbers, binary.BigEndian.Uint64(trace[8:]))
		}
	}
	return numbers
}

func TestSearchMergesLiveAndStoredTraces(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, append(ShopTraceAt(1, 0), ShopTraceAt(2, 2000)...)...)
	h.wait(3 * time.Second)
	h.push(2, ShopTraceAt(3, 1000)...)
	h.push(3, ServiceSpans("cart", WithAttrs(WithError(NewSpan(4, 2, 1, "cart.add", KindServer, 3000, 3500), "full"), StringAttr("user.id", "ann"))))

	found, err := h.server.SearchTraces(context.Background(), &assemblyv1.SearchTracesRequest{})
	require.NoError(t, err)
	require.Equal(t, []uint64{4, 2, 3, 1}, listed(found))
	require.False(t, found.GetMoreOpen())

	full, err := h.trace(4)
	require.NoError(t, err)
	require.Equal(t, full.GetSummary().String(), found.GetTraces()[0].String(), "search and GetTrace must agree")
	short, err := h.server.GetTrace(context.Background(), &assemblyv1.GetTraceRequest{TraceId: TraceID(4).String(), SummaryOnly: true})
	require.NoError(t, err)
	require.Equal(t, (&assemblyv1.GetTraceResponse{Summary: full.GetSummary()}).String(), short.String())
	require.Equal(t, assemblyv1.TraceState_TRACE_STATE_OPEN, found.GetTraces()[0].GetState())
	require.Equal(t, assemblyv1.TraceState_TRACE_STATE_COMPLETE, found.GetTraces()[1].GetState())

	at := func(ms int) *timestamppb.Timestamp {
		return timestamppb.New(BaseTime().Add(time.Duration(ms) * time.Millisecond))
	}
	for name, c := range map[string]struct {
		query *assemblyv1.SearchTracesRequest
		want  []uint64
	}{
		"stored only":                  {&assemblyv1.SearchTracesRequest{SettledOnly: true}, []uint64{2, 1}},
		"service":                      {&assemblyv1.SearchTracesRequest{Service: "front"}, []uint64{2, 3, 1}},
		"operation":                    {&assemblyv1.SearchTracesRequest{Operation: "cart.add"}, []uint64{4}},
		"operation of another service": {&assemblyv1.SearchTracesRequest{Service: "front", Operation: "cart.get"}, nil},
		"error":                        {&assemblyv1.SearchTracesRequest{Status: assemblyv1.StatusFilter_STATUS_FILTER_ERROR}, []uint64{4}},
		"no error":                     {&assemblyv1.SearchTracesRequest{Status: assemblyv1.StatusFilter_STATUS_FILTER_OK}, []uint64{2, 3, 1}},
		"duration so far, at least":    {&assemblyv1.SearchTracesRequest{MinDuration: durationpb.New(500 * time.Millisecond)}, []uint64{4}},
		"duration so far, at most":     {&assemblyv1.SearchTracesRequest{MaxDuration: durationpb.New(499 * time.Millisecond)}, []uint64{2, 3, 1}},
		"attribute of a span":          {&assemblyv1.SearchTracesRequest{Attribute: []string{"user.id=ann"}}, []uint64{4}},
		"attribute of a resource":      {&assemblyv1.SearchTracesRequest{Attribute: []string{"service.name=cart"}}, []uint64{4, 2, 3, 1}},
		"two attributes, one missing":  {&assemblyv1.SearchTracesRequest{Attribute: []string{"user.id=ann", "user.id=bob"}}, nil},
		"time":                         {&assemblyv1.SearchTracesRequest{StartTime: at(1000), EndTime: at(3000)}, []uint64{2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			found, err := h.server.SearchTraces(t.Context(), c.query)
			require.NoError(t, err)
			require.Equal(t, c.want, listed(found))
		})
	}
}

func TestPaginationDuringFlushes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newHarness(t)
		defer h.close()

		position := uint64(0)
		push := func(parts ...*tracev1.ResourceSpans) {
			position++
			h.push(position, parts...)
		}
		draw := func(name string, to int) int { return rapid.IntRange(0, to).Draw(t, name) }
		var want, open []uint64

		for n := range uint64(draw("traces", 12)) {
			push(ShopTraceAt(n+1, draw("start", 5)*1000)...)
			want, open = append(want, n+1), append(open, n+1)
			if draw("settle", 3) == 0 {
				h.wait(3 * time.Second)

				open = nil
			}
		}

		late, moved := uint64(100), make(map[uint64]bool)
		pages := h.paginate(&assemblyv1.SearchTracesRequest{PageSize: int32(1 + draw("size", 3))}, func() {
			for range draw("changes", 2) {
				switch change := draw("change", 2); {
				case change == 0:
					h.wait(3 * time.Second)

					open = nil // later spans would amend stored traces
				case change == 1 && len(open) > 0: // move the start of a live trace back
					late++
					n := rapid.SampledFrom(open).Draw(t, "trace")
					moved[n] = true
					push(ServiceSpans("edge", NewSpan(n, late, 0, "early", KindServer, -draw("by", 5)*1000, 100)))
				default:
					late++
					push(ShopTraceAt(late, draw("start", 5)*1000)...)
				}
			}
		})
		found := listed(pages...)
		require.Subset(t, found, want)
		// Only a trace whose start time changed may be listed again.
		found = slices.DeleteFunc(found, func(n uint64) bool { return moved[n] })
		once := slices.Compact(slices.Sorted(slices.Values(found)))
		require.Len(t, found, len(once), "listed twice: %v", found)
	})
}

func TestPaginationListsAllLiveTraces(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	const traces = 501
	var spans []*tracev1.Span
	for n := range uint64(traces) {
		spans = append(spans, NewSpan(n+1, 1, 0, "GET /", KindServer, int(n), int(n)+1))
	}
	h.push(1, ServiceSpans("front", spans...))
	pages := h.paginate(&assemblyv1.SearchTracesRequest{PageSize: 200}, func() {})
	found := listed(pages...)
	require.Len(t, found, traces)
	require.Equal(t, uint64(traces), found[0])
	require.False(t, pages[len(pages)-1].GetMoreOpen())
	require.Len(t, pages[1].GetNextPageToken(), len(pages[0].GetNextPageToken()), "page tokens must not grow")
	h.wait(3 * time.Second)
	require.Len(t, listed(h.paginate(&assemblyv1.SearchTracesRequest{PageSize: 200}, func() {})...), traces)
}

func TestSearchScansNewestLiveTraces(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ServiceSpans("front", NewSpan(1, 1, 0, "first", KindServer, 0, 1)))
	h.clock.advance(time.Second)
	var spans []*tracev1.Span
	for n := range uint64(livetraces.MaxScannedTraces) {
		spans = append(spans, NewSpan(n+2, 1, 0, "GET /", KindServer, int(n), int(n)+1))
	}
	h.push(2, ServiceSpans("front", spans...))

	for operation, want := range map[string]int{"first": 0, "GET /": 20} {
		page, err := h.server.SearchTraces(t.Context(), &assemblyv1.SearchTracesRequest{Operation: operation})
		require.NoError(t, err)
		require.Len(t, page.GetTraces(), want)
		require.True(t, page.GetMoreOpen())
	}
}
