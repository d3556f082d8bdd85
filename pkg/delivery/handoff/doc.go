// Package handoff delivers telemetry batches from the ingestion WAL to other services, at least
// once and in order. The semantics are the same in process and over gRPC:
//
//	WAL ──► Dispatcher ──► Consumer
//	WAL ──► Dispatcher ──► Client ══ stream ══► Server ──► Consumer
//
// A Dispatcher reads from the WAL checkpoint and advances it as batches are done. A Client adds
// sequence numbers and checksums, and resends unacknowledged batches after reconnecting. A Server
// pushes each sender's batches sequentially and acknowledges cumulatively, even if they finish out
// of order. It also forwards the Progress that a consumer reports, which the Client includes when it
// resends a batch.
//
// Undecodable and permanently rejected batches are counted, logged and skipped so that they cannot
// block the WAL. All other failures are retried indefinitely.
package handoff
