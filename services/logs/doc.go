// Package logs implements the logs service, which stores log records, mines templates from them and
// serves queries over both.
//
// Once a batch is acknowledged, its records are searchable and counted in their templates exactly
// once, even across crashes. The template counts of a service sum to the records it sent. Records
// are deleted by age, by size or by tenant; templates and their counts remain.
//
// This package wires together the following internal packages:
//   - ingest: decoding, template mining and rate reporting
//   - logstore: the storage interface, implemented by logstore/embedded
//   - api: gRPC handlers
package logs
