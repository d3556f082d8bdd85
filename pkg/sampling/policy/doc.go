// Package policy judges traces: which policies match, at which threshold, and so whether a trace is kept. Every node that
// judges uses it, so all come to the same answer from the same set.
//
//	PolicySet ──► Compile ──► Set ─┐
//	spans, or TraceFacts ──► Trace ┴► Judge ──► Outcome, and the traffic of budgets in Memory
//
// A set is compiled once. Judging looks at the summary of a trace first and reads only those parts of its spans that a policy
// asks for, from their bytes; it allocates nothing but for expressions and for keys that are new.
//
// Invariants:
//   - The threshold of a trace is the smallest of the policies that match, raised to the one it came with: the policies
//     sample side by side, and all of them after what came in. One that drops has none and wins.
//   - A trace is kept iff its randomness is at least its threshold, and no policy looks at the randomness. Hence the
//     adjusted counts of kept traces are unbiased estimates of all traces that any policy matches and none drops.
//   - A budget limits a burst within a batch by raising thresholds, never to "never", and so that counts stay unbiased:
//     package limit has the proof.
//   - Loosening a policy never drops a trace that was kept, unless it takes from a budget.
//   - The answer depends on the set, the traces, the time and the Memory alone.
//
// See pkg/sampling/threshold for the arithmetic.
package policy
