// Package logs implements the logs service, which stores log records, mines templates from them and
// serves queries over both.
//
// Each tenant has its own store and templates. Once a batch is acknowledged, its records are
// searchable and counted in their templates exactly once, even across crashes, or the ledger says
// why not. Counts per template and event-time window are sent to the metric store.
//
// Retention deletes records by receive time or by size, and keeps the templates. Deleting a tenant's
// logs removes its records and templates from memory and disk.
//
// With ClickHouse, replicas share records and templates, and each answers every query.
//
// This package wires together the following internal packages:
//   - ingest: decoding, template mining and delivery of counts
//   - logstore: the storage interface, implemented by logstore/embedded and logstore/clickhouse
//   - api: gRPC handlers
package logs
