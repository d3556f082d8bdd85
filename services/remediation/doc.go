// Package remediation implements the remediation service, which sends notifications for incidents
// and plans, executes, verifies and undoes their fixes.
//
//	diagnosis ─► watch ─┬─► notify
//	                    └─► planner ─► store ─► run ─► action
//
// The service guarantees that:
//   - A plan starts only after an approval of its hash, or if its playbook is automatic and the
//     verdict is confirmed.
//   - The diagnosis, the target and the guards are checked under a Raft lease before the first step.
//   - Each step is in the audit chain before it takes effect.
//   - Plans, limits and actions are scoped to the tenant of the incident.
//   - Incidents in replayed telemetry cause no notifications or plans.
package remediation
