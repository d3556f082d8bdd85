// Package kube implements the Kubernetes actions: revert, rollback, restart, scale, pod eviction and
// node cordon.
//
// Every write is preceded by a read that detects whether it has already been made, and is conditional
// on that read. A call can therefore be repeated after a lost response. See
// docs/design.md#kubernetes.
//
// # Refusals
//
// The cluster must agree with the telemetry:
//
//   - If the telemetry names pods, the target must own one of them or its replacement. Otherwise the workload
//     must have the name of the service.
//   - If the service is reported as down but at most half of the calls to it fail, one of its pods must be
//     unready.
//   - The target of a rollback must run the version at fault.
//
// No restart, rollback or scale step is planned if the cause is in another kind of object, such as a Secret,
// a custom resource, a policy or a resized pod. A pod is then evicted only if that object is a pod or a node.
//
// A restart cannot help if:
//
//   - the cause is an edit or a problem of a Kubernetes object;
//   - the fault is confined to some requests, such as those of one customer, unless they are those of one
//     pod;
//   - the fault may belong to another entity, such as a dependency that failed first, until a user confirms
//     the cause;
//   - the kubelet is already restarting a container, as after repeated OOM kills;
//   - pods cannot be created, scheduled, pulled or configured; or
//   - the service is down, its pods are ready, and either the callers' DNS lookups fail or the Service with
//     its name does not select the pods or their ports.
//
// A rollback or revert is refused if its template requires a ConfigMap, key, volume claim or service account
// that does not exist. A step fails within 2 minutes if its new pods cannot be created or their image cannot
// be pulled. It is then undone, unless the incident has improved.
//
// # Rollbacks
//
// A rollback restores the last revision that sent telemetry of another version before the incident, so it
// skips restarts and revisions that never ran. It changes only the pod template.
//
// A rollback or restart of an OrderedReady StatefulSet also evicts the unready pods that would block it.
// Rollouts ignore PodDisruptionBudgets, so the blast radius is derived from the update strategy. A dry run
// does not detect that scaling exceeds a ResourceQuota; the step then fails.
//
// # Reverts
//
// The previous state comes from one of these sources:
//
//   - The revision history, for a pod template. The edit must be the latest one, apart from restarts. Later
//     changes of the same fields that did not help are reverted too, with approval.
//   - The history of the API server, for all other edits and their credentials. Kubernetes keeps it for 5 to
//     10 minutes, so the plan must be created by then.
//   - The report of the watcher, for older edits. It lacks masked values, values above 2 KiB and objects above
//     16 KiB. Of a file, it has the changed lines.
//
// A report is telemetry, and can be forged. The plan therefore shows every value that it writes, and the
// cluster must agree: the object has the reported UID and values, the previous selector of a Service matches
// a workload of the cause, and such a workload reads the keys of a ConfigMap. Triflow stores no credentials.
// A step that writes one keeps it in memory, so after a restart that step can be neither started nor undone.
//
// After the revert of these objects, the step also does what the recovery needs:
//
//   - A ConfigMap: Restarts the workload of the cause if its containers read the values only at their start,
//     or have started since the edit. Other readers are not restarted.
//   - A LimitRange, mutating webhook, ServiceAccount or class: Restarts that workload if its pods were
//     created since the edit, because they keep their defaults.
//   - Any admission policy or quota: Restarts up to 10 workloads of the namespace that lack pods, because a
//     controller waits up to 16 minutes before it tries again. If someone has already removed the policy, the
//     plan only restarts.
//   - Any other object but a Service: Evicts the pods of that workload that are in a crash loop, to skip
//     their back-off.
//
// A plan reverts one object, and never a Secret, an edit by Triflow or by a controller, or the creation or
// deletion of a namespace or node. It does not remove an object or a key that a workload requires. If the
// evidence does not decide between several objects of a release, the reason says how to revert the release.
// For a ConfigMap that replaces another, such as one with a hash in its name, the workload returns to the
// previous one. If that was pruned, its values are written to the new one. A restored volume claim is empty.
// The removal of a claim or a Job has no undo.
package kube
