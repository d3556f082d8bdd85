package clickhouse_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
)

func TestMain(m *testing.M) { clickhousetest.Main(m) }

func TestOpenValidatesConfig(t *testing.T) {
	for want, cfg := range map[string]clickhouse.Config{
		"scheme":              {URL: "postgres://ann:hunter2@db/x"},
		"with a host":         {URL: "http://ann:hunter2@db:port/x"},
		"database name":       {URL: "http://ann:hunter2@db/a'b"},
		"requires clickhouse": {Cluster: "main"},
	} {
		_, err := clickhouse.Open(cfg)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}

	db, err := clickhouse.Open(clickhouse.Config{URL: "https://db:8443/triflow"})
	require.NoError(t, err)
	require.NoError(t, db.Close())
}

var table = clickhouse.Table{
	Name: "rows", Columns: "Key String, Version UInt64", Engine: "ReplacingMergeTree", EngineArguments: "Version",
	Clauses: "ORDER BY Key", ShardKey: "cityHash64(Key)",
}

func TestIntegrationCreateTableSurvivesOutage(t *testing.T) {
	server := clickhousetest.New(t)
	db := server.Open(t)
	server.SetReachable(false)
	require.Error(t, db.CreateTable(t.Context(), table))
	server.SetReachable(true)

	for range 2 {
		require.NoError(t, db.CreateTable(t.Context(), table))
		require.NoError(t, db.Exec(t.Context(), "INSERT INTO rows VALUES ('a', 1)"))
	}
	var n uint64
	require.NoError(t, db.QueryRow(t.Context(), "SELECT count() FROM rows FINAL").Scan(&n))
	require.EqualValues(t, 1, n)
}

func TestIntegrationNewerFormatIsRefused(t *testing.T) {
	db := clickhousetest.New(t).Open(t)
	require.NoError(t, db.CheckFormat(t.Context()))

	marker := table
	marker.Name = "triflow_format_1000"
	require.NoError(t, db.CreateTable(t.Context(), marker))
	require.ErrorContains(t, db.CreateTable(t.Context(), table), "has format 1000")
	var exists uint8
	require.NoError(t, db.QueryRow(t.Context(), "EXISTS TABLE rows").Scan(&exists))
	require.Zero(t, exists)
}
