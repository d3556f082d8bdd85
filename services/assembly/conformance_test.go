package assembly

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/model"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
	"github.com/triflow/triflow/services/assembly/internal/tracestore/embedded"
)

func TestEmbeddedStoreConformance(t *testing.T) {
	testenv.SkipIfShort(t)

	for name, block := range map[string]int{"small blocks": 1000, "unflushed chunks": 0} {
		t.Run(name, func(t *testing.T) {
			runConformance(t, func(t *testing.T) (tracestore.Store, func() tracestore.Store) {
				disk := vfs.NewMem()
				open := func() tracestore.Store {
					s, err := embedded.Open(disk, "traces", embedded.Options{SegmentBytes: 2000, BlockBytes: block, Log: slog.New(slog.DiscardHandler)})
					require.NoError(t, err)
					return s
				}
				return open(), open
			})
		})
	}
}

// runConformance tests a Store implementation. fresh returns an empty store and a function that
// reopens it.
func runConformance(t *testing.T, fresh func(*testing.T) (tracestore.Store, func() tracestore.Store)) {
	for name, test := range map[string]func(*testing.T, tracestore.Store, func() tracestore.Store){
		"ledger recovery":   testLedgerRecovery,
		"fragments":         testFragments,
		"drop expiry":       testDropExpiry,
		"search filters":    testSearchFilters,
		"stable pagination": testStablePagination,
		"expiry":            testExpiry,
		"quantiles":         testQuantiles,
		"round trip":        testRoundTrip,
		"filter types":      testFilterTypes,
		"attribute types":   testAttributeTypes,
		"aggregation":       testAggregation,
		"tenant deletion":   testTenantDeletion,
		"closed store":      testClosedStore,
	} {
		t.Run(name, func(t *testing.T) {
			s, reopen := fresh(t)
			test(t, s, reopen)
		})
	}
}

func testLedgerRecovery(t *testing.T, s tracestore.Store, reopen func() tracestore.Store) {
	totals := map[string]tracestore.Totals{"acme": {Kept: 1, Conflicting: 6, Forwarded: 7, Duplicates: 2, TracesKept: 3, TracesDropped: 4, Dropped: map[string]uint64{"sampled_out": 5}}}
	mark := func(sender string, position, trace uint64) tracestore.Marker {
		return tracestore.Marker{Sender: sender, Position: position, Trace: TraceID(trace), Spans: position}
	}
	require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{
		Time: BaseTime(), Totals: totals, Senders: []tracestore.SenderOffset{{Sender: "a", Position: 3, Spans: 30}, {Sender: "b", Position: 1, Spans: 10}},
		Markers: []tracestore.Marker{mark("a", 4, 1), mark("a", 7, 1), mark("b", 2, 2), mark("b", 2, 3)},
	}))
	require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{Time: BaseTime(), Totals: totals, Senders: []tracestore.SenderOffset{{Sender: "a", Position: 4, Spans: 34}}}))
	require.NoError(t, s.Close())
	s = reopen()
	defer s.Close()

	rec, err := s.Recover()
	require.NoError(t, err)

	rec.WriteState = nil
	require.Equal(t, tracestore.Recovered{
		Faults: map[string][]control.SavedFault{},
		Totals: totals, Senders: []tracestore.SenderOffset{{Sender: "a", Position: 4, Spans: 34}, {Sender: "b", Position: 1, Spans: 10}}, Markers: []tracestore.Marker{mark("a", 7, 1), mark("b", 2, 2), mark("b", 2, 3)},
	}, rec)
}

func testFragments(t *testing.T, s tracestore.Store, reopen func() tracestore.Store) {
	_, _, err := s.Trace(context.Background(), Key(1))
	require.ErrorIs(t, err, tracestore.ErrNotFound)
	late := EncodeRequest(t, ServiceSpans("cart", NewSpan(1, 2, 1, "late", KindServer, 50, 60)))
	early := EncodeRequest(t, ServiceSpans("front", NewSpan(1, 1, 0, "GET", KindServer, 10, 90)))
	require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{Time: BaseTime(), Fragments: []tracestore.Fragment{NewFragment(t, 1, late)}}))
	require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{Time: BaseTime(), Fragments: []tracestore.Fragment{NewFragment(t, 1, early, late)}}))
	require.NoError(t, s.Close())
	s = reopen()
	defer s.Close()

	summary, spans, err := s.Trace(context.Background(), Key(1))
	require.NoError(t, err)

	arrivals := []model.Arrival{{Spans: 1, Time: BaseTime().UnixNano()}}
	require.Equal(t, []model.Spans{{Tenant: tenant.Default, Request: late, Arrivals: arrivals}, {Tenant: tenant.Default, Request: early, Arrivals: arrivals}}, spans)
	require.Equal(t, "front", summary.Proto.GetRootService())

	for _, service := range []string{"front", "cart", ""} {
		found, err := s.Search(context.Background(), tracestore.Query{Tenant: tenant.Default, Service: service, Limit: 10})
		require.NoError(t, err)
		require.Len(t, found.Traces, 1, "listed once, at its new start")
		require.True(t, proto.Equal(summary.Proto, found.Traces[0].Proto))
	}
	PutTrace(t, s, 2, "mail", "send", 0, 1)
	summary, err = s.Summary(context.Background(), Key(2))
	require.NoError(t, err)
	require.Equal(t, []model.Group{{Service: "mail", Operation: "send"}}, summary.Groups)
}

func testDropExpiry(t *testing.T, s tracestore.Store, _ func() tracestore.Store) {
	defer s.Close()
	require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{Time: BaseTime(), Dropped: []model.TraceKey{Key(1)}}))

	for d, want := range map[time.Duration]bool{0: true, time.Hour: true} {
		got, err := s.Dropped(Key(1), BaseTime().Add(d))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{Time: BaseTime().Add(5 * time.Hour)}))
	got, err := s.Dropped(Key(1), BaseTime())
	require.NoError(t, err)
	require.False(t, got)
}

func testSearchFilters(t *testing.T, s tracestore.Store, _ func() tracestore.Store) {
	defer s.Close()
	PutTrace(t, s, 1, "front", "GET", 0, 10)
	PutTrace(t, s, 2, "front", "POST", 1000, 20)
	PutTrace(t, s, 3, "cart", "get", 2000, 30)
	bad := EncodeRequest(t, ServiceSpans("cart", WithError(NewSpan(4, 1, 0, "get", KindServer, 3000, 3040), "no")), ServiceSpans("front", NewSpan(4, 2, 1, "GET", KindServer, 3001, 3002)))
	require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{Time: BaseTime(), Fragments: []tracestore.Fragment{NewFragment(t, 4, bad)}}))
	const ok, failed = assemblyv1.StatusFilter_STATUS_FILTER_OK, assemblyv1.StatusFilter_STATUS_FILTER_ERROR
	for _, c := range []struct {
		name string
		q    tracestore.Query
		want []uint64
	}{
		{"all", tracestore.Query{}, []uint64{4, 3, 2, 1}},
		{"service", tracestore.Query{Service: "front"}, []uint64{4, 2, 1}},
		{"no such service", tracestore.Query{Service: "fron"}, nil},
		{"operation", tracestore.Query{Operation: "get"}, []uint64{4, 3}},
		{"operation of a service", tracestore.Query{Service: "front", Operation: "get"}, nil},
		{"at least", tracestore.Query{MinDuration: 20 * time.Millisecond}, []uint64{4, 3, 2}},
		{"at most", tracestore.Query{MaxDuration: 20 * time.Millisecond}, []uint64{2, 1}},
		{"failed", tracestore.Query{Status: failed}, []uint64{4}},
		{"failed in a service", tracestore.Query{Service: "front", Status: failed}, nil},
		{"not failed in a service", tracestore.Query{Service: "front", Status: ok}, []uint64{4, 2, 1}},
		{"not failed", tracestore.Query{Status: ok}, []uint64{3, 2, 1}},
		{"from, included", tracestore.Query{From: BaseTime().Add(time.Second)}, []uint64{4, 3, 2}},
		{"until, excluded", tracestore.Query{Until: BaseTime().Add(2 * time.Second)}, []uint64{2, 1}},
		{"attribute of a span", tracestore.Query{Attributes: []tracestore.Attribute{{Key: "user", Value: "2"}}}, []uint64{2}},
		{"attribute of a resource", tracestore.Query{Attributes: []tracestore.Attribute{{Key: "service.name", Value: "cart"}}}, []uint64{4, 3}},
		{"all attributes must match", tracestore.Query{Attributes: []tracestore.Attribute{{Key: "service.name", Value: "cart"}, {Key: "user", Value: "2"}}}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.q.Tenant, c.q.Limit = tenant.Default, 10
			page, err := s.Search(context.Background(), c.q)
			require.NoError(t, err)
			require.Empty(t, page.Cursor)
			require.Equal(t, c.want, TraceNumbers(page))
		})
	}
}

// testAttributeTypes searches for each value type by its text form, including in earlier fragments.
func testAttributeTypes(t *testing.T, s tracestore.Store, _ func() tracestore.Store) {
	defer s.Close()

	list := &commonv1.ArrayValue{Values: []*commonv1.AnyValue{StringAttr("", "a b").GetValue()}}
	values := map[string]*commonv1.AnyValue{
		"500": {Value: &commonv1.AnyValue_IntValue{IntValue: 500}}, "1e+06": {Value: &commonv1.AnyValue_DoubleValue{DoubleValue: 1e6}},
		"true": {Value: &commonv1.AnyValue_BoolValue{BoolValue: true}}, "AQID": {Value: &commonv1.AnyValue_BytesValue{BytesValue: []byte{1, 2, 3}}},
		`["a b"]`: {Value: &commonv1.AnyValue_ArrayValue{ArrayValue: list}}, "a b": StringAttr("", "a b").GetValue(),
	}
	odd := NewSpan(1, 1, 0, "get", KindServer, 0, 1)

	for want, value := range values {
		odd.Attributes = append(odd.Attributes, &commonv1.KeyValue{Key: "is " + want, Value: value})
	}

	first, late := EncodeRequest(t, ServiceSpans("cart", odd)), EncodeRequest(t, ServiceSpans("cart", NewSpan(1, 2, 1, "put", KindServer, 0, 1)))
	PutTrace(t, s, 2, "cart", "get", 0, 1)

	for _, f := range []tracestore.Fragment{NewFragment(t, 1, first), NewFragment(t, 1, late, first)} {
		require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{Time: BaseTime(), Fragments: []tracestore.Fragment{f}}))

		for want := range values {
			page, err := s.Search(context.Background(), tracestore.Query{Tenant: tenant.Default, Limit: 5, Attributes: []tracestore.Attribute{{Key: "is " + want, Value: want}}})
			require.NoError(t, err)
			require.Equal(t, []uint64{1}, TraceNumbers(page), want)
		}
	}
}

func testStablePagination(t *testing.T, s tracestore.Store, _ func() tracestore.Store) {
	defer s.Close()
	rapid.Check(t, func(t *rapid.T) {
		service := rapid.StringMatching(`[a-z]{6}`).Draw(t, "service")
		n := rapid.IntRange(0, 12).Draw(t, "traces")
		for i := range n {
			PutTrace(t, s, uint64(i+1)|rapid.Uint64Range(1, 1<<40).Draw(t, "run")<<16, service, "op", rapid.IntRange(0, 5).Draw(t, "start"), 1)
		}

		q := tracestore.Query{Tenant: tenant.Default, Service: service, Limit: rapid.IntRange(1, 5).Draw(t, "limit")}
		var seen []uint64
		for {
			page, err := s.Search(context.Background(), q)
			require.NoError(t, err)
			require.LessOrEqual(t, len(page.Traces), q.Limit)
			seen = append(seen, TraceNumbers(page)...)
			if q.Cursor = page.Cursor; q.Cursor == "" {
				break
			}
			PutTrace(t, s, 9999|rapid.Uint64Range(1, 1<<40).Draw(t, "run")<<16, service, "op", 1000, 1)
		}
		slices.Sort(seen)
		var want []uint64
		for i := range n {
			want = append(want, uint64(i+1))
		}
		require.Equal(t, want, seen)
	})
}

func TestEmbeddedStoreRetention(t *testing.T) {
	s, err := embedded.Open(vfs.NewMem(), "traces", embedded.Options{SegmentBytes: 2000, BlockBytes: 1000, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer s.Close()

	for i := range 10 {
		start := (i - 8) * 365 * 24 * 3600 * 1000 // from years ago to next year
		f := NewFragment(t, uint64(i+1), EncodeRequest(t, ServiceSpans("front", NewSpan(uint64(i+1), 1, 0, "GET", KindServer, start, start+10))))
		require.NoError(t, s.Commit(context.Background(), &tracestore.Commit{Time: BaseTime().Add(time.Duration(i) * time.Second), Fragments: []tracestore.Fragment{f}}))
		n, err := s.Retain(context.Background(), BaseTime(), 1<<40)
		require.NoError(t, err)
		require.Zero(t, n, "age is counted from the commit")
	}

	n, err := s.Retain(context.Background(), BaseTime().Add(4*time.Second), 1<<40)
	require.NoError(t, err)
	require.Equal(t, 4, n)

	page, err := s.Search(context.Background(), tracestore.Query{Tenant: tenant.Default, Service: "front", Limit: 20})
	require.NoError(t, err)
	require.Equal(t, []uint64{10, 9, 8, 7, 6, 5}, TraceNumbers(page))

	_, _, err = s.Trace(context.Background(), Key(1))
	require.ErrorIs(t, err, tracestore.ErrNotFound)
	n, err = s.Retain(context.Background(), BaseTime(), 0)
	require.NoError(t, err)
	require.Equal(t, 6, n)
	n, err = s.Retain(context.Background(), BaseTime().Add(time.Hour), 0)
	require.NoError(t, err)
	require.Zero(t, n)
}

func testClosedStore(t *testing.T, s tracestore.Store, _ func() tracestore.Store) {
	require.NoError(t, s.Close())
	require.NoError(t, s.Close())
	require.Error(t, s.Commit(context.Background(), &tracestore.Commit{}))
	_, _, err := s.Trace(context.Background(), Key(1))
	require.Error(t, err)
	_, err = s.Search(context.Background(), tracestore.Query{Tenant: tenant.Default, Limit: 1})
	require.Error(t, err)
}
