// Package clickhouse stores kept traces in ClickHouse, where replicas share them. The checkpoint of
// each replica stays on its disk.
//
// A commit is not atomic. It inserts one row per span into triflow_spans, then one summary per trace
// into triflow_traces, and then writes the checkpoint. If a step fails, it is retried, or the spans are
// replayed on any replica.
//
// Rows are never updated. Reads combine all writes of a trace and use the most complete copy of each
// span, so repeated, late and concurrent writes need no coordination.
package clickhouse
