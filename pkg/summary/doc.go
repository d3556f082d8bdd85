// Package summary counts spans and log records by event-time window and Key, before sampling.
//
// A writer adds observations to an Accumulator, and sends the resulting blocks with its increments. The
// metric store keeps the blocks as they are. A Merger sums the blocks of any windows and writers into
// rows. An observation with a negative weight retracts an earlier one, so the sums do not depend on the
// order in which the spans of a trace arrive.
//
// Keys are long, and most recur in every window. Time is therefore divided into partitions, in which a
// writer sends each key once and refers to it by number. See docs/design.md#summaries.
//
// Times are in Unix milliseconds. A window is identified by its end.
package summary
