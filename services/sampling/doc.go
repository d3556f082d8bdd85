// Package sampling uses Raft to agree on one sampling decision per trace. It also stores versioned
// configuration documents and leases, and serves them to agents (OpAMP) and SDKs (remote sampling).
//
//	api ──► cluster ──► raftgroup ──► fsm, transport, raftlog
//
// # Guarantees
//
//   - A decision is acknowledged only after a quorum has stored it on disk.
//   - The first decision of a trace wins. A drop can be upgraded to a keep once, which is recorded in
//     the decision and counted as a conflict.
//   - Decisions are retained for Config.Retention, up to Config.MaxDecisions. Older traces are
//     reported as expired and not decided again; see internal/decide for the effects of clock skew.
//   - Documents are updated by compare-and-set. Each change to "policies", "shadow" or "thresholds"
//     starts a new epoch. The initial policies keep every trace.
//   - A lease has one holder and expires according to the timestamps in the log.
//
// # Tenants
//
// Decisions, policies, documents, leases and agents belong to the tenant of the request. Only the
// Raft membership and the retention limits are shared.
//
// # Consistency
//
// Any voter accepts requests and forwards writes to the leader at most once. Keep decisions are final
// and are served from local state. Drops and undecided traces are read after confirming the leader's
// commit index. Documents, policies and cluster status are read locally and may be stale.
//
// Config.RaftGroups partitions traces among groups with independent leaders. Group 0 also holds the
// documents and leases; the other leaders normally see a policy change within about 100 ms.
package sampling
