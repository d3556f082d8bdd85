package embedded

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/otlp"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// smallOptions makes segments and blocks hold only a few records.
var smallOptions = Options{SegmentBytes: 6000, BlockBytes: 1500, Log: slog.New(slog.DiscardHandler)}

func TestStoreConformance(t *testing.T) {
	testStore(t, func(t *testing.T, dir string) logstore.Store {
		return openStore(t, vfs.Default, dir, smallOptions)
	})
}

func openStore(t require.TestingT, fs vfs.FS, dir string, o Options) *Store {
	p, err := NewProvider(fs, dir, o)
	require.NoError(t, err)
	s, err := p.Open("shop")
	require.NoError(t, err)
	return s.(*Store)
}

func TestInterruptedClearIsCompletedOrRolledBack(t *testing.T) {
	for renames, want := range []string{"9876543210", "", ""} {
		fs := vfs.NewMem()
		s := openStore(t, fs, "logs", smallOptions)
		commit(t, s, tenEntries()...)
		require.NoError(t, s.createNext())
		require.NoError(t, s.Close())
		for _, names := range [][2]string{{currentDir, deletedDir}, {nextDir, currentDir}}[:renames] {
			require.NoError(t, s.rename(names[0], names[1]))
		}
		s = openStore(t, fs, "logs", smallOptions)
		require.Equal(t, want, searchAll(t, s))
		names, err := fs.List(s.dir)
		require.NoError(t, err)
		require.Equal(t, []string{currentDir}, names)
		require.NoError(t, s.Close())
	}
}

// entry describes a test record.
type entry struct {
	service, body         string
	delay                 time.Duration // receive time minus event time
	at                    time.Duration // since received
	severity              int32
	trace                 id.Trace
	span                  id.Span
	template              byte
	resource, scope, user string // values of the region, library and user attributes
}

func attribute(key, value string) []*commonv1.KeyValue {
	return []*commonv1.KeyValue{{Key: key, Value: text(value)}}
}

// batchOf returns a batch that contains only e.
func batchOf(t require.TestingT, e entry) logstore.Batch {
	r := &otlplogsv1.LogRecord{
		TimeUnixNano: uint64(received.Add(e.at).UnixNano()), SeverityNumber: otlplogsv1.SeverityNumber(e.severity), Body: text(e.body),
		Attributes: attribute("user", e.user),
	}
	if !e.trace.IsZero() {
		r.TraceId, r.SpanId = e.trace[:], e.span[:]
	}
	request, err := proto.Marshal(&collectorv1.ExportLogsServiceRequest{ResourceLogs: []*otlplogsv1.ResourceLogs{{
		Resource: &resourcev1.Resource{Attributes: append(attribute("service.name", e.service), attribute("region", e.resource)...)},
		ScopeLogs: []*otlplogsv1.ScopeLogs{{
			Scope: &commonv1.InstrumentationScope{Name: "scope", Attributes: attribute("library", e.scope)}, LogRecords: []*otlplogsv1.LogRecord{r},
		}},
	}}})
	require.NoError(t, err)
	records := new(otlp.Logs)
	require.NoError(t, records.Scan(request, otlp.LevelAll))
	return logstore.Batch{Received: received.Add(e.at + e.delay), Logs: records, Templates: []drain.ID{{e.template}}}
}

func commit(t require.TestingT, s logstore.Store, entries ...entry) {
	c := logstore.Commit{Time: received}
	for _, e := range entries {
		b := batchOf(t, e)
		c.Batches = append(c.Batches, b)
		if b.Received.After(c.Time) {
			c.Time = b.Received
		}
	}
	require.NoError(t, s.Commit(context.Background(), &c))
}

// tenEntries returns records one second apart whose bodies start with their index.
func tenEntries() (all []entry) {
	for n := range 10 {
		e := entry{
			service: "cart", body: fmt.Sprintf("%d Line", n), at: time.Duration(n) * time.Second, severity: int32(n), template: byte(n % 2),
			resource: "north", scope: "a", user: fmt.Sprint("u", n%4),
		}
		if n%3 == 0 {
			e.service, e.trace, e.span, e.resource = "cartography", id.Trace{1}, id.Span{byte(n + 1)}, "south"
		}
		all = append(all, e)
	}
	return all
}

// numbers concatenates the first character of each body.
func numbers(logs []*logsv1.LogRecord) (out string) {
	for _, l := range logs {
		out += l.GetBody()[:1]
	}
	return out
}

// testStore runs the store conformance suite. open must be able to reopen dir after Close.
func testStore(t *testing.T, open func(t *testing.T, dir string) logstore.Store) {
	for name, check := range map[string]func(t *testing.T, s logstore.Store, reopen func() logstore.Store){
		"filters":      testFilters,
		"pagination":   testPagination,
		"recovery":     testRecovery,
		"get record":   testRecord,
		"aggregation":  testAggregate,
		"retention":    testRetention,
		"clear":        testClear,
		"closed store": testClosed,
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			s := open(t, dir)
			check(t, s, func() logstore.Store {
				require.NoError(t, s.Close())
				s = open(t, dir)
				return s
			})
			require.NoError(t, s.Close())
		})
	}
}

func testFilters(t *testing.T, s logstore.Store, reopen func() logstore.Store) {
	commit(t, s, tenEntries()...)
	for range 2 {
		for _, c := range []struct {
			q    logstore.Query
			want string
		}{
			{logstore.Query{}, "9876543210"},
			{logstore.Query{Service: "cart"}, "875421"},
			{logstore.Query{Service: "car"}, ""},
			{logstore.Query{Service: "cartography"}, "9630"},
			{logstore.Query{Service: "cart,namespace=a"}, ""},
			{logstore.Query{Trace: id.Trace{1}}, "9630"},
			{logstore.Query{Trace: id.Trace{1}, Span: id.Span{4}}, "3"},
			{logstore.Query{Span: id.Span{7}}, "6"},
			{logstore.Query{Trace: id.Trace{2}}, ""},
			{logstore.Query{MinSeverity: 8}, "98"},
			{logstore.Query{Service: "cart", MinSeverity: 5}, "875"},
			{logstore.Query{Template: drain.ID{1}}, "97531"},
			{logstore.Query{Service: "cart", Template: drain.ID{9}, Merged: true, Resolve: func(_ string, stored drain.ID, _ uint64) drain.ID { return drain.ID{stored[0] + 9} }}, "842"},
			{logstore.Query{Attributes: []logstore.Attribute{{Key: "user", Value: "u1"}}}, "951"},
			{logstore.Query{Attributes: []logstore.Attribute{{Key: "user", Value: "u1"}, {Key: "region", Value: "north"}}}, "51"},
			{logstore.Query{Attributes: []logstore.Attribute{{Key: "library", Value: "a"}, {Key: "user", Value: "u3"}}}, "73"},
			{logstore.Query{Attributes: []logstore.Attribute{{Key: "region", Value: "u1"}}}, ""},
			{logstore.Query{Attributes: []logstore.Attribute{{Key: "user", Value: "u1"}}, Without: []logstore.Attribute{{Key: "region", Value: "north"}}}, "9"},
			{logstore.Query{Service: "cartography", Without: []logstore.Attribute{{Key: "none", Value: "u1"}, {Key: "user", Value: ""}}}, "9630"},
			{logstore.Query{Contains: "4 line"}, "4"},
			{logstore.Query{Contains: "é"}, ""},
			{logstore.Query{From: received.Add(2 * time.Second), Until: received.Add(4 * time.Second)}, "32"},
			{logstore.Query{Trace: id.Trace{1}, From: received.Add(time.Second), Until: received.Add(6 * time.Second)}, "3"},
			{logstore.Query{Until: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), From: received.Add(9 * time.Second)}, "9"},
		} {
			c.q.Limit, c.q.ScanLimit = 100, 1000
			page, err := s.Search(context.Background(), c.q)
			require.NoError(t, err)
			require.Equal(t, c.want, numbers(page.Logs), "%+v", c.q)
			require.Empty(t, page.Cursor)
		}
		s = reopen()
	}
}

func testPagination(t *testing.T, s logstore.Store, _ func() logstore.Store) {
	for _, e := range tenEntries() {
		e.at = e.at / 4 * time.Duration(e.at.Seconds()) // uneven spacing
		commit(t, s, e)
	}
	full, err := s.Search(context.Background(), logstore.Query{Service: "cart", Limit: 100, ScanLimit: 1000})
	require.NoError(t, err)
	require.Len(t, full.Logs, 6)
	for limit := 1; limit < 5; limit++ {
		for scan := 1; scan < 6; scan++ {
			q, got := logstore.Query{Service: "cart", Limit: limit, ScanLimit: scan}, ""
			for {
				page, err := s.Search(context.Background(), q)
				require.NoError(t, err)
				require.LessOrEqual(t, len(page.Logs), limit)
				got += numbers(page.Logs)
				if q.Cursor = page.Cursor; q.Cursor == "" {
					break
				}
			}
			require.Equal(t, numbers(full.Logs), got)
		}
	}
}

func testRecovery(t *testing.T, s logstore.Store, reopen func() logstore.Store) {
	m := drain.New("cart", drain.Limits{Templates: 3, Tokens: 20})
	for _, line := range []string{"disk low <&>", "other thing 5", "third é"} {
		m.Add(drain.Line{Text: line, Time: received, Severity: 17})
	}
	templates, _ := m.Changed()
	all, deleted := map[string][]drain.Template{"cart": templates}, templates[0].ID
	require.NoError(t, s.Commit(context.Background(), &logstore.Commit{Templates: all, Positions: map[string]uint64{"a": 7}}))
	require.NoError(t, s.Commit(context.Background(), &logstore.Commit{Removed: map[string][]drain.ID{"cart": {deleted}}, Positions: map[string]uint64{"a": 8, "b": 1}}))
	s = reopen()
	rec, err := s.Recover()
	require.NoError(t, err)
	require.Equal(t, map[string]uint64{"a": 8, "b": 1}, rec.Positions)
	require.Len(t, rec.Templates["cart"], 2)
	for _, got := range rec.Templates["cart"] {
		require.NotEqual(t, deleted, got.ID)
		require.True(t, got.First.Equal(received))
		require.EqualValues(t, 17, got.Severity)
	}
	require.NoError(t, s.Commit(context.Background(), &logstore.Commit{Templates: all, Removed: map[string][]drain.ID{"cart": {deleted}}}))
	rec, err = s.Recover()
	require.NoError(t, err)
	require.Len(t, rec.Templates["cart"], 3, "a template removed and recreated in one commit must remain")
}

func testRecord(t *testing.T, s logstore.Store, reopen func() logstore.Store) {
	commit(t, s, tenEntries()...)
	page, err := s.Search(context.Background(), logstore.Query{Limit: 100, ScanLimit: 1000})
	require.NoError(t, err)
	s = reopen()
	for _, listed := range page.Logs {
		r, err := id.ParseTrace(listed.GetId())
		require.NoError(t, err)
		full, err := s.Record(context.Background(), r)
		require.NoError(t, err)
		require.Equal(t, listed.GetService(), full.GetResource().GetAttributes()[0].GetValue().GetStringValue())
		require.Equal(t, "a", full.GetScope().GetAttributes()[0].GetValue().GetStringValue())
		require.Equal(t, "shop", full.GetTenant())
		full.Resource, full.Scope = nil, nil
		require.True(t, proto.Equal(listed, full))
	}
	for _, r := range []logstore.RecordID{{}, {1}, recordID(0, 99), recordID(99, 0)} {
		_, err = s.Record(context.Background(), r)
		require.ErrorIs(t, err, logstore.ErrNotFound)
	}
}

func testAggregate(t *testing.T, s logstore.Store, _ func() logstore.Store) {
	commit(t, s, tenEntries()...)
	for _, c := range []struct {
		keys []string
		q    logstore.Query
		want map[string]uint64
	}{
		{nil, logstore.Query{}, map[string]uint64{"[]": 10}},
		{[]string{"service", "tenant"}, logstore.Query{}, map[string]uint64{"[cart shop]": 6, "[cartography shop]": 4}},
		{[]string{"severity"}, logstore.Query{}, map[string]uint64{"[]": 1, "[trace]": 4, "[debug]": 4, "[info]": 1}},
		{[]string{"time"}, logstore.Query{Service: "cart"}, map[string]uint64{"[2026-01-01T00:00:00Z]": 2, "[2026-01-01T00:00:04Z]": 3, "[2026-01-01T00:00:08Z]": 1}},
		{[]string{"template"}, logstore.Query{MinSeverity: 7}, map[string]uint64{"[0000000000000000]": 1, "[0100000000000000]": 2}},
		{[]string{"resource.region", "scope.library", "record.none"}, logstore.Query{}, map[string]uint64{"[north a ]": 6, "[south a ]": 4}},
		{[]string{"record.user", "event"}, logstore.Query{Contains: "line"}, map[string]uint64{"[u0 ]": 3, "[u1 ]": 3, "[u2 ]": 2, "[u3 ]": 2}},
	} {
		by := logstore.Grouping{Step: 4 * time.Second}
		for _, key := range c.keys {
			k, err := logstore.ParseGroupKey(key)
			require.NoError(t, err)
			by.Keys = append(by.Keys, k)
		}
		table, err := s.Aggregate(t.Context(), c.q, by)
		require.NoError(t, err)
		rows, _ := table.Top(100)
		got := map[string]uint64{}
		for _, r := range rows {
			got[fmt.Sprint(by.Values(r.Key))] = r.Kept
		}
		require.Equal(t, c.want, got)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := s.Aggregate(ctx, logstore.Query{}, logstore.Grouping{})
	require.ErrorIs(t, err, context.Canceled)
}

func searchAll(t require.TestingT, s logstore.Store) string {
	page, err := s.Search(context.Background(), logstore.Query{Limit: 1000, ScanLimit: 10_000})
	require.NoError(t, err)
	return numbers(page.Logs)
}

func testRetention(t *testing.T, s logstore.Store, reopen func() logstore.Store) {
	commit(t, s, tenEntries()...)
	n, err := s.Retain(received.Add(4*time.Second), 1<<40)
	require.NoError(t, err)
	require.Zero(t, n, "the segment still holds live records")
	require.Equal(t, "987654", searchAll(t, s))
	commit(t, s, entry{body: "old", at: -1000 * time.Hour, delay: 1000*time.Hour + 5*time.Second})
	s = reopen()
	_, err = s.Retain(received.Add(4*time.Second), 1<<40)
	require.NoError(t, err)
	require.Equal(t, "987654o", searchAll(t, s), "retention is measured from the receive time")
	n, err = s.Retain(time.Time{}, 0)
	require.NoError(t, err)
	require.Equal(t, 11, n)
	records, bytes := s.Size()
	require.Zero(t, records)
	require.Zero(t, bytes)
	s = reopen()
	require.Empty(t, searchAll(t, s))
	commit(t, s, tenEntries()[8:]...)
	require.Equal(t, "98", searchAll(t, s))
	n, err = s.Retain(received.Add(time.Minute), 1<<40)
	require.NoError(t, err)
	require.Equal(t, 2, n)
}

func testClear(t *testing.T, s logstore.Store, reopen func() logstore.Store) {
	commit(t, s, tenEntries()...)
	c := &logstore.Commit{
		Templates: map[string][]drain.Template{"cart": {{Example: "text"}}}, Digests: []uint64{1},
		Positions: map[string]uint64{"a": 7}, Checkpoint: logstore.Checkpoint{Source: "s", Sequence: 1},
		Outbox: []increments.Entry{{Sequence: 1, Tenant: "shop", Data: []byte{1}}},
	}
	require.NoError(t, s.Commit(context.Background(), c))
	n, err := s.Clear(context.Background())
	require.NoError(t, err)
	require.Equal(t, 10, n)
	s = reopen()
	rec, err := s.Recover()
	require.NoError(t, err)
	require.Equal(t, logstore.Recovered{Templates: map[string][]drain.Template{}, Histories: map[string]logstore.History{}, Positions: c.Positions, Checkpoint: c.Checkpoint}, rec)
	oldest, _, err := s.Oldest()
	require.NoError(t, err)
	require.Equal(t, c.Outbox[0], oldest)
	commit(t, s, tenEntries()[9])
	require.Equal(t, "9", searchAll(t, s))
}

func testClosed(t *testing.T, s logstore.Store, _ func() logstore.Store) {
	require.NoError(t, s.Close())
	_, err := s.Search(context.Background(), logstore.Query{Limit: 1, ScanLimit: 1})
	require.ErrorIs(t, err, logstore.ErrClosed)
	require.ErrorIs(t, s.Commit(context.Background(), &logstore.Commit{}), logstore.ErrClosed)
	_, err = s.Clear(context.Background())
	require.ErrorIs(t, err, logstore.ErrClosed)
	_, err = s.Retain(received, 1)
	require.ErrorIs(t, err, logstore.ErrClosed)
}
