package clickhouse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/storage/clickhouse"
)

// ErrLayout reports a table that has the name but not the columns of one of the store's tables.
var ErrLayout = errors.New("table has a foreign layout")

const (
	spansTable  = "otel_traces"
	blocksTable = "triflow_trace_blocks"
	partsTable  = "triflow_trace_parts"
	indexTable  = "triflow_trace_index"

	attributeMap = "Map(LowCardinality(String), String)"
	dictionary   = "LowCardinality(String)"
)

type column struct{ name, kind, codec string }

type table struct {
	name    string
	columns []column
	indexes []string
	// version selects the row that remains among those with equal sorting keys.
	version         string
	order, settings string
	shardKey        string // defaults to a hash of the trace ID
}

const plain, delta = "ZSTD(1)", "Delta, ZSTD(1)"

func spansSchema() table {
	return table{
		name: spansTable,
		columns: []column{
			{"Timestamp", "DateTime64(9)", delta},
			{"TraceId", "String", plain},
			{"SpanId", "String", plain},
			{"ParentSpanId", "String", plain},
			{"TraceState", "String", plain},
			{"SpanName", dictionary, plain},
			{"SpanKind", dictionary, plain},
			{"ServiceName", dictionary, plain},
			{"ResourceAttributes", attributeMap, plain},
			{"ScopeName", "String", plain},
			{"ScopeVersion", "String", plain},
			{"SpanAttributes", attributeMap, plain},
			{"Duration", "UInt64", plain},
			{"StatusCode", dictionary, plain},
			{"StatusMessage", "String", plain},
			{"Events.Timestamp", "Array(DateTime64(9))", plain},
			{"Events.Name", "Array(" + dictionary + ")", plain},
			{"Events.Attributes", "Array(" + attributeMap + ")", plain},
			{"Links.TraceId", "Array(String)", plain},
			{"Links.SpanId", "Array(String)", plain},
			{"Links.TraceState", "Array(String)", plain},
			{"Links.Attributes", "Array(" + attributeMap + ")", plain},
			// The exporter does not have the remaining columns.
			{"Tenant", dictionary, plain},
			{"ServiceId", dictionary, plain},
			{"InstanceHash", "UInt32", plain},
			{"EndTime", "UInt64", delta},
			{"AdjustedCount", "Float64", plain},
			{"StoredAt", "DateTime64(9)", delta},
		},
		indexes: []string{
			"idx_trace_id TraceId TYPE bloom_filter(0.001)",
			"idx_duration Duration TYPE minmax", "idx_timestamp Timestamp TYPE minmax", "idx_stored_at StoredAt TYPE minmax",
		},
		version: "EndTime",
		order: "PRIMARY KEY (ServiceName, SpanName, toDateTime(Timestamp)) " +
			"ORDER BY (ServiceName, SpanName, toDateTime(Timestamp), TraceId, SpanId, SpanKind, Tenant, ServiceId, InstanceHash)",
		// Merging column by column takes half the CPU time of merging row by row. A compact data part is
		// cheaper to insert than one with a file per column.
		settings: "index_granularity = 8192, vertical_merge_algorithm_min_rows_to_activate = 8192, min_bytes_for_wide_part = 134217728",
	}
}

func blocksSchema() table {
	return table{
		name: blocksTable,
		columns: []column{
			{"BlockId", "UInt64", "NONE"},
			{"Tenant", dictionary, plain},
			{"WriteId", "UInt64", plain},
			{"StoredAt", "DateTime64(9)", plain},
			{"Data", "String", "NONE"}, // compressed by the writer, so that merges only copy it
		},
		order:    "PRIMARY KEY BlockId ORDER BY (BlockId, Tenant, WriteId)",
		shardKey: "BlockId",
		settings: "index_granularity = 4, min_compress_block_size = 2048, merge_max_block_size = 256",
	}
}

func partsSchema() table {
	return table{
		name: partsTable,
		columns: []column{
			{"Key", "UInt64", "NONE"},
			{"Tenant", dictionary, plain},
			{"TraceId", "String", plain},
			{"WriteId", "UInt64", plain},
			{"StoredAt", "DateTime64(9)", plain},
			{"Summary", "String", plain},
			{"BlockId", "UInt64", plain},
			{"ChunkOffset", "UInt32", plain},
			{"ChunkSize", "UInt32", plain},
		},
		order: "PRIMARY KEY Key ORDER BY (Key, Tenant, TraceId, WriteId)",
		// A lookup reads one granule per trace and data part.
		settings: "index_granularity = 256, min_compress_block_size = 2048",
	}
}

func indexSchema() table {
	return table{
		name: indexTable,
		columns: []column{
			// ReverseStart is bitNot(Unix nanoseconds), which sorts the newest trace first.
			{"Tenant", dictionary, plain},
			{"ReverseStart", "Int64", delta},
			{"Digest", "FixedString(16)", "NONE"},
			{"TraceId", "String", plain},
			{"Version", "UInt64", plain},
			{"Superseded", "Bool", plain},
			{"FirstStoredAt", "DateTime64(9)", plain},
			{"StoredAt", "DateTime64(9)", plain},
			{"TraceDuration", "Int64", plain},
			{"Weight", "Float64", plain},
			{"RootServiceId", dictionary, plain},
			{"RootOperation", dictionary, plain},
			// These have one element per pair of service and operation.
			{"ServiceIds", "Array(" + dictionary + ")", plain},
			{"ServiceNames", "Array(" + dictionary + ")", plain},
			{"Operations", "Array(" + dictionary + ")", plain},
			{"Failures", "Array(Bool)", plain},
			// Terms holds the results of tracestore.Indexer, shortened by shortTerm.
			{"Terms", "Array(UInt32)", plain},
		},
		indexes:  []string{"idx_terms Terms TYPE bloom_filter(0.005)"},
		version:  "Version",
		order:    "PRIMARY KEY (Tenant, ReverseStart) ORDER BY (Tenant, ReverseStart, Digest)",
		settings: "index_granularity = 2048, vertical_merge_algorithm_min_rows_to_activate = 8192",
	}
}

func ttl(retention time.Duration) string {
	return fmt.Sprintf("TTL toDateTime(StoredAt) + toIntervalSecond(%d)", int64(retention.Seconds()))
}

// definition partitions by the time of the write, so that wrong span timestamps can neither shorten
// the retention nor spread an insert over too many partitions.
func (t *table) definition(retention time.Duration) clickhouse.Table {
	var items []string
	for _, c := range t.columns {
		items = append(items, fmt.Sprintf("`%s` %s CODEC(%s)", c.name, c.kind, c.codec))
	}
	for _, index := range t.indexes {
		items = append(items, "INDEX "+index+" GRANULARITY 1")
	}
	return clickhouse.Table{
		Name: t.name, Columns: strings.Join(items, ", "), Engine: "ReplacingMergeTree", EngineArguments: t.version, ShardKey: cmp.Or(t.shardKey, "cityHash64(TraceId)"),
		Clauses: fmt.Sprintf("PARTITION BY toDate(StoredAt) %s %s SETTINGS %s, ttl_only_drop_parts = 1, materialize_ttl_recalculate_only = 1",
			t.order, ttl(retention), t.settings),
	}
}

// create creates the table, or verifies its columns and updates its TTL.
func (t *table) create(ctx context.Context, db *clickhouse.DB, retention time.Duration) error {
	if err := db.CreateTable(ctx, t.definition(retention)); err != nil {
		return err
	}
	var existing []string
	err := db.QueryRow(ctx, "SELECT groupArray(concat(name, ' ', type)) FROM system.columns WHERE database = currentDatabase() AND table = ?", t.name).Scan(&existing)
	if err != nil {
		return fmt.Errorf("read columns of %s: %w", t.name, err)
	}
	for _, c := range t.columns {
		if !slices.Contains(existing, c.name+" "+c.kind) {
			return fmt.Errorf("%w: %s has no column %s %s; set --clickhouse to a database that only Triflow writes to", ErrLayout, t.name, c.name, c.kind)
		}
	}
	var current uint64
	err = db.QueryRow(ctx, "SELECT count() FROM system.tables WHERE database = currentDatabase() AND name IN (?, ?) AND position(engine_full, ?) > 0",
		t.name, t.name+"_local", ttl(retention)).Scan(&current)
	if err == nil && current == 0 {
		err = db.Exec(ctx, "ALTER TABLE "+db.Local(t.name)+" MODIFY "+ttl(retention))
	}
	if err != nil {
		return fmt.Errorf("update TTL of %s: %w", t.name, err)
	}
	return nil
}
