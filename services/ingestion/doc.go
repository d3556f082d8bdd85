// Package ingestion receives OTLP (gRPC and HTTP) and Zipkin, stores it in one write-ahead log
// (WAL) per signal, and forwards it to the consuming services and to external backends.
// Acknowledged data is on disk and is delivered at least once, even after a crash.
//
//	receiver ─► queue (WAL) ─► router ─┬─► assembly, logs, anomaly
//	   │                               └─► external OTLP destinations
//	   └─► attestation
//
// This package only wires those components together. Tenant limits and routes are reloaded at run
// time; an invalid version leaves the active one in place.
//
// # Memory
//
//   - In-flight requests: in-flight-bytes. Package receiver lists the exceptions.
//   - Newest WAL records: the share membudget.WALCache.
//   - Unacknowledged batches: in-flight-bytes per signal, in the consumer's process. They also
//     stay in this process if a pipeline modified them; otherwise a retry rereads the WAL.
//   - Attestation: 32 MiB of queued requests, and attestation-batches receipts per instance.
//   - Windowed aggregation: 16 MiB per destination.
package ingestion
