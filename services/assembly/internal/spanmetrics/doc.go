// Package spanmetrics counts every span once, before sampling, and delivers the resulting increments
// to the anomaly service.
//
// Spans are counted in rounds soon after they arrive, so neither incomplete traces nor an outage of
// the sampling service delay them. Each round commits its increments to an outbox, atomically with
// the journal of recent traces and the position of each sender. A batch must not be acknowledged
// before that commit; see Recorder.Sync.
package spanmetrics
