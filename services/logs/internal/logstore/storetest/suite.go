// Package storetest is the conformance suite of log stores.
package storetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/membudget"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Engine opens the store of a tenant. Closing and opening it again keeps its data.
type Engine func(tenant string) logstore.Store

// Run runs the suite. newEngine returns an engine without data.
func Run(t *testing.T, newEngine func(t *testing.T) Engine) {
	for name, check := range map[string]func(t *testing.T, s logstore.Store, reopen func() logstore.Store){
		"filters":       testFilters,
		"typed filters": testTypedFilters,
		"letter case":   testLetterCase,
		"round trip":    testRoundTrip,
		"pagination":    testPagination,
		"memory":        testSearchMemory,
		"recovery":      testRecovery,
		"get record":    testRecord,
		"aggregation":   testAggregate,
		"retention":     testRetention,
		"clear":         testClear,
		"closed store":  testClosed,
	} {
		t.Run(name, func(t *testing.T) {
			open := newEngine(t)
			s := open("shop")
			check(t, s, func() logstore.Store {
				require.NoError(t, s.Close())
				s = open("shop")
				return s
			})
			require.NoError(t, s.Close())
		})
	}
	t.Run("tenants", func(t *testing.T) { testTenants(t, newEngine(t)) })
}

// recoverAll returns the local and the shared state of s.
func recoverAll(s logstore.Store) (logstore.Recovered, error) {
	rec, err := s.Recover()
	shared, ok := s.(logstore.SharedStore)
	if !ok || err != nil {
		return rec, err
	}

	snapshot, err := shared.Sync(context.Background(), func(string) bool { return true })
	if err == nil && snapshot.Stale {
		return recoverAll(s)
	}
	maps.Copy(rec.Positions, snapshot.Positions)

	for name, service := range snapshot.Services {
		rec.Templates[name], rec.Histories[name] = service.Templates, service.History
	}
	return rec, err
}

func testTenants(t *testing.T, open Engine) {
	shop, other := open("shop"), open("shop' OR '1")
	defer func() { require.NoError(t, errors.Join(shop.Close(), other.Close())) }()
	Commit(t, shop, TenEntries()[:2]...)
	Commit(t, other, TenEntries()[1:4]...)
	require.Equal(t, "10", SearchAll(t, shop))
	page, err := other.Search(t.Context(), logstore.Query{Limit: 10, ScanLimit: 100})
	require.NoError(t, err)
	require.Equal(t, "321", numbers(page.Logs))
	r, err := id.ParseTrace(page.Logs[2].GetId())
	require.NoError(t, err)
	_, err = shop.Record(t.Context(), r)
	require.ErrorIs(t, err, logstore.ErrNotFound)
	n, err := other.Clear(t.Context())
	require.NoError(t, err)
	require.Equal(t, 3, n)
	require.Empty(t, SearchAll(t, other))
	require.Equal(t, "10", SearchAll(t, shop))
}

func testFilters(t *testing.T, s logstore.Store, reopen func() logstore.Store) {
	Commit(t, s, TenEntries()...)

	for pass := range 2 {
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
			{logstore.Query{Templates: []drain.ID{{1}}}, "97531"},
			{logstore.Query{Templates: []drain.ID{{7}, {1}}}, "97531"},
			{logstore.Query{Service: "cart", Templates: []drain.ID{{9}}, Merged: true, Resolve: func(_ string, stored drain.ID, _ uint64) drain.ID { return drain.ID{stored[0] + 9} }}, "842"},
			{logstore.Query{Attributes: []logstore.Attribute{{Key: "user", Value: "u1"}}}, "951"},
			{logstore.Query{Attributes: []logstore.Attribute{{Key: "user", Value: "u1"}, {Key: "region", Value: "north"}}}, "51"},
			{logstore.Query{Attributes: []logstore.Attribute{{Key: "library", Value: "a"}, {Key: "user", Value: "u3"}}}, "73"},
			{logstore.Query{Attributes: []logstore.Attribute{{Key: "region", Value: "u1"}}}, ""},
			{logstore.Query{Attributes: []logstore.Attribute{{Key: "user", Value: "u1"}}, Without: []logstore.Attribute{{Key: "region", Value: "north"}}}, "9"},
			{logstore.Query{Service: "cartography", Without: []logstore.Attribute{{Key: "none", Value: "u1"}, {Key: "user", Value: ""}}}, "9630"},
			{logstore.Query{Contains: "4 line"}, "4"},
			{logstore.Query{Contains: "é"}, ""},
			{logstore.Query{Contains: "4_l%"}, ""},
			{logstore.Query{Contains: `'?\`}, ""},
			{logstore.Query{From: time.Unix(-1e10, 0), Until: Received.Add(time.Second + 1)}, "10"},
			{logstore.Query{From: Received.Add(2 * time.Second), Until: Received.Add(4 * time.Second)}, "32"},
			{logstore.Query{Trace: id.Trace{1}, From: Received.Add(time.Second), Until: Received.Add(6 * time.Second)}, "3"},
			{logstore.Query{Until: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), From: Received.Add(9 * time.Second)}, "9"},
		} {
			if requireSearch(t, s, c.q, c.want); pass == 0 {
				RequireCount(t, s, c.q, len(c.want))
			}
		}
		if _, shared := s.(logstore.SharedStore); shared { // has no local index to reload
			return
		}

		s = reopen()
	}
}

func requireSearch(t *testing.T, s logstore.Store, q logstore.Query, want string) {
	t.Helper()

	q.Limit, q.ScanLimit = 100, 1000
	page, err := s.Search(t.Context(), q)
	require.NoError(t, err)
	require.Equal(t, want, numbers(page.Logs), "%+v", q)
	require.Empty(t, page.Cursor)
}

// RequireCount checks that Scan and Aggregate both find n records.
func RequireCount(t *testing.T, s logstore.Store, q logstore.Query, n int) {
	t.Helper()

	q.ScanLimit = 1000
	scanned := 0
	complete, err := s.Scan(t.Context(), q, func(logstore.ScannedRecord) { scanned++ })
	require.NoError(t, err)
	require.True(t, complete)
	require.Equal(t, n, scanned, "%+v", q)
	table, err := s.Aggregate(t.Context(), q, logstore.Grouping{})
	require.NoError(t, err)

	_, all := table.Top(0)
	require.EqualValues(t, n, all.Kept, "%+v", q)
}

func testPagination(t *testing.T, s logstore.Store, _ func() logstore.Store) {
	for _, e := range TenEntries() {
		e.At = e.At.Truncate(4*time.Second) * 100 // equal timestamps, minutes apart
		Commit(t, s, e)
	}

	full, err := s.Search(t.Context(), logstore.Query{Service: "cart", Limit: 100, ScanLimit: 1000})
	require.NoError(t, err)
	require.Len(t, full.Logs, 6)

	for limit := 1; limit < 5; limit += 2 {
		for scan := 1; scan < 6; scan += 4 {
			q, got := logstore.Query{Service: "cart", Limit: limit, ScanLimit: scan}, ""
			for {
				page, err := s.Search(t.Context(), q)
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
		m.Add(drain.Line{Text: line, Time: Received, Severity: 17})
	}

	templates, _ := m.Changed()
	all, deleted := map[string][]drain.Template{"cart": templates}, templates[0].ID
	require.NoError(t, s.Commit(t.Context(), &logstore.Commit{Templates: all, Positions: map[string]uint64{"a": 7}}))
	require.NoError(t, s.Commit(t.Context(), &logstore.Commit{Removed: map[string][]drain.ID{"cart": {deleted}}, Positions: map[string]uint64{"a": 8, "b": 1}}))
	s = reopen()
	rec, err := recoverAll(s)
	require.NoError(t, err)
	require.Equal(t, map[string]uint64{"a": 8, "b": 1}, rec.Positions)
	require.Len(t, rec.Templates["cart"], 2)

	for _, got := range rec.Templates["cart"] {
		require.NotEqual(t, deleted, got.ID)
		require.True(t, got.First.Equal(Received))
		require.EqualValues(t, 17, got.Severity)
	}
	require.NoError(t, s.Commit(t.Context(), &logstore.Commit{Templates: all, Removed: map[string][]drain.ID{"cart": {deleted}}}))
	rec, err = recoverAll(s)
	require.NoError(t, err)
	require.Len(t, rec.Templates["cart"], 3, "a template removed and recreated in one commit must remain")
}

func testSearchMemory(t *testing.T, s logstore.Store, _ func() logstore.Store) {
	Commit(t, s, TenEntries()...)

	memory := membudget.New(0)
	err := memory.RunQuery(t.Context(), func(ctx context.Context) error {
		page, err := s.Search(ctx, logstore.Query{Limit: 100, ScanLimit: 1000})
		require.Greater(t, memory.QueryBytes(), int64(proto.Size(&logsv1.SearchLogsResponse{Logs: page.Logs})))
		return err
	})
	require.NoError(t, err)
}

func testRecord(t *testing.T, s logstore.Store, reopen func() logstore.Store) {
	Commit(t, s, TenEntries()...)
	page, err := s.Search(t.Context(), logstore.Query{Limit: 100, ScanLimit: 1000})
	require.NoError(t, err)

	s = reopen()
	for _, listed := range page.Logs {
		r, err := id.ParseTrace(listed.GetId())
		require.NoError(t, err)
		full, err := s.Record(t.Context(), r)
		require.NoError(t, err)
		require.Equal(t, listed.GetService(), full.GetResource().GetAttributes()[0].GetValue().GetStringValue())
		require.Equal(t, "a", full.GetScope().GetAttributes()[0].GetValue().GetStringValue())
		require.Equal(t, "shop", full.GetTenant())
		full.Resource, full.Scope = nil, nil
		require.True(t, proto.Equal(listed, full))
	}

	for _, r := range []logstore.RecordID{{}, {1}, {0: 0xff, 15: 99}, {7: 99}} {
		_, err = s.Record(t.Context(), r)
		require.ErrorIs(t, err, logstore.ErrNotFound)
	}
}

func testAggregate(t *testing.T, s logstore.Store, _ func() logstore.Store) {
	Commit(t, s, TenEntries()...)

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

func testRetention(t *testing.T, s logstore.Store, _ func() logstore.Store) {
	Commit(t, s, TenEntries()...)
	Commit(t, s, Entry{Body: "old", At: -1000 * time.Hour, Delay: 1000*time.Hour + 5*time.Second})
	_, err := s.Retain(Received.Add(4*time.Second), 1<<40)
	require.NoError(t, err)
	require.Equal(t, "987654o", SearchAll(t, s), "retention is measured from the receive time")
}

func testClear(t *testing.T, s logstore.Store, reopen func() logstore.Store) {
	Commit(t, s, TenEntries()...)

	c := &logstore.Commit{
		Templates: map[string][]drain.Template{"cart": {{Example: "text"}}}, Digests: []uint64{1},
		Positions: map[string]uint64{"a": 7}, Checkpoint: logstore.Checkpoint{Source: "s", Sequence: 1},
		Outbox: []increments.Entry{{Sequence: 1, Tenant: "shop", Data: []byte{1}}},
	}
	require.NoError(t, s.Commit(t.Context(), c))
	n, err := s.Clear(t.Context())
	require.NoError(t, err)
	require.Equal(t, 10, n)

	s = reopen()
	rec, err := recoverAll(s)
	require.NoError(t, err)

	rec.Checkpoint.Epoch = 0
	require.Equal(t, logstore.Recovered{Templates: map[string][]drain.Template{}, Histories: map[string]logstore.History{}, Positions: c.Positions, Checkpoint: c.Checkpoint}, rec)

	oldest, _, err := s.Next(0)
	require.NoError(t, err)
	require.Equal(t, c.Outbox[0], oldest)
	Commit(t, s, TenEntries()[9])
	require.Equal(t, "9", SearchAll(t, s))
}

func testClosed(t *testing.T, s logstore.Store, _ func() logstore.Store) {
	require.NoError(t, s.Close())
	_, err := s.Search(t.Context(), logstore.Query{Limit: 1, ScanLimit: 1})
	require.ErrorIs(t, err, logstore.ErrClosed)
	require.ErrorIs(t, s.Commit(t.Context(), &logstore.Commit{}), logstore.ErrClosed)
	_, err = s.Clear(t.Context())
	require.ErrorIs(t, err, logstore.ErrClosed)
	_, err = s.Retain(Received, 1)
	require.ErrorIs(t, err, logstore.ErrClosed)
}
