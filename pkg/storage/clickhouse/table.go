package clickhouse

import (
	"cmp"
	"context"
	"fmt"

	"github.com/triflow/triflow/pkg/storage/format"
)

// Table describes a table of the MergeTree family. Its fields are SQL and must not contain user input.
type Table struct {
	Name string
	// Columns is the list of columns and indexes, without parentheses.
	Columns string
	// Engine defaults to MergeTree. EngineArguments has no parentheses.
	Engine, EngineArguments string
	// Clauses follows the engine: PARTITION BY, ORDER BY, TTL and SETTINGS.
	Clauses string
	// ShardKey is an integer expression. On a cluster, rows with equal keys go to the same shard.
	ShardKey string
}

// CheckFormat returns an error if a newer version has changed the format of the database, which it
// marks with a table named triflow_format_N. A database without such a table has format.Oldest.
func (db *DB) CheckFormat(ctx context.Context) error {
	var number uint16
	err := db.QueryRow(ctx, "SELECT max(toUInt16OrZero(extract(name, '^triflow_format_([0-9]+)'))) FROM system.tables WHERE database = currentDatabase()").Scan(&number)
	if err != nil {
		return fmt.Errorf("read format: %w", err)
	}
	return format.Check("ClickHouse database "+db.database, max(int(number), format.Oldest))
}

// CreateTable calls CheckFormat and creates t unless it exists. On a cluster, t.Name is a distributed
// table over replicated tables named t.Name + "_local".
func (db *DB) CreateTable(ctx context.Context, t Table) error {
	if err := db.CheckFormat(ctx); err != nil {
		return err
	}
	for _, statement := range db.createStatements(t) {
		if err := db.Exec(ctx, statement); err != nil {
			return fmt.Errorf("create table %s: %w", t.Name, err)
		}
	}
	return nil
}

func (db *DB) createStatements(t Table) []string {
	engine := cmp.Or(t.Engine, "MergeTree")
	if db.cluster == "" {
		return []string{fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s) ENGINE = %s(%s) %s", t.Name, t.Columns, engine, t.EngineArguments, t.Clauses)}
	}
	// Without a path and a replica name, the server uses default_replica_path and default_replica_name.
	return []string{
		fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s) ENGINE = Replicated%s(%s) %s", db.Local(t.Name), t.Columns, engine, t.EngineArguments, t.Clauses),
		fmt.Sprintf("CREATE TABLE IF NOT EXISTS %[1]s ON CLUSTER '%[2]s' AS %[1]s_local ENGINE = Distributed('%[2]s', '%[3]s', '%[1]s_local', %[4]s)",
			t.Name, db.cluster, db.database, t.ShardKey),
	}
}

// Local returns the target of an ALTER TABLE or DELETE statement for the named table. On a cluster,
// it includes the ON CLUSTER clause.
func (db *DB) Local(name string) string {
	if db.cluster == "" {
		return name
	}
	return fmt.Sprintf("%s_local ON CLUSTER '%s'", name, db.cluster)
}
