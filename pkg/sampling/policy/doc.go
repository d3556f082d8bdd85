// Package policy compiles and evaluates tail sampling policies.
//
// [Compile] turns a PolicySet into a [Set], and [Set.Evaluate] returns an [Outcome] for each
// [Trace]. Evaluation uses the trace summary where possible and reads span fields only on demand.
// It decodes spans only for OTTL conditions, and otherwise allocates only for new budget keys.
//
// Invariants:
//   - The threshold of a trace is the minimum over the matching policies, but at least its incoming
//     threshold. A matching drop policy overrides all others.
//   - A trace is kept if and only if its randomness is at least its threshold. Policies do not
//     depend on the randomness, so adjusted counts are unbiased estimates of the traces that match
//     a policy and no drop policy.
//   - A budget limits bursts by raising thresholds, without bias and never to probability zero. See
//     package limit for the proof.
//   - Loosening a policy never drops a previously kept trace, unless the policy uses a budget.
//   - The outcome depends only on the set, the traces, the time and the [State].
//
// See package threshold for the arithmetic.
package policy
