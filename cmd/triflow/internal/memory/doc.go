// Package memory keeps a process within its memory limit. It tunes the garbage collector, reports the memory pressure
// to the budget that the services share, and limits queries.
//
// # Queries
//
// Detection, diagnosis and live tails never wait for the share of queries. On a full heap, queries get as
// little as a quarter of that share.
//
// One query may use 75% of the share. A PromQL sample takes 16 bytes, up to 10 million samples, and a span
// about 6 KiB. A larger query fails with RESOURCE_EXHAUSTED, which is HTTP 429, or 422 in the Prometheus API.
// One tenant may run 8 queries, 6 of them large, with 88% of the share. All tenants may run 16 queries, 12 of
// them large. Further queries wait.
//
// A query is large after it has reserved 1 MiB or run for 1 s. It fails with UNAVAILABLE after waiting for
// 90% of its time limit, at most 50 s. That limit is 1 minute for traces and the Jaeger, Tempo and Prometheus
// APIs, and otherwise 10 s. A long query can thus make another tenant's query time out. A large response is
// aborted if its client reads it for more than about 15 s while another query waits.
//
// # Pressure
//
// Triflow reserves a tenth of --memory-limit (at least 48 MiB) and another 16 MiB, and compares the live heap
// with the rest. Under GOMEMLIMIT, it reserves only the 16 MiB, and can exceed the limit.
//
//   - At 75%: Processing slows, and the detectors of metrics stay on disk.
//   - At 85%: Processing and diagnosis pause, and telemetry waits in the WAL. Queries of telemetry fail with
//     UNAVAILABLE after 5 s. Incidents, plans, single traces, and small searches of traces and logs stay
//     readable.
package memory
