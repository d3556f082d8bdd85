// Package migration converts the stored data of releases whose formats the stores do not read: unmarked
// data directories (commit cd08230), and the data directories and ClickHouse tables of format 4 (commit
// 0375014f). It has the steps that make a migration survive a crash, and the readers that several services
// need. The package internal/migrate of each service converts the stores of that service.
//
// Every migration runs once, at startup. It deletes old data only after the new data is durable, and
// continues or starts again after a crash at any point.
//
// # Effects
//
//   - Data directory of format 4: Converted in place. The anomaly detectors learn their baselines again from
//     the stored metrics.
//   - ClickHouse tables of format 4: Copied to the triflow_ tables, with the same TTL. The database needs
//     space for the copy. Meanwhile, trace and log queries fail.
//   - Data directory without format-* files: All stores are converted. The volume needs space for a copy of
//     the largest service's directory.
//
// Periods before a migration have no facts, and /api/v1/metrics lists a stream again with its next point.
// PromQL has all points. The severities minor and major are now info and warning. A running verification
// continues with the signals of the current version.
//
// The release without format-* files served all tenants together. After its migration:
//
//   - Spans, log records and templates belong to the tenant that sent them, and all other data to default.
//     Log records have new IDs. The sampling policies apply to every tenant.
//   - The ledgers count the earlier accepted items for default, so the counts of one tenant may not balance.
//     A template that tenants shared has no example until its next record.
//   - The fault types saturated and traffic become unknown. Their explanations remain.
//   - Open anomalies and incidents are resolved, and unfinished plans are ended. A fault that lasts opens a
//     new incident.
//   - The audit log has a new hash chain. remediation/audit-before-migration.log is the original.
//   - Recent sampling decisions and the counts of shadow policies are lost.
package migration
