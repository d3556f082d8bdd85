// Package partition distributes a WAL across the instances of a service, with failover.
//
//	                     ┌─ partition 0 ── handoff.Client ── partitionConn ──► current owner
//	batch ── splitter ──►├─ partition 1 ── handoff.Client ── partitionConn ──► current owner
//	                     └─ ...
//
// The number of partitions is fixed. Spans are partitioned by trace ID, and log records and data
// points by tenant and service. Consumers see each partition as a separate sender that uses the
// WAL's positions. Consistent hashing assigns each partition to an instance, with a fallback while
// that instance is unhealthy. When a partition moves, its unacknowledged batches are resent.
//
// The content of a partition depends only on the batch, so consumers can deduplicate by position
// regardless of membership changes and restarts.
//
// With a single instance, batches are sent unsplit under the WAL's own name, without copying.
// Partitioning starts when a second instance appears, but only after all unsplit batches are done.
// Otherwise a restart could resend those as partitions, and a consumer that had already seen later
// positions would discard them.
package partition
