// Package point merges encoded metric data points. The caller decides which points to merge and
// handles their attributes.
//
// Numbers are combined by a [Method]. Histograms add their counts, sums and buckets. An explicit
// histogram keeps the bounds common to all inputs. An exponential histogram uses the coarsest scale
// (OpenTelemetry metrics data model, "Exponential Scale") and the widest zero bucket, which absorbs
// the buckets it overlaps.
//
// The minimum, maximum, sum and start time are set only if every input has them, and the earliest
// start time is used. Points without a recorded value do not affect the value. Exemplars are kept
// and unknown fields are dropped.
//
// A rejected point leaves the [Merger] unchanged. Counts never overflow, and only floating-point
// sums are rounded. Input order affects only [Last] and the order of exemplars.
package point
