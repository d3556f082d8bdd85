// Package diagnosis implements the diagnosis service, which finds the incidents of each tenant and
// ranks their root causes.
//
// The service passes each event-time range that receives data through the detection of package rca, which
// resumes from a checkpoint, and explains the harm that it finds. A replay stops wherever live data would have
// changed an incident. While series are unavailable, incidents do not change and no service is reported as healthy.
//
// This package wires together the following internal packages:
//   - follow: groups, explains and dispatches the alerts of the anomaly service, if Config.Loop is set
//   - ondemand: answers diagnoses, recovery checks and exports from those incidents
//   - bundle: encodes incidents with their evidence
//   - monitor: runs the analyses that schedule selects and stores the result of lifecycle
//   - checkpoint: the state of detection at several times
//   - lifecycle: applies alerts, their links, the diagnosis and the dispatcher to stored incidents
//   - source: builds the input of an analysis from collect and store
//   - analysis: runs package rca on an input and encodes inputs as bundles
//   - report: converts results to API messages
//   - anomalies: links incidents to the anomalies of the streaming detector
//   - alerts: diagnoses the alerts of other systems
//   - store: incidents, their bundles, reported changes and alerts
//   - api: gRPC handlers
package diagnosis
