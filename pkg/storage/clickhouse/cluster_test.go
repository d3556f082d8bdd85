package clickhouse_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/format"
)

// needsAllServers matches the statements that fail while a server of the cluster is down.
const needsAllServers = "ON CLUSTER|clusterAllReplicas"

func TestIntegrationExistingTablesGetNoDDL(t *testing.T) {
	cluster := clickhousetest.NewCluster(t, clickhousetest.TwoShards())

	telemetry := table
	telemetry.Name = "records"
	telemetry.Clauses += " SETTINGS index_granularity = 1024"

	start := func() {
		db := cluster.Open(t)
		require.NoError(t, db.CreateTable(t.Context(), table))
		require.NoError(t, db.CreateView(t.Context(), "keys", table.Name, "Key"))

		_, err := db.CreateTelemetryTable(t.Context(), telemetry, "toDateTime(Version)", clickhouse.Retention{Configured: time.Hour})
		require.NoError(t, err)
	}

	start()

	created := cluster.Statements("^CREATE TABLE IF NOT EXISTS rows")
	require.Len(t, created, 2)
	require.Contains(t, created[0].Text, "rows_local ON CLUSTER 'main' (Key String, Version UInt64) ENGINE = ReplicatedReplacingMergeTree(Version)")
	require.Regexp(t, `rows ON CLUSTER 'main' AS rows_local ENGINE = Distributed\('main', '\w+', 'rows_local', cityHash64\(Key\)\)`, created[1].Text)

	// The single server cannot execute these statements, but it can parse them.
	first := cluster.Statements(needsAllServers)
	for _, s := range first {
		var formatted string
		require.NoError(t, cluster.Server.Open(t).QueryRow(t.Context(), "SELECT formatQuery(?)", s.Text).Scan(&formatted))
	}

	start()
	require.Equal(t, first, cluster.Statements(needsAllServers))
}

func TestIntegrationUnsafeClusterIsRefused(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(hosts []clickhousetest.Host) []clickhousetest.Host
		want   string
	}{
		{
			name:   "the cluster does not exist",
			change: func([]clickhousetest.Host) []clickhousetest.Host { return nil },
			want:   "has no cluster main",
		},
		{
			name: "internal replication is off",
			change: func(hosts []clickhousetest.Host) []clickhousetest.Host {
				hosts[2].InternalReplication = false
				hosts[3].InternalReplication = false

				return hosts
			},
			want: "shard 2 of the ClickHouse cluster main has 2 replicas, so set its internal_replication to true",
		},
		{
			name:   "a macro is missing",
			change: func(hosts []clickhousetest.Host) []clickhousetest.Host { hosts[3].ReplicaMacro = ""; return hosts },
			want:   "have [2 2] replicas, but its macros define [1 2]",
		},
		{
			name:   "two replicas have the same name",
			change: func(hosts []clickhousetest.Host) []clickhousetest.Host { hosts[1].ReplicaMacro = "a"; return hosts },
			want:   "have [2 2] replicas, but its macros define [1 2]",
		},
		{
			name:   "a replica has its own shard macro",
			change: func(hosts []clickhousetest.Host) []clickhousetest.Host { hosts[1].ShardMacro = "3"; return hosts },
			want:   "have [2 2] replicas, but its macros define [1 1 2]",
		},
		{
			name: "the connected server was replaced",
			change: func(hosts []clickhousetest.Host) []clickhousetest.Host {
				hosts[1].Table = fmt.Sprintf("triflow_format_%d_local", format.Current)
				return hosts
			},
			want: "but not on the connected server",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			cluster := clickhousetest.NewCluster(t, tc.change(clickhousetest.TwoShards()))

			require.ErrorContains(t, cluster.Open(t).CreateTable(t.Context(), table), tc.want)
			require.Empty(t, cluster.Statements("^CREATE"))
		})
	}
}

func TestIntegrationSingleReplicaNeedsNoInternalReplication(t *testing.T) {
	cluster := clickhousetest.NewCluster(t, []clickhousetest.Host{{Shard: 1, Weight: 1, ShardMacro: "1", ReplicaMacro: "a"}})

	require.NoError(t, cluster.Open(t).CreateTable(t.Context(), table))
}

func TestIntegrationClusterFlagMustMatchTables(t *testing.T) {
	replicated := clickhousetest.NewCluster(t, clickhousetest.TwoShards())
	require.NoError(t, replicated.Open(t).CreateTable(t.Context(), table))
	require.ErrorContains(t, replicated.Server.Open(t).CheckFormat(t.Context()), "has replicated tables, so set --clickhouse-cluster")

	single := clickhousetest.NewCluster(t, clickhousetest.TwoShards())
	require.NoError(t, single.Server.Open(t).CreateTable(t.Context(), table))
	require.ErrorContains(t, single.Open(t).CheckFormat(t.Context()), "has tables without replication")
}

func TestIntegrationReadsAreSequentialWithoutCluster(t *testing.T) {
	db := clickhousetest.New(t).Open(t)

	var isSequential bool
	require.NoError(t, db.QueryRow(db.Consistent(t.Context()), "SELECT toBool(getSetting('select_sequential_consistency'))").Scan(&isSequential))
	require.True(t, isSequential, "ClickHouse Cloud has several replicas behind one URL")
}
