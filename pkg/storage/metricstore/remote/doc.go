// Package remote copies the series of a metric store to a Prometheus-compatible backend with remote
// write 1.0, and adds the samples of that backend to queries.
//
// Backends cannot revise samples, so each tenant is exported in consecutive time ranges that are old
// enough to be complete. The requests of a range are committed to disk together with the checkpoint
// before they are sent, so a retry never sends another value for the same timestamp.
//
// Running totals (see pointdb.Totaler) are exported as the last exported value plus the increase
// since the checkpoint. They equal the local totals until retention or late data changes those, and
// restart at zero if another instance has written in the meantime.
//
// Queries are evaluated by the local engine. The backend only receives series selectors, each with a
// matcher for the tenant.
package remote
