package clickhouse

import (
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/services/logs/internal/logstore"
	"github.com/triflow/triflow/services/logs/internal/logstore/embedded"
	"github.com/triflow/triflow/services/logs/internal/logstore/storetest"
)

func TestMain(m *testing.M) { clickhousetest.Main(m) }

// longRetention keeps the TTL from deleting records with fixed timestamps.
const longRetention = 50 * 8760 * time.Hour

func newProvider(t *testing.T, db *clickhouse.DB, retention time.Duration) *Provider {
	local, err := embedded.NewProvider(vfs.NewMem(), "logs", embedded.Options{Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	return NewProvider(db, local, clickhouse.Retention{Configured: retention})
}

func newEngine(t *testing.T) storetest.Engine {
	p := newProvider(t, clickhousetest.New(t).Open(t), longRetention)
	require.NoError(t, p.Prepare(t.Context()))
	// Reads must not depend on merges to remove repetitions.
	require.NoError(t, p.db.Exec(t.Context(), "ALTER TABLE triflow_logs MODIFY SETTING max_bytes_to_merge_at_max_space_in_pool = 0"))
	return func(tenant string) logstore.Store {
		s, err := p.Open(tenant)
		require.NoError(t, err)
		return s
	}
}

func TestIntegrationConformance(t *testing.T) { storetest.Run(t, newEngine) }

func TestIntegrationRepeatedRecordsAreReadOnce(t *testing.T) {
	s := newEngine(t)("shop")
	defer s.Close()

	c := &logstore.Commit{}
	for _, e := range storetest.TenEntries()[:3] {
		c.Batches = append(c.Batches, storetest.BatchOf(t, e))
	}

	for attempt := range byte(3) {
		for _, b := range c.Batches {
			b.Templates[0][0] = attempt
		}
		require.NoError(t, s.Commit(t.Context(), c))
	}
	var bodies []string
	for q := (logstore.Query{Limit: 2, ScanLimit: 100}); ; {
		page, err := s.Search(t.Context(), q)
		require.NoError(t, err)

		for _, r := range page.Logs {
			bodies = append(bodies, r.GetBody())
			require.Equal(t, "0200000000000000", r.GetTemplateId(), "the last attempt stored the templates")
		}
		if q.Cursor = page.Cursor; q.Cursor == "" {
			break
		}
	}
	require.Equal(t, []string{"2 Line", "1 Line", "0 Line"}, bodies)
	storetest.RequireCount(t, s, logstore.Query{}, 3)
	var viewed []string
	require.NoError(t, s.(*Store).provider.db.QueryRow(t.Context(), "SELECT groupUniqArray(Body) FROM otel_logs").Scan(&viewed))
	require.ElementsMatch(t, bodies, viewed)
	storetest.RequireCount(t, s, logstore.Query{Templates: []drain.ID{{2}}}, 3)
}

func TestIntegrationForeignTableIsRejected(t *testing.T) {
	db := clickhousetest.New(t).Open(t)
	require.NoError(t, db.CreateTable(t.Context(), clickhouse.Table{Name: "otel_logs", Columns: "Timestamp DateTime64(9)", Clauses: "ORDER BY Timestamp"}))
	err := newProvider(t, db, time.Hour).Prepare(t.Context())
	require.ErrorIs(t, err, clickhouse.ErrLayout)
	require.NotErrorIs(t, err, logstore.ErrUnavailable)
}

func TestIntegrationTTLFollowsRetention(t *testing.T) {
	db := clickhousetest.New(t).Open(t)
	p := newProvider(t, db, longRetention)
	require.NoError(t, p.Prepare(t.Context()))
	s, err := p.Open("shop")
	require.NoError(t, err)
	defer s.Close()

	now := time.Since(storetest.Received)
	storetest.Commit(t, s, storetest.Entry{Body: "old", At: now - 100*time.Hour}, storetest.Entry{Body: "new", At: now})
	require.Equal(t, "no", storetest.SearchAll(t, s))
	require.NoError(t, newProvider(t, db, 24*time.Hour).Prepare(t.Context()))
	require.Eventually(t, func() bool { return storetest.SearchAll(t, s) == "n" }, time.Minute, 50*time.Millisecond)
}
