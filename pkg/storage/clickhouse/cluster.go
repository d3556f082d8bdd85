package clickhouse

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ClickHouse/clickhouse-go/v2"
)

// clusterSettings returns the settings of every statement on a cluster.
func clusterSettings() clickhouse.Settings {
	return clickhouse.Settings{
		// An insert has reached its shards when it returns.
		"distributed_foreground_insert": 1,
		// INSERT SELECT applies the sharding key. By default, each row stays on the shard of its source.
		"parallel_distributed_insert_select": 0,
		// A query reads from the replica that received the inserts.
		"prefer_localhost_replica": 1,
		"load_balancing":           "in_order",
		// A partial result must not be mistaken for missing state.
		"skip_unavailable_shards": 0,
	}
}

// shard describes one shard in system.clusters.
type shard struct {
	number, weight uint32
	replicas       uint64
	// isReplicated is the setting internal_replication.
	isReplicated bool
}

// readShards returns the shards of the cluster, as the connected server has configured them. It does
// not contact other servers.
func (db *DB) readShards(ctx context.Context) (shards []shard, err error) {
	query := Bind(`SELECT shard_num, any(shard_weight), count(), toBool(min(internal_replication))
		FROM system.clusters WHERE cluster = ? GROUP BY shard_num ORDER BY shard_num`, db.cluster)

	var s shard

	err = db.Each(ctx, query, []any{&s.number, &s.weight, &s.replicas, &s.isReplicated}, func() error {
		shards = append(shards, s)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read system.clusters: %w", err)
	}
	if len(shards) == 0 {
		return nil, fmt.Errorf("the ClickHouse server has no cluster %s; set --clickhouse-cluster to a name in system.clusters", db.cluster)
	}

	return shards, nil
}

// checkReplication returns an error if a distributed table would insert into each replica separately.
func (db *DB) checkReplication(ctx context.Context) error {
	shards, err := db.readShards(ctx)
	if err != nil {
		return err
	}

	for _, s := range shards {
		if s.replicas > 1 && !s.isReplicated {
			return fmt.Errorf("shard %d of the ClickHouse cluster %s has %d replicas, so set its internal_replication to true", s.number, db.cluster, s.replicas)
		}
	}

	return nil
}

// FirstShardKey returns the lowest sharding key, from key onward, whose rows go to the first shard.
func (db *DB) FirstShardKey(ctx context.Context, key uint64) (uint64, error) {
	if db.cluster == "" {
		return key, nil
	}

	shards, err := db.readShards(ctx)
	if err != nil {
		return 0, err
	}

	// The remainder of the key by the total weight selects the shard.
	var weight uint64
	for _, s := range shards {
		weight += uint64(s.weight)
	}

	weight = max(weight, 1)

	return (key + weight - 1) / weight * weight, nil
}

// checkNewReplicatedTable returns an error if a new table would not replicate within each shard. Like
// DDL, it needs all servers.
func (db *DB) checkNewReplicatedTable(ctx context.Context, name string) error {
	var servers uint64

	err := db.QueryRow(ctx, "SELECT count() FROM clusterAllReplicas(?, system.tables) WHERE database = ? AND name = ?", db.cluster, db.database, name).Scan(&servers)
	if err != nil {
		return fmt.Errorf("look up table %s on all servers: %w", name, err)
	}

	// The path in Keeper has the UUID of a table, and each statement generates a new UUID.
	if servers > 0 {
		return fmt.Errorf("the table %s exists on %d servers of the ClickHouse cluster %s, but not on the connected server; "+
			"create it there with the same UUID, or connect to another server", name, servers, db.cluster)
	}

	return db.checkMacros(ctx)
}

// checkMacros returns an error unless the macros shard and replica, which determine the paths in Keeper,
// divide the servers into as many shards and replicas as the cluster has.
func (db *DB) checkMacros(ctx context.Context) error {
	shards, err := db.readShards(ctx)
	if err != nil {
		return err
	}

	// In clusterAllReplicas, each server has its own _shard_num.
	query := Bind(`SELECT DISTINCT anyIf(substitution, macro = 'shard'), anyIf(substitution, macro = 'replica')
		FROM clusterAllReplicas(?, system.macros) GROUP BY _shard_num`, db.cluster)

	var shardMacro, replicaMacro string

	replicasByMacro := map[string]uint64{}

	err = db.Each(ctx, query, []any{&shardMacro, &replicaMacro}, func() error {
		if shardMacro != "" && replicaMacro != "" {
			replicasByMacro[shardMacro]++
		}

		return nil
	})
	if err != nil {
		return fmt.Errorf("read system.macros of all servers: %w", err)
	}

	var want []uint64
	for _, s := range shards {
		want = append(want, s.replicas)
	}

	slices.Sort(want)

	if got := slices.Sorted(maps.Values(replicasByMacro)); !slices.Equal(got, want) {
		return fmt.Errorf("the shards of the ClickHouse cluster %s have %v replicas, but its macros define %v; "+
			"give each server the macro shard of its shard, and a unique macro replica", db.cluster, want, got)
	}

	return nil
}
