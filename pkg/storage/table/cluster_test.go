package table_test

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/pkg/storage/table"
)

func TestIntegrationClusterKeepsRowsOnFirstShard(t *testing.T) {
	const totalWeight = 3 + 4

	cluster := clickhousetest.NewCluster(t, clickhousetest.TwoShards())
	shared := &table.Shared{DB: cluster.Open(t), Log: slog.New(slog.DiscardHandler), OnSuperseded: func(error) {}}
	open := sharedOpener(t, shared)

	first := open(10)
	put(t, first, "a", "old")
	put(t, first, "a", "new")
	put(t, first, "b", "deleted")
	require.NoError(t, first.Put("shop", "b", nil))
	require.NoError(t, first.Close())

	for range 5 {
		successor := open(10)

		rows, _, err := successor.List("shop", "", 10, nil)
		require.NoError(t, err)
		require.Len(t, rows, 1)
		require.Equal(t, "new", rows[0].GetTitle())
		require.NoError(t, successor.Close())
	}

	created := cluster.Statements("^CREATE TABLE IF NOT EXISTS incidents ")
	require.Len(t, created, 1)
	require.Contains(t, created[0].Text, "'incidents_local', epoch % 1)")

	// Tables that exist may be sharded by the epoch.
	var elsewhere uint64
	require.NoError(t, shared.DB.QueryRow(t.Context(), "SELECT countIf(epoch % ? != 0) FROM incidents", totalWeight).Scan(&elsewhere))
	require.Zero(t, elsewhere)

	copies := cluster.Statements("^INSERT INTO incidents SELECT")
	require.Len(t, copies, 5)

	for _, s := range copies {
		require.NotContains(t, s.Text, "FINAL", "FINAL does not merge the rows of different shards")
		require.Equal(t, "0", s.Settings.Get("parallel_distributed_insert_select"))
		require.Equal(t, "0", s.Settings.Get("skip_unavailable_shards"))
		require.Equal(t, "in_order", s.Settings.Get("load_balancing"))
		require.Equal(t, "auto", s.Settings.Get("insert_quorum"))
	}
}

func TestIntegrationPurgeRemovesReplacedRowsFromClickHouse(t *testing.T) {
	shared := newShared(t, clickhousetest.New(t))

	tb := sharedOpener(t, shared)(10)
	defer tb.Close()

	put(t, tb, "a", "secret")
	put(t, tb, "a", "redacted")
	require.NoError(t, tb.Purge(t.Context()))

	var secret, redacted uint64

	err := shared.DB.QueryRow(t.Context(), "SELECT countIf(value LIKE '%secret%'), countIf(value LIKE '%redacted%') FROM incidents").Scan(&secret, &redacted)
	require.NoError(t, err)
	require.Zero(t, secret)
	require.EqualValues(t, 1, redacted)
}
