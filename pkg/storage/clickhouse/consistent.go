package clickhouse

import (
	"context"

	"github.com/ClickHouse/clickhouse-go/v2"
)

// Consistent returns a context whose queries see every insert that has completed with such a context,
// on any replica. On a cluster, these inserts need a majority of the replicas and must not overlap
// within a table, and a query fails on a replica that is behind.
func (db *DB) Consistent(ctx context.Context) context.Context {
	if db.cluster == "" {
		return ctx
	}
	return clickhouse.Context(ctx, clickhouse.WithSettings(clickhouse.Settings{
		"insert_quorum": "auto", "insert_quorum_parallel": 0, "select_sequential_consistency": 1,
	}))
}
