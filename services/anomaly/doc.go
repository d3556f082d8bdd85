// Package anomaly implements the anomaly service, which detects deviations of time series from
// their baselines (internal/detect) and stores all metrics for PromQL (pkg/storage/metricstore).
// OTLP metrics are converted to series by internal/meter.
//
// The service guarantees that:
//   - Ingestion is idempotent. Duplicate and out-of-order points do not change a series.
//   - Series contain only finite values. NaN, infinities and gaps appear only in the raw streams.
//   - A changed anomaly is on disk before OnChange is called and the request succeeds.
//   - Inputs are journaled before the request returns. A restart replays Config.ReplayWindow to
//     restore baselines and open anomalies; other anomalies are resolved at their last point.
//   - All memory and disk usage is bounded.
package anomaly
