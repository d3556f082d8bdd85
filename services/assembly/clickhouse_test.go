package assembly

import (
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
	chstore "github.com/triflow/triflow/services/assembly/internal/tracestore/clickhouse"
	"github.com/triflow/triflow/services/assembly/internal/tracestore/embedded"
)

// testRetention keeps the TTL from deleting rows that were written at BaseTime.
const testRetention = 30 * 365 * 24 * time.Hour

// onClickHouse returns a function that opens a ClickHouse store on a checkpoint.
func onClickHouse(t testing.TB, server *clickhousetest.Server) func(tracestore.Store) tracestore.Store {
	db := server.Open(t)
	return func(local tracestore.Store) tracestore.Store {
		s, err := chstore.Open(t.Context(), db, local, BaseTime(), chstore.Options{Retention: clickhouse.Retention{Configured: testRetention}, Rand: rand.Uint64})
		require.NoError(t, err)
		return s
	}
}

func openCheckpoint(t testing.TB, disk vfs.FS) tracestore.Store {
	s, err := embedded.Open(disk, "traces", embedded.Options{Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	return s
}

// newClickHouseHarness returns a harness whose faulty store is the checkpoint.
func newClickHouseHarness(t *testing.T, server *clickhousetest.Server) *harness {
	h := newHarness(t)
	h.close()
	h.wrap = onClickHouse(t, server)
	h.start()
	return h
}

// setFlag sets a flag until the test ends, unless the command line did.
func setFlag(t *testing.T, name, value string) {
	if f := flag.Lookup(name); f.Value.String() == f.DefValue {
		require.NoError(t, f.Value.Set(value))
		t.Cleanup(func() { require.NoError(t, f.Value.Set(f.DefValue)) })
	}
}

func TestIntegrationClickHouseStoreConformance(t *testing.T) {
	runConformance(t, func(t *testing.T) (tracestore.Store, func() tracestore.Store) {
		// Each step of a property test makes several round trips.
		checks := "2"
		if t.Name() == "TestIntegrationClickHouseStoreConformance/aggregation" {
			checks = "10"
		}
		setFlag(t, "rapid.checks", checks)
		setFlag(t, "rapid.steps", "6")
		disk, wrap := vfs.NewMem(), onClickHouse(t, clickhousetest.New(t))
		open := func() tracestore.Store { return wrap(openCheckpoint(t, disk)) }
		return open(), open
	})
}

// newHarness uses ClickHouse within this test.
func TestIntegrationServiceOnClickHouse(t *testing.T) {
	clickhousetest.New(t) // skips before a cluster has opened its first store

	for name, test := range map[string]func(*testing.T){
		"filters":        TestFiltersApplyToLiveAndStoredTraces,
		"copies":         TestMostCompleteCopyReplacesStoredSpan,
		"truncation":     TestTruncatedTraceIsIncomplete,
		"truncated root": TestTruncatedTraceKeepsItsRootAndItsError,
		"tenants":        TestSameTraceIDInTwoTenants,
		"deletion":       TestDeleteRemovesTracesAndFaultsOfOneTenant,
		"namespaces":     TestSameServiceNameInTwoNamespaces,
		"reused ID":      TestReusedIDIsStoredSeparately,
		"outage":         TestLateSpansFollowStoreDuringOutage,
		"reconciliation": TestReconcileAdoptsWinningThreshold,
		"crash":          TestCrashBeforeCheckpointKeepsLedgerExact,
	} {
		t.Run(name, test)
	}
}

func TestIntegrationDeletedSpansLeaveTheDataParts(t *testing.T) {
	server := clickhousetest.New(t)
	db := server.Open(t)

	h := newClickHouseHarness(t, server)
	defer h.close()

	h.push(1, ShopTrace(1)...)
	h.wait(h.cfg.TraceMaxWait + time.Second)

	// Unlike a count of the table, the parts include the rows that a lightweight deletion hides.
	storedRows := func() (rows uint64) {
		const query = "SELECT sum(rows) FROM system.parts WHERE active AND database = currentDatabase() AND table = 'triflow_spans'"

		require.NoError(t, db.QueryRow(t.Context(), query).Scan(&rows))

		return rows
	}
	require.Positive(t, storedRows())

	// The rows of another tenant keep ClickHouse from dropping the whole part.
	require.NoError(t, db.Exec(t.Context(), "INSERT INTO triflow_spans SELECT * REPLACE ('other' AS Tenant) FROM triflow_spans"))
	require.NoError(t, db.Exec(t.Context(), "OPTIMIZE TABLE triflow_spans FINAL"))

	before := storedRows()

	_, err := h.store.Delete(t.Context(), tenant.Default)
	require.NoError(t, err)
	require.Equal(t, before/2, storedRows())
}

func requireLedger(t *testing.T, h *harness, traces, kept, duplicates uint64) {
	t.Helper()

	l := h.checkLedger()
	require.Equal(t, []uint64{traces, kept, duplicates, 0}, []uint64{l.GetTracesKept(), l.GetKept(), l.GetDuplicates(), l.GetPending()})
}

// With ClickHouse, the failing commit has already written the spans.
func TestCrashBeforeCheckpointKeepsLedgerExact(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	trace := ShopTrace(1)
	for range 2 {
		done := h.push(1, trace[1])
		h.faulty.down = true
		h.clock.advance(h.cfg.TraceMaxWait + time.Second)
		require.ErrorIs(t, h.flusher.Flush(t.Context()), errDisk)
		require.False(t, *done)
		h.crash()
	}
	h.push(1, trace[1])
	h.push(2, trace[0]) // the replay groups the spans differently
	h.wait(3 * time.Second)
	requireLedger(t, h, 1, 4, 0)
	requireCounts(t, h.store, 1, 4)
	h.crash()
	h.push(3, trace...)
	h.wait(3 * time.Second)
	requireLedger(t, h, 1, 4, 4)
	requireCounts(t, h.store, 1, 4)
}

func TestIntegrationClickHouseOutageLosesNothing(t *testing.T) {
	server := clickhousetest.New(t)
	server.SetReachable(false)
	h := newClickHouseHarness(t, server)
	defer h.close()

	done := h.push(1, ShopTrace(1)...)
	h.clock.advance(3 * time.Second)
	require.ErrorIs(t, h.flusher.Flush(t.Context()), tracestore.ErrUnavailable)
	require.False(t, *done)
	server.SetReachable(true)
	h.wait(time.Second)
	require.True(t, *done)
	requireLedger(t, h, 1, 4, 0)

	// The first retry inserts without a response, and the second repeats all inserts.
	done, h.faulty.down = h.push(2, ShopTrace(2)...), true
	h.clock.advance(3 * time.Second)
	require.ErrorIs(t, h.flusher.Flush(t.Context()), errDisk)
	h.faulty.down = false
	server.SetLosingResponses(true)
	require.ErrorIs(t, h.flusher.Flush(t.Context()), tracestore.ErrUnavailable)
	require.False(t, *done)
	server.SetLosingResponses(false)
	h.wait(time.Second)
	require.True(t, *done)
	requireLedger(t, h, 2, 8, 0)
	requireCounts(t, h.store, 2, 8)
}

func TestIntegrationLateSpansOnAnotherReplica(t *testing.T) {
	first := newClickHouseHarness(t, clickhousetest.New(t))
	defer first.close()

	second := first.newReplica()
	defer second.close()
	first.push(1, ShopTrace(1)[1])
	first.wait(first.cfg.TraceMaxWait + time.Second)
	second.push(1, ShopTrace(1)...)
	second.wait(3 * time.Second)
	requireLedger(t, first, 1, 2, 0)
	requireLedger(t, second, 0, 2, 2)
	requireCounts(t, first.store, 1, 4)
	got, err := first.trace(1)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 4)
	require.Equal(t, "front", got.GetSummary().GetRootService())
	require.Equal(t, assemblyv1.TraceState_TRACE_STATE_COMPLETE, got.GetSummary().GetState())
}

// Neither writer has seen the other's part, so no stored summary describes the trace.
func TestIntegrationConcurrentWritesAreMerged(t *testing.T) {
	wrap := onClickHouse(t, clickhousetest.New(t))
	root, child := NewSpan(1, 1, 0, "GET", KindServer, 0, 10), WithError(NewSpan(1, 2, 1, "get", KindServer, 5, 100), "failed")
	var s tracestore.Store
	for _, request := range [][]byte{EncodeRequest(t, ServiceSpans("cart", child)), EncodeRequest(t, ServiceSpans("front", root))} {
		s = wrap(openCheckpoint(t, vfs.NewMem()))
		defer s.Close()
		require.NoError(t, s.Commit(t.Context(), &tracestore.Commit{Time: BaseTime(), Fragments: []tracestore.Fragment{NewFragment(t, 1, request)}}))
	}
	requireCounts(t, s, 1, 2)

	for _, c := range []struct {
		q    tracestore.Query
		want []uint64
	}{
		{tracestore.Query{Service: "cart", MinDuration: 100 * time.Millisecond}, []uint64{1}},
		{tracestore.Query{Status: assemblyv1.StatusFilter_STATUS_FILTER_OK}, nil},
		{tracestore.Query{From: BaseTime().Add(time.Millisecond)}, nil},
	} {
		c.q.Tenant, c.q.Limit = tenant.Default, 1
		page, err := s.Search(t.Context(), c.q)
		require.NoError(t, err)
		require.Equal(t, c.want, TraceNumbers(page))
	}
}

// A replica fails after inserting the spans of a trace, and another receives the replay.
func TestIntegrationReplayAfterInterruptedWrite(t *testing.T) {
	server := clickhousetest.New(t)
	h := newClickHouseHarness(t, server)
	defer h.close()
	h.push(1, ShopTrace(1)...)
	h.wait(3 * time.Second)
	require.NoError(t, server.Open(t).Exec(t.Context(), "TRUNCATE TABLE triflow_traces"))

	other := h.newReplica()
	defer other.close()
	other.push(1, ShopTrace(1)...)
	other.wait(3 * time.Second)
	requireCounts(t, other.store, 1, 4)
}

// There are more traces than in the first window of a search with conditions on spans.
func TestIntegrationSearchContinuesAcrossWindows(t *testing.T) {
	s := onClickHouse(t, clickhousetest.New(t))(openCheckpoint(t, vfs.NewMem()))
	defer s.Close()

	c := &tracestore.Commit{Time: BaseTime()}
	for n := uint64(1); n <= 10_002; n++ {
		span := NewSpan(n, 1, 0, "GET", KindServer, -int(n), 0)
		if n == 1 || n >= 10_000 {
			WithAttrs(span, StringAttr("user", "ann"))
		}

		c.Fragments = append(c.Fragments, NewFragment(t, n, EncodeRequest(t, ServiceSpans("front", span))))
	}
	require.NoError(t, s.Commit(t.Context(), c))
	page, err := s.Search(t.Context(), tracestore.Query{Tenant: tenant.Default, Filters: []filter.Expr{filter.Exists{Field: filter.Field{Key: "user"}}}, Limit: 9})
	require.NoError(t, err)
	require.Equal(t, []uint64{1, 10_000, 10_001, 10_002}, TraceNumbers(page))
}

func TestIntegrationForeignTableIsRejected(t *testing.T) {
	server := clickhousetest.New(t)
	db := server.Open(t)
	require.NoError(t, db.Exec(t.Context(), "CREATE TABLE otel_traces (Timestamp DateTime64(9)) ENGINE = MergeTree ORDER BY Timestamp"))

	h := newClickHouseHarness(t, server)
	h.deps.ClickHouse = db
	h.connectErr.Store(new(errDown))
	require.ErrorIs(t, h.Run(t.Context()), clickhouse.ErrLayout)

	tables, err := db.Tables(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"otel_traces"}, tables)
}

// A lookup would fail, because the tables do not exist yet and the server is unreachable.
func TestIntegrationFirstWriteNeedsNoLookup(t *testing.T) {
	server := clickhousetest.New(t)
	server.SetReachable(false)
	h := newClickHouseHarness(t, server)
	defer h.close()
	h.push(1, ShopTrace(1)...)
	h.clock.advance(3 * time.Second)
	require.ErrorContains(t, h.flusher.Flush(t.Context()), "write 1 traces in ClickHouse")
}

// The sampling service reports no earlier decision once it has expired.
func TestIntegrationReusedIDIsLookedUp(t *testing.T) {
	s := onClickHouse(t, clickhousetest.New(t))(openCheckpoint(t, vfs.NewMem()))
	defer s.Close()
	PutTrace(t, s, 1, "front", "GET", 0, 10)
	stored, err := s.PrefetchCommitted(t.Context(), nil, Key(1))
	require.NoError(t, err)
	_, err = stored.Summary(t.Context(), Key(1))
	require.NoError(t, err)
}

// The second writer has a finished copy of the span, and has not read the first one.
func TestIntegrationFiltersIgnoreSupersededCopies(t *testing.T) {
	s := onClickHouse(t, clickhousetest.New(t))(openCheckpoint(t, vfs.NewMem()))
	defer s.Close()
	PutTrace(t, s, 1, "front", "started", 0, 1)
	PutTrace(t, s, 1, "front", "finished", 0, 10)
	requireCounts(t, s, 1, 1)

	for operation, want := range map[string][]uint64{"started": nil, "finished": {1}} {
		page, err := s.Search(t.Context(), tracestore.Query{Tenant: tenant.Default, Operation: operation, Limit: 9})
		require.NoError(t, err)
		require.Equal(t, want, TraceNumbers(page))
	}
}

// The fragments start further apart than the margin by which queries widen their time range.
func TestIntegrationLateSpanMovesTraceOutOfRange(t *testing.T) {
	s := onClickHouse(t, clickhousetest.New(t))(openCheckpoint(t, vfs.NewMem()))
	defer s.Close()

	child := EncodeRequest(t, ServiceSpans("job", NewSpan(1, 2, 1, "step", KindInternal, hour, hour+1)))
	root := EncodeRequest(t, ServiceSpans("job", NewSpan(1, 1, 0, "run", KindInternal, 0, 2*hour)))
	for i, f := range []tracestore.Fragment{NewFragment(t, 1, child), NewFragment(t, 1, root, child)} {
		require.NoError(t, s.Commit(t.Context(), &tracestore.Commit{Time: BaseTime().Add(time.Duration(i) * time.Hour), Fragments: []tracestore.Fragment{f}}))
	}

	for offset, want := range map[time.Duration]uint64{0: 1, time.Hour: 0} {
		from := BaseTime().Add(offset)
		table, err := s.Aggregate(t.Context(), tracestore.Query{Tenant: tenant.Default, Operation: "step", From: from, Until: from.Add(time.Second)}, tracestore.Grouping{})
		require.NoError(t, err)

		_, all := table.Top(0)
		require.Equal(t, want, all.Kept)
	}
}

func TestIntegrationTTLFollowsConfiguredRetention(t *testing.T) {
	db := clickhousetest.New(t).Open(t)

	// Each start finds the tables of the previous one.
	for _, start := range []struct{ configured, want time.Duration }{
		{configured: 0, want: defaultRetention},
		{configured: 720 * time.Hour, want: 720 * time.Hour},
		{configured: 0, want: 720 * time.Hour},
		{configured: time.Minute, want: time.Minute},
	} {
		retention := clickhouse.Retention{Configured: start.configured, Default: defaultRetention}
		s, err := chstore.Open(t.Context(), db, openCheckpoint(t, vfs.NewMem()), BaseTime(), chstore.Options{Retention: retention, Rand: rand.Uint64})
		require.NoError(t, err)

		_, err = s.Retain(t.Context(), BaseTime(), 1<<40)
		require.NoError(t, err)
		require.Equal(t, start.want, (&Service{store: s}).retention())
		require.NoError(t, s.Close())

		const query = "SELECT count() FROM system.tables WHERE database = currentDatabase() AND position(engine_full, ?) > 0"

		var tables uint64
		require.NoError(t, db.QueryRow(t.Context(), query, fmt.Sprintf("toIntervalSecond(%.0f)", start.want.Seconds())).Scan(&tables))
		require.EqualValues(t, 2, tables)
	}
}
