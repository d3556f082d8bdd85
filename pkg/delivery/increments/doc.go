// Package increments accumulates increases of counters and histograms by event-time window and
// delivers them to the metric store exactly once.
//
// A writer adds to an Accumulator, and commits the entries returned by Flush to its Outbox in the
// same transaction as its input checkpoint. A Sender delivers each tenant's entries in order.
// An entry that is sent again after a failure is ignored by the store because of its sequence number.
// The receiver reads requests with a Decoder.
package increments
