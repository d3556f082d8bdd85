// Package diagnosis implements the diagnosis service, which groups the anomalies of each tenant into
// incidents, ranks their root causes and attaches evidence.
//
// It runs on event time, up to the tenant's watermark, so live and replayed telemetry give the same
// incidents, also across restarts. Anomalies that arrive late still open or join incidents.
//
// Causes are ranked by probability. Ties are preserved, and the remainder to 1 is the probability
// that none applies. While anomalies, series or the service graph are unavailable, incidents do not
// change and no service is reported as healthy. Without traces or logs, they have less evidence.
//
// This package wires together the following internal packages:
//   - monitor: follows the watermarks and stores incidents, using timeline and group
//   - analysis: ranks causes with the model in cause and gathers evidence
//   - health: derives service states from incidents and detection coverage
//   - peers: reads from the anomaly, assembly and logs services
//   - api: gRPC handlers
package diagnosis
