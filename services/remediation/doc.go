// Package remediation implements the remediation service, which proposes plans for incidents and
// executes them after approval.
//
//	open incident ─► top cause ─► playbook ─► dry run ─► PROPOSED
//	approve (id, hash) ─► APPROVED ─► RUNNING ─► SUCCEEDED or FAILED
//
// The service guarantees that:
//   - A plan runs only after an approval that includes its hash, and is approved at most once.
//   - Each event is synced to the hash-chained audit log before it takes effect. If the log is
//     corrupt, nothing is proposed or executed.
//   - Each service has one plan at a time, followed by a cooldown. A Raft lease enforces this
//     across instances, so execution requires a Raft leader.
//   - Plans, limits, leases and actions are scoped to the tenant of the incident.
//   - An incident without a recent symptom, such as a replayed one, gets no plan.
//   - A proposal expires when its incident ends, the top cause changes or approval times out.
//
// After a crash, stored plans are reconciled with the audit log, and approved or running plans
// resume unless their approval has expired. The interrupted step is repeated, so every action must
// be idempotent by plan and step, or else fail when repeated.
//
// State is stored in plans/ and audit.log. Service.mu is acquired before the audit log's mutex.
package remediation
