// Package change answers the fifth question of a diagnosis: what changed?
//
// It lists the changes that can reach the cause, each rollout and release once. On Kubernetes it also names the object and the
// field at fault: those of a problem that the watcher reports, or the changed field with the best evidence. It may go
// deeper than the earlier answers, but the harm, the owner and the mechanism stay as they are. All functions are
// deterministic and safe for concurrent use.
//
// # Deploys
//
// The version of a replica is service.version, or else the template hash in its pod name. The replicas of the
// new version decide:
//
//   - Only they have the harm, while others do the same work: Implicated, however long ago the deploy was.
//     The verdict can be confirmed.
//   - The old ones have the harm too, or a new one works while another fails: Cleared, whatever the timing.
//   - They continue to run for 75 s after the harm has ended: Cleared.
//   - There is nothing to compare with: Implicated if the harm began within about a minute. At most likely.
//
// If the harm continues after a further version has replaced the faulty one, the cause names the version that
// runs.
//
// # Kubernetes objects
//
// The watcher reports edits of objects, and problems such as a selector that matches no pod. An edit reaches
// the workloads that use its object. The restarts and versions that follow it are a part of it. The edits of
// one release are one change. Each changed field is assessed by itself. Each item below has an observation,
// and the cause that follows from it:
//
//   - The owner has a problem, and an edit changed the field that decides about it: That edit. It can be
//     confirmed.
//   - The owner has a problem, and no edit explains it: The object and the field of the problem.
//   - The policy that rejected pods was changed or removed, and their controller has not tried again: Still
//     that policy. The next step is a restart, and other edits are not blamed.
//   - The error quotes the name or the new value of a setting, the failed calls have that value or end at it
//     as a timeout, or no replica is left: That field, also if it is one of the caller. It can be confirmed.
//   - The new instances are worse than the old ones, or the fault began when the edit took effect: The fields
//     that fit the fault best. Several are listed as candidates, at most likely. The image has no precedence.
//   - The lookup of a deleted Service fails: That deletion. It can be confirmed.
//   - Credentials are refused since a container started: The Secrets that it reads, as the thing to check.
//   - The harmed calls or their errors have the address of another workload, such as a proxy, a store without
//     spans or a DNS resolver: Its edits and problems count too.
//   - One edit explains several of the ranked causes: They become one cause, with the sum of their
//     confidences.
//   - The owner is slow or at a limit, and a workload whose settings name its Service was created or scaled
//     up: That edit, at most likely. The edits of the owner rank first.
//   - A statement is refused since a Job ran whose settings name the database: That Job, at most likely. A
//     hook of Helm belongs to its release.
//   - A Service of the owner also selects the pods of a new workload: The labels of that workload, at most
//     likely.
//   - The edit took effect at the onset, but seldom leads to such a fault, or is one of a neighboring
//     workload: A next step. The cause is at most likely.
//   - The edit was not in effect, the service was healthy with it, or the problem cannot follow from that
//     field: The edit is cleared, with that reason.
package change
