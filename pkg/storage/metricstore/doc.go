// Package metricstore stores OTLP metrics and the series derived from spans and logs, and queries
// them with PromQL. Every method that takes a context is scoped to that context's tenant.
//
// Gauges and cumulative points that arrive in order go to the tenant's Prometheus TSDB. Increments,
// deltas and out-of-order points go to Pebble (see internal/pointdb), and queries merge the two.
// There is no limit on lateness, and query results do not depend on the order of writes.
//
// A write can also return the samples of its new points (see Written), so that anomaly detection needs
// no copy of them.
//
// Writes are idempotent, and each point is counted once in a durable ledger. Synced writes survive
// a process crash and a power loss.
package metricstore
