// Package checkpoint tracks the outcome of every pushed span, so that batches are acknowledged only
// when durable and replays after a crash are counted once. The state is committed to the trace
// store atomically with the spans.
package checkpoint
