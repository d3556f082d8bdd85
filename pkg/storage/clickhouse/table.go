package clickhouse

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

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
// marks with a table named triflow_format_N. A database without such a table has format 4 or 5. It also
// returns an error if the tables or the settings of the server do not match Config.Cluster.
func (db *DB) CheckFormat(ctx context.Context) error {
	_, err := db.readFormat(ctx)
	return err
}

// readFormat returns the format of the database, or an error if this version cannot read it.
func (db *DB) readFormat(ctx context.Context) (int, error) {
	const query = `SELECT max(toUInt16OrZero(extract(name, '^triflow_format_([0-9]+)'))), toBool(max(endsWith(name, '_local')))
		FROM system.tables WHERE database = currentDatabase() AND startsWith(name, 'triflow_format_')`

	var (
		marked       uint16
		isReplicated bool
	)

	if err := db.QueryRow(ctx, query).Scan(&marked, &isReplicated); err != nil {
		return 0, fmt.Errorf("read format: %w", err)
	}

	number := max(int(marked), format.Oldest)
	if err := format.Check("ClickHouse database "+db.database, number); err != nil {
		return 0, err
	}

	switch {
	case db.cluster == "" && isReplicated:
		return 0, fmt.Errorf("the ClickHouse database %s has replicated tables, so set --clickhouse-cluster", db.database)
	case db.cluster == "":
		return number, nil
	case marked > 0 && !isReplicated:
		return 0, fmt.Errorf("the ClickHouse database %s has tables without replication; omit --clickhouse-cluster, or use an empty database", db.database)
	}

	return number, db.checkReplication(ctx)
}

// CreateTable calls CheckFormat, marks the database with the current format, and creates t unless it
// exists. On a cluster, t.Name is a distributed table over replicated tables named t.Name + "_local".
func (db *DB) CreateTable(ctx context.Context, t Table) error {
	number, err := db.readFormat(ctx)
	if err != nil {
		return err
	}

	if number < format.Current {
		marker := Table{Name: fmt.Sprint("triflow_format_", format.Current), Columns: "unused UInt8", Clauses: "ORDER BY unused", ShardKey: "unused"}
		if err := db.create(ctx, marker); err != nil {
			return err
		}
	}
	return db.create(ctx, t)
}

// create sends no DDL for a table that exists, because on a cluster DDL waits for every server.
func (db *DB) create(ctx context.Context, t Table) error {
	existing, err := db.Tables(ctx)
	if err != nil {
		return fmt.Errorf("create table %s: %w", t.Name, err)
	}

	if local := t.Name + "_local"; db.cluster != "" && !slices.Contains(existing, local) {
		if err := db.checkNewReplicatedTable(ctx, local); err != nil {
			return err
		}
		if err := db.Exec(ctx, db.replicatedStatement(t)); err != nil {
			return fmt.Errorf("create table %s: %w", local, err)
		}
	}

	if slices.Contains(existing, t.Name) {
		return nil
	}
	if err := db.Exec(ctx, db.createStatement(t)); err != nil {
		return fmt.Errorf("create table %s: %w", t.Name, err)
	}

	return nil
}

// replicatedStatement omits the path and the replica name, so the server uses default_replica_path and
// default_replica_name.
func (db *DB) replicatedStatement(t Table) string {
	return fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s) ENGINE = Replicated%s(%s) %s", db.Local(t.Name), t.Columns, t.engine(), t.EngineArguments, t.Clauses)
}

// createStatement returns the statement that creates the table named t.Name.
func (db *DB) createStatement(t Table) string {
	if db.cluster == "" {
		return fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s) ENGINE = %s(%s) %s", t.Name, t.Columns, t.engine(), t.EngineArguments, t.Clauses)
	}

	return fmt.Sprintf("CREATE TABLE IF NOT EXISTS %[1]s ON CLUSTER '%[2]s' AS %[1]s_local ENGINE = Distributed('%[2]s', '%[3]s', '%[1]s_local', %[4]s)",
		t.Name, db.cluster, db.database, t.ShardKey)
}

func (t Table) engine() string { return cmp.Or(t.Engine, "MergeTree") }

// Local returns the target of an ALTER TABLE or DELETE statement for the named table. On a cluster,
// it includes the ON CLUSTER clause.
func (db *DB) Local(name string) string {
	if db.cluster == "" {
		return name
	}
	return db.OnCluster(name + "_local")
}

// OnCluster returns the target of a statement that every server executes for the named table or view.
func (db *DB) OnCluster(name string) string {
	if db.cluster == "" {
		return name
	}
	return fmt.Sprintf("%s ON CLUSTER '%s'", name, db.cluster)
}

// CreateView creates a view of a table unless it exists. The columns can refer to the table as t.
func (db *DB) CreateView(ctx context.Context, name, table string, columns ...string) error {
	existing, err := db.Tables(ctx)
	if err == nil && !slices.Contains(existing, name) {
		err = db.Exec(ctx, "CREATE VIEW IF NOT EXISTS "+db.OnCluster(name)+" AS SELECT "+strings.Join(columns, ", ")+" FROM "+table+" AS t")
	}
	if err != nil {
		return fmt.Errorf("create view %s: %w", name, err)
	}
	return nil
}
