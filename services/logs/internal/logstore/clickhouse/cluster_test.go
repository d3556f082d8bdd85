package clickhouse

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

func TestIntegrationClusterStateIsConsistent(t *testing.T) {
	const rejections = 2

	cluster := clickhousetest.NewCluster(t, clickhousetest.TwoShards())
	p := newProvider(t, cluster.Open(t), longRetention)
	require.NoError(t, p.Prepare(t.Context()))

	s, err := p.Open("shop")
	require.NoError(t, err)

	defer s.Close()

	cluster.RejectQuorumInserts(rejections)
	require.NoError(t, s.Commit(t.Context(), &logstore.Commit{Positions: map[string]uint64{"wal": 7}}))

	snapshot, err := s.(*Store).Sync(t.Context(), func(string) bool { return true })
	require.NoError(t, err)
	require.Equal(t, map[string]uint64{"wal": 7}, snapshot.Positions)

	hasTenant, err := p.Has(t.Context(), "shop")
	require.NoError(t, err)
	require.True(t, hasTenant)

	_, err = p.Epochs(t.Context())
	require.NoError(t, err)

	inserts := cluster.Statements("^INSERT INTO " + stateTable)
	require.Len(t, inserts, rejections+1)

	for _, insert := range inserts {
		require.Equal(t, "auto", insert.Settings.Get("insert_quorum"))
		require.Equal(t, "0", insert.Settings.Get("insert_quorum_parallel"))
		require.NotEmpty(t, insert.Settings.Get("insert_deduplication_token"))
	}

	reads := cluster.Statements("^SELECT .* FROM " + stateTable)
	require.Len(t, reads, 4)

	for _, read := range reads {
		require.Equal(t, "1", read.Settings.Get("select_sequential_consistency"), read.Text)
	}

	ddl := cluster.Statements("ON CLUSTER")
	require.NoError(t, newProvider(t, cluster.Open(t), longRetention).Prepare(t.Context()))
	require.Equal(t, ddl, cluster.Statements("ON CLUSTER"), "a restart sends no DDL")
}
