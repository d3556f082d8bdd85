package clickhouse

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/storage/clickhouse"
)

const recordsTable, stateTable = "otel_logs", "triflow_log_state"

type column struct{ name, kind, options string }

const (
	label      = "LowCardinality(String)"
	attributes = "Map(LowCardinality(String), String)"
	zstd       = "CODEC(ZSTD(1))"
)

// recordColumns starts with the columns of the Collector's ClickHouse exporter, which hold values as
// text and serve filters. Otlp is an export request with the record as it was received.
var recordColumns = []column{
	{"Timestamp", "DateTime64(9)", "CODEC(Delta(8), ZSTD(1))"},
	{"TraceId", "String", zstd},
	{"SpanId", "String", zstd},
	{"TraceFlags", "UInt8", ""},
	{"SeverityText", label, zstd},
	{"SeverityNumber", "UInt8", ""},
	{"ServiceName", label, zstd},
	{"Body", "String", zstd},
	{"ResourceSchemaUrl", label, zstd},
	{"ResourceAttributes", attributes, zstd},
	{"ScopeSchemaUrl", label, zstd},
	{"ScopeName", "String", zstd},
	{"ScopeVersion", label, zstd},
	{"ScopeAttributes", attributes, zstd},
	{"LogAttributes", attributes, zstd},
	{"EventName", "String", zstd},

	{"Tenant", label, ""},
	{"ServiceId", label, ""},
	{"Instance", label, ""},
	{"Host", label, ""},
	{"TemplateId", label, ""},
	{"AttributeElements", "Array(String)", zstd}, // see element
	// The defaults keep the rows of other writers from replacing each other or expiring at once.
	{"RecordId", "FixedString(16)", "DEFAULT randomFixedString(16) " + zstd},
	{"ReceiveTime", "DateTime64(9)", "DEFAULT now64(9) CODEC(Delta(8), ZSTD(1))"},
	{"Epoch", "UInt64", zstd},
	{"Version", "UInt64", "CODEC(Delta(8), ZSTD(1))"},
	{"Otlp", "String", zstd},
}

// stateColumns holds the fields of stateRow.
var stateColumns = []column{
	{"Tenant", label, ""},
	{"Kind", label, ""},
	{"Name", "String", zstd},
	{"TemplateId", "String", ""},
	{"Epoch", "UInt64", ""},
	{"Version", "UInt64", ""},
	{"Replica", label, ""},
	{"Time", "DateTime64(9)", ""},
	{"Value", "String", zstd},
}

func define(columns []column) string {
	var all []string
	for _, c := range columns {
		all = append(all, c.name+" "+c.kind+" "+c.options)
	}
	return strings.Join(all, ", ")
}

// Prepare implements logstore.SharedProvider. It also applies a changed retention period.
func (p *Provider) Prepare(ctx context.Context) error {
	ttl := fmt.Sprintf("TTL toDateTime(ReceiveTime) + toIntervalSecond(%d)", (p.retention+time.Second-1)/time.Second)
	err := p.create(ctx, recordColumns, clickhouse.Table{
		Name: recordsTable, Engine: "ReplacingMergeTree", EngineArguments: "Version", ShardKey: "cityHash64(RecordId)",
		Columns: define(recordColumns) + `,
			INDEX idx_record_id RecordId TYPE minmax GRANULARITY 1,
			INDEX idx_trace_id TraceId TYPE bloom_filter(0.001) GRANULARITY 1,
			INDEX idx_template_id TemplateId TYPE bloom_filter(0.01) GRANULARITY 1,
			INDEX idx_res_attr_value mapValues(ResourceAttributes) TYPE bloom_filter(0.01) GRANULARITY 1,
			INDEX idx_scope_attr_value mapValues(ScopeAttributes) TYPE bloom_filter(0.01) GRANULARITY 1,
			INDEX idx_log_attr_value mapValues(LogAttributes) TYPE bloom_filter(0.01) GRANULARITY 1,
			INDEX idx_attr_element AttributeElements TYPE bloom_filter(0.01) GRANULARITY 1,
			INDEX idx_lower_body lower(Body) TYPE tokenbf_v1(32768, 3, 0) GRANULARITY 8`,
		// Partitions follow the receive time, so that a batch with scattered timestamps makes one part.
		Clauses: `PARTITION BY toDate(ReceiveTime)
			PRIMARY KEY (Tenant, toStartOfFiveMinutes(Timestamp), ServiceName, Timestamp)
			ORDER BY (Tenant, toStartOfFiveMinutes(Timestamp), ServiceName, Timestamp, RecordId) ` + ttl + ` SETTINGS ttl_only_drop_parts = 1`,
	})
	if err != nil {
		return err
	}
	// The table has one partition, which makes an insert atomic. Forced merges remove the earlier
	// versions of a deleted template long before its tombstone expires.
	err = p.create(ctx, stateColumns, clickhouse.Table{
		Name: stateTable, Engine: "ReplacingMergeTree", EngineArguments: "Version", ShardKey: "cityHash64(Tenant)",
		Columns: define(stateColumns) + ", InsertTime DateTime DEFAULT now()",
		Clauses: `ORDER BY (Tenant, Kind, Name, TemplateId) TTL InsertTime + toIntervalDay(7) WHERE Kind = 'template' AND Value = ''
			SETTINGS min_age_to_force_merge_seconds = 3600,
			non_replicated_deduplication_window = 10000, replicated_deduplication_window = 10000`,
	})
	if err != nil {
		return err
	}
	current, err := p.count(ctx, "SELECT count() FROM system.tables WHERE database = currentDatabase() AND name IN (?, ?) AND position(engine_full, ?) > 0",
		recordsTable, recordsTable+"_local", ttl)
	if err != nil || current > 0 {
		return err
	}
	return unavailable("change retention", p.db.Exec(ctx, "ALTER TABLE "+p.db.Local(recordsTable)+" MODIFY "+ttl))
}

// create creates a table unless it exists, and verifies that it has the given columns.
func (p *Provider) create(ctx context.Context, columns []column, t clickhouse.Table) error {
	if err := p.db.CreateTable(ctx, t); err != nil {
		return unavailable("create schema", err)
	}
	var name, kind string
	kinds := map[string]string{}
	err := p.query(ctx, "SELECT name, type FROM system.columns WHERE database = currentDatabase() AND table = ?", []any{t.Name}, []any{&name, &kind},
		func() error { kinds[name] = kind; return nil })
	if err != nil {
		return err
	}
	for _, c := range columns {
		if kinds[c.name] != c.kind {
			return fmt.Errorf("ClickHouse table %s was not created by Triflow: it has no column %s of type %s; name another database in --clickhouse", t.Name, c.name, c.kind)
		}
	}
	return nil
}

// target returns the target of an INSERT statement that sets the columns in order.
func target(table string, columns []column) string {
	var names []string
	for _, c := range columns {
		names = append(names, c.name)
	}
	return table + " (" + strings.Join(names, ", ") + ")"
}
