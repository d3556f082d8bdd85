// Package entity maps OpenTelemetry resources to the entities that Triflow monitors, following the
// semantic conventions. All signals use this mapping, so the spans, logs and metrics of one process
// refer to the same entities.
//
// Entities are unique within a tenant. Stores combine their IDs with the tenant.
package entity
