// Package meter converts OTLP metrics to samples for anomaly detection and keeps their recent raw
// points.
//
// Metrics are converted as follows:
//   - Gauges and non-monotonic cumulative sums yield their value.
//   - Other sums yield a per-second rate under the same name.
//   - Histograms and summaries yield name.rate, name.mean and, with buckets, name.p90. Durations
//     are converted to seconds.
//
// Cumulative values are first converted to deltas, so their first point yields no sample.
// Non-finite values and gaps are recorded in the stream but yield no sample either.
// Duplicates are recognized by their timestamps, which makes Read idempotent. The result does not
// depend on the order of points, unless one is delayed by more than Limits.Points others.
//
// Streams, points, buckets and labels are all bounded.
package meter
