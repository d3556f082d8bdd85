// Package querylimit bounds the memory and the uninterruptible work of PromQL queries.
//
// The sample limit of the Prometheus engine counts points, but not label sets, preallocated slices, read buffers,
// annotations or compiled regular expressions. The engine has no hook for its allocations, and checks for cancellation
// only between series or between steps. This package therefore reserves memory from membudget before the engine
// allocates it, in three stages:
//
//  1. Before parsing, from the tokens of the query.
//  2. Before evaluation, from the expression and the label sets that its selectors have found.
//  3. During evaluation, whenever a series has a longer life, more samples in a range or larger histograms
//     than assumed so far.
//
// The counts of series, steps and label bytes are upper bounds. The bytes for each of them follow the data
// structures of the engine, so review them when it is upgraded.
package querylimit
