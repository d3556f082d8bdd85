package clickhouse

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/storage/clickhouse"
)

const (
	recordsTable, stateTable = "triflow_logs", "triflow_log_state"
	recordsView              = "otel_logs"

	label = " " + clickhouse.Dictionary
	zstd  = " CODEC(ZSTD(1))"
	delta = " CODEC(Delta(8), ZSTD(1))"

	// bodyExpression is the body as the API shows it.
	bodyExpression = "concat(Body, StructuredBody)"
)

// newRecordColumns returns the columns of recordsTable that Triflow derives from a record.
func newRecordColumns() clickhouse.Columns {
	return clickhouse.NewColumns(
		"Tenant"+label,
		"Timestamp DateTime64(9)"+delta,
		"RecordId FixedString(16)",
		"ReceiveTime DateTime64(9)"+delta,
		"Epoch UInt64",
		"Version UInt64",
		"ServiceName"+label,
		"ServiceId"+label,
		"Instance"+label,
		"Host"+label,
		"TemplateId"+label,
		"SeverityRank UInt8",
		"StructuredBody String", // the text that the API shows for a body that is not a string
		"FilterBody String",     // its text in filters, if that differs
	)
}

// newRequestColumns returns the other columns of recordsTable, which hold the record as it was received.
func newRequestColumns() *clickhouse.Field {
	return clickhouse.Request(clickhouse.Message(2, "Log",
		clickhouse.Scalar(1, protowire.Fixed64Type, "Time UInt64"+delta),
		clickhouse.Varint(2, "SeverityNumber"),
		clickhouse.Bytes(3, "SeverityText"+label),
		clickhouse.Message(5, "Body", clickhouse.Bytes(1, "Body String")),
		clickhouse.Attributes(6, "LogAttributes"),
		clickhouse.Varint(7, "DroppedAttributesCount"),
		clickhouse.Scalar(8, protowire.Fixed32Type, "Flags UInt32"),
		clickhouse.Bytes(9, "TraceId FixedString(16)"),
		clickhouse.Bytes(10, "SpanId FixedString(8)"),
		clickhouse.Scalar(11, protowire.Fixed64Type, "ObservedTime UInt64"+delta),
		clickhouse.Bytes(12, "EventName String"),
	))
}

// newStateColumns returns the columns for the fields of stateRow.
func newStateColumns() clickhouse.Columns {
	return clickhouse.NewColumns("Tenant"+label, "Kind"+label, "Name String"+zstd, "TemplateId String", "Epoch UInt64", "Version UInt64",
		"Replica"+label, "Time DateTime64(9)", "Value String"+zstd)
}

// Prepare implements logstore.SharedProvider. It also applies a configured retention period.
func (p *Provider) Prepare(ctx context.Context) error {
	err := p.checkLayout(ctx)
	if err == nil {
		err = p.CreateTables(ctx, p.ttl.Default)
	}

	if errors.Is(err, clickhouse.ErrLayout) {
		return err
	}
	return unavailable("create schema", err)
}

// checkLayout returns an error until the tables have had the current layout.
func (p *Provider) checkLayout(ctx context.Context) error {
	if p.hasLayout.Load() {
		return nil
	}
	if err := p.db.CheckLayout(ctx, recordsView); err != nil {
		return err
	}

	p.hasLayout.Store(true)
	return nil
}

// CreateTables creates the tables or updates their TTL. defaultRetention replaces the default that NewProvider
// received. Only a migration needs to call it.
func (p *Provider) CreateTables(ctx context.Context, defaultRetention time.Duration) error {
	ttl := clickhouse.Retention{Configured: p.ttl.Configured, Default: defaultRetention}

	retention, err := p.db.CreateTelemetryTable(ctx, clickhouse.Table{
		Name: recordsTable, Engine: "ReplacingMergeTree", EngineArguments: "Version", ShardKey: "cityHash64(RecordId)",
		Columns: slices.Concat(newRecordColumns(), p.request.Columns()).Definition() + `,
			INDEX idx_record_id RecordId TYPE minmax,
			INDEX idx_trace_id TraceId TYPE bloom_filter(0.001),
			INDEX idx_template_id TemplateId TYPE bloom_filter(0.01),
			INDEX idx_resource_values ResourceAttributes.Value TYPE bloom_filter(0.01),
			INDEX idx_scope_values ScopeAttributes.Value TYPE bloom_filter(0.01),
			INDEX idx_log_values LogAttributes.Value TYPE bloom_filter(0.01),
			INDEX idx_lower_body lower(` + bodyExpression + `) TYPE tokenbf_v1(32768, 3, 0) GRANULARITY 8`,
		Clauses: `PRIMARY KEY (Tenant, toStartOfFiveMinutes(Timestamp), ServiceName, Timestamp)
			ORDER BY (Tenant, toStartOfFiveMinutes(Timestamp), ServiceName, Timestamp, RecordId) SETTINGS index_granularity = 8192`,
	}, "toDateTime(ReceiveTime)", ttl)
	if err != nil {
		return err
	}

	p.retention.Store(int64(retention))

	// The table has one partition on the first shard, which makes an insert atomic. Forced merges remove the earlier
	// versions of a deleted template long before its tombstone expires.
	err = p.db.CreateTable(ctx, clickhouse.Table{
		Name: stateTable, Engine: "ReplacingMergeTree", EngineArguments: "Version", ShardKey: "cityHash64(Tenant) % 1",
		Columns: newStateColumns().Definition() + ", InsertTime DateTime DEFAULT now()",
		Clauses: `ORDER BY (Tenant, Kind, Name, TemplateId) TTL InsertTime + toIntervalDay(7) WHERE Kind = 'template' AND Value = ''
			SETTINGS min_age_to_force_merge_seconds = 3600,
			non_replicated_deduplication_window = 10000, replicated_deduplication_window = 10000`,
	})
	if err != nil {
		return err
	}
	// The view has the columns of the Collector's exporter. Format 4 had a table of this name, and its
	// release refuses to start because the view lacks their columns.
	return p.db.CreateView(ctx, recordsView, recordsTable,
		"Tenant, Timestamp, SeverityText, ServiceName, ResourceSchemaUrl, ScopeSchemaUrl, ScopeName, ScopeVersion, EventName",
		"toUInt8(Flags) AS TraceFlags, SeverityRank AS SeverityNumber, concat(t.Body, StructuredBody) AS Body",
		clickhouse.HexID("t.TraceId")+" AS TraceId",
		clickhouse.HexID("t.SpanId")+" AS SpanId",
		clickhouse.AttributeMap("t.ResourceAttributes")+" AS ResourceAttributes",
		clickhouse.AttributeMap("t.ScopeAttributes")+" AS ScopeAttributes",
		clickhouse.AttributeMap("t.LogAttributes")+" AS LogAttributes")
}
