// Package anomaly implements the anomaly service, which stores all metrics for PromQL and detects
// deviations of time series from their baselines.
//
//	OTLP metrics ──► metricstore ──► otlpseries ──┐
//	                                              ▼
//	increments ────► metricstore ──► derive ──► monitor (track, detect) ──► anomalystore
//	                                              ▲
//	progress reports ──────────► watermark ───────┘
//
// The service guarantees that:
//   - Each point is judged once, in event time. A late point is stored and shown at its own time, but
//     changes no anomaly. Repeating telemetry has no effect.
//   - Series contain only finite values. NaN, infinities and gaps appear only in the raw streams.
//   - An anomaly is on disk before OnChange is called.
//   - A restart restores baselines and open anomalies from a snapshot, and updates them from the
//     metric store.
//   - All memory and disk usage is bounded.
//
// A Service keeps its state in the data directory. A Replica shares it through ClickHouse, and runs a
// Service while it is active.
package anomaly
