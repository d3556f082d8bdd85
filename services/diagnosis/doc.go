// Package diagnosis implements the diagnosis service, which finds the incidents of each tenant and
// ranks their root causes.
//
// Incidents are a function of the stored telemetry; see package rca. The service analyzes each
// event-time range that receives data and reconciles the result with the stored incidents, so it
// handles live data and replays of any age or order alike. While series are unavailable, incidents do
// not change and no service is reported as healthy.
//
// This package wires together the following internal packages:
//   - monitor: runs the analyses that schedule selects and stores the result of reconcile
//   - source: builds the input of an analysis from collect and store
//   - analysis: runs package rca on an input and encodes inputs as bundles
//   - report: converts results to API messages
//   - anomalies: links incidents to the anomalies of the streaming detector
//   - alerts: diagnoses the alerts of other systems
//   - store: incidents, their bundles, reported changes and alerts
//   - api: gRPC handlers
package diagnosis
