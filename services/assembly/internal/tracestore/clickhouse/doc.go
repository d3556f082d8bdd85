// Package clickhouse stores kept traces in ClickHouse, where replicas share them. The checkpoint of
// each replica stays on its disk.
//
// A commit is not atomic. It inserts into four tables and then writes the checkpoint:
//
//  1. otel_traces has one row per span, in the layout of the Collector's exporter. It serves
//     conditions on spans, aggregations and other tools. Concurrently, the OTLP bytes are inserted into
//     triflow_trace_blocks, which has one row per compressed block of traces.
//  2. triflow_trace_parts has one row per write of a trace, with its summary and its location in a
//     block. Reads merge and deduplicate the parts, so concurrent and repeated writes need no
//     coordination.
//  3. triflow_trace_index has one current row per trace, newest first. A writer derives it from the
//     parts that exist after step 2, so one of any two concurrent writers includes both parts.
//
// The spans are acknowledged last. If a step fails, it is retried, or the spans are replayed on any
// replica, which repeats at least step 3.
package clickhouse
