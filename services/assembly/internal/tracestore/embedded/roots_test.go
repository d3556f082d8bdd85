package embedded

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// rootModel compares searches and counts by the roots of traces with the summaries that it has committed.
type rootModel struct {
	store     *Store
	requests  map[uint64][][]byte
	summaries map[uint64]*assemblyv1.TraceSummary
	spans     uint64
}

const modelTraces = 6

// Commit adds one or two spans to a trace. A late span can change its root, and move it to another period.
func (m *rootModel) Commit(t *rapid.T) {
	trace := rapid.Uint64Range(1, modelTraces).Draw(t, "trace")

	var resources []*tracev1.ResourceSpans

	for range rapid.IntRange(1, 2).Draw(t, "spans") {
		m.spans++

		start := rapid.SampledFrom([]int{0, 1, 100_000, 200_000}).Draw(t, "start")
		parent := rapid.SampledFrom([]uint64{0, 0, m.spans - 1}).Draw(t, "parent")
		span := NewSpan(trace, m.spans, parent, rapid.SampledFrom([]string{"GET", "PUT"}).Draw(t, "name"), KindServer, start, start+10)
		resources = append(resources, ServiceSpans(rapid.SampledFrom([]string{"cart", "front"}).Draw(t, "service"), span))
	}

	request := EncodeRequest(t, resources...)
	fragment := NewFragment(t, trace, request, m.requests[trace]...)
	require.NoError(t, m.store.Commit(t.Context(), &tracestore.Commit{Time: BaseTime(), Fragments: []tracestore.Fragment{fragment}}))

	m.requests[trace] = append(m.requests[trace], request)
	m.summaries[trace] = fragment.Summary.Proto
}

func (m *rootModel) Remove(t *rapid.T) {
	var err error

	if rapid.Bool().Draw(t, "by retention") {
		_, err = m.store.Retain(t.Context(), time.Now().Add(100*365*24*time.Hour), 1<<30)
	} else {
		_, err = m.store.Delete(t.Context(), tenant.Default)
	}

	require.NoError(t, err)
	clear(m.requests)
	clear(m.summaries)
}

func drawRootFilter(t *rapid.T) filter.Expr {
	return parseFilter(t, rapid.SampledFrom([]string{
		`rootServiceName = "cart"`, `rootServiceName != "cart"`, `rootServiceName =~ "f.*"`, `rootName = "GET"`,
		`!(rootName = "PUT") && rootServiceName = "front"`, `rootName = "PUT" || traceDuration > 1s`,
	}).Draw(t, "filter"))
}

func (m *rootModel) Check(t *rapid.T) {
	q := tracestore.Query{
		Tenant: tenant.Default, Limit: modelTraces, Service: rapid.SampledFrom([]string{"", "cart"}).Draw(t, "service"),
		From:    BaseTime().Add(rapid.SampledFrom([]time.Duration{0, time.Millisecond, 150 * time.Second}).Draw(t, "from")),
		Filters: rapid.SliceOfN(rapid.Custom(drawRootFilter), 0, 1).Draw(t, "filters"), Excluded: rapid.SliceOfN(rapid.Custom(drawRootFilter), 0, 2).Draw(t, "excluded"),
	}

	var want []uint64

	wantCounts := map[string]uint64{}

	for trace, s := range m.summaries {
		hasService := q.Service == "" || s.GetServices()[0] == q.Service || s.GetServices()[len(s.GetServices())-1] == q.Service
		if hasService && !s.GetStartTime().AsTime().Before(q.From) && q.MatchesTrace(tracestore.FilterTrace(s)) {
			want = append(want, trace)
			wantCounts[fmt.Sprint([]string{s.GetRootService(), s.GetRootOperation()})]++
		}
	}

	page, err := m.store.Search(t.Context(), q)
	require.NoError(t, err)
	require.ElementsMatch(t, want, TraceNumbers(page))

	by := tracestore.Grouping{Traces: true, Keys: []tracestore.GroupKey{{Field: tracestore.ByService}, {Field: tracestore.ByOperation}}}
	table, err := m.store.Aggregate(t.Context(), q, by)
	require.NoError(t, err)

	counts := map[string]uint64{}

	rows, _ := table.Top(modelTraces)
	for _, r := range rows {
		counts[fmt.Sprint(by.Values(r.Key))] = r.Kept
	}

	require.Equal(t, wantCounts, counts)
	require.LessOrEqual(t, m.store.rows.sizeBytes(), m.store.rows.maxBytes)
}

func TestSearchesAndCountsByRootFollowWrites(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		blockBytes := rapid.SampledFrom([]int{1, 500}).Draw(t, "block bytes")
		s, err := Open(vfs.NewMem(), "traces", Options{SegmentBytes: 2000, BlockBytes: blockBytes, Log: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		defer s.Close()

		s.rows.maxBytes = rapid.SampledFrom([]int64{600, 1 << 20}).Draw(t, "cache bytes")

		m := &rootModel{store: s, requests: map[uint64][][]byte{}, summaries: map[uint64]*assemblyv1.TraceSummary{}}
		t.Repeat(map[string]func(*rapid.T){"commit": m.Commit, "commit again": m.Commit, "remove": m.Remove, "": m.Check})
	})
}

func TestRowsOfAnOutdatedSnapshotAreNotCached(t *testing.T) {
	s, err := Open(vfs.NewMem(), "traces", Options{})
	require.NoError(t, err)
	defer s.Close()

	defer s.rows.begin()()

	PutTrace(t, s, 1, "front", "GET", 0, 10)

	written := periodOf(BaseTime().UnixNano())
	s.rows.put(written, new(traceRows))
	s.rows.put(written-1, new(traceRows))

	require.Nil(t, s.rows.get(written))
	require.NotNil(t, s.rows.get(written-1))
}

func TestNegatedRootsSkipBlocks(t *testing.T) {
	s, err := Open(vfs.NewMem(), "traces", Options{BlockBytes: 1})
	require.NoError(t, err)
	defer s.Close()

	PutTrace(t, s, 1, "front", "GET", 0, 10)
	PutTrace(t, s, 2, "cart", "GET", 0, 10)

	q := tracestore.Query{Tenant: tenant.Default, Excluded: []filter.Expr{parseFilter(t, `rootServiceName = "front"`)}}
	bounds, err := blockQuery(&q)
	require.NoError(t, err)

	bounds.Limit = 10

	hits, _, err := s.spans.Search(bounds, func(*blockstore.Hit) (bool, error) { return true, nil })
	require.NoError(t, err)
	require.Len(t, hits, 1)
	require.Equal(t, Key(2).Digest(), hits[0].ID)
}
