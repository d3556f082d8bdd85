// Package diagnosis implements the diagnosis service, which groups the alerts of the anomaly service into incidents, ranks
// their causes, and decides which messages are sent.
//
// While the anomaly service is unavailable, incidents do not change and no service is reported as healthy.
//
// This package wires together the following internal packages:
//   - follow: groups, explains and dispatches the alerts
//   - explain: reads the facts (package facts) and the changes and traces (package scene) of an incident
//   - lifecycle, grade, history: apply the decisions of users, their rules, and earlier incidents
//   - report: converts results to API messages
//   - ondemand: answers diagnoses, recovery checks and exports
//   - bundle: encodes incidents with their evidence
//   - anomalies: links incidents to the anomalies of single series
//   - alerts: diagnoses the alerts of other systems
//   - opinions: asks a language model for a second opinion
//   - store: incidents, their bundles, reported changes and alerts
//   - api: gRPC handlers
package diagnosis
