package kube

import (
	"context"
	"maps"
	"regexp"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// reportedPod is an existing pod with the versions that it has reported.
type reportedPod struct {
	pod
	versions []string
}

// inCluster returns the reports from the configured cluster. It fails if there are none, or if the
// fault may be in another cluster.
func (c *cluster) inCluster(reports []report) ([]report, error) {
	reports = filter(reports, func(r report) bool { return r.namespace != "" })
	if len(reports) == 0 {
		return nil, notApplicable("the telemetry of the cause has no k8s.namespace.name with a pod or workload")
	}

	local := filter(reports, func(r report) bool { return r.cluster == c.cfg.Cluster })
	if len(local) == 0 {
		return nil, notApplicable("the telemetry is from cluster %q, but remediation.kube-cluster is %q", reports[0].cluster, c.cfg.Cluster)
	}

	for _, r := range reports {
		if r.cluster == c.cfg.Cluster {
			continue
		}
		if r.cluster == "" {
			return nil, refused("the target is ambiguous: the cause is also reported without a cluster name; " +
				"set k8s.cluster.name in all telemetry of the service")
		}
		return nil, refused("the target is ambiguous: the cause is also reported from cluster %q", r.cluster)
	}
	return local, nil
}

// podsInNamespaces returns all pods in the namespaces of the reported pods.
func (c *cluster) podsInNamespaces(ctx context.Context, reports []report) ([]pod, error) {
	namespaces := sets.New[string]()
	for _, r := range reports {
		namespaces.Insert(r.namespace)
	}
	var all []pod
	for _, namespace := range sets.List(namespaces) {
		pods, err := list[pod](ctx, c, kindPod, namespace, nil)
		if err != nil {
			return nil, err
		}

		all = append(all, pods...)
	}
	return all, nil
}

// existingPods returns the reported pods that still exist.
func (c *cluster) existingPods(ctx context.Context, reports []report) ([]reportedPod, error) {
	reports = filter(reports, func(r report) bool { return r.pod != "" && r.cluster == c.cfg.Cluster })
	byPod := map[ref][]report{}
	for _, r := range reports {
		key := ref{kindPod, r.namespace, r.pod}
		byPod[key] = append(byPod[key], r)
	}

	pods, err := c.podsInNamespaces(ctx, reports)
	var found []reportedPod
	for _, p := range pods {
		versions := sets.New[string]()
		for _, r := range slices.Concat(byPod[p.ref()], byPod[ref{kindPod, p.Metadata.Namespace, string(p.Metadata.UID)}]) {
			// A StatefulSet reuses names, so an earlier report is from a previous pod.
			if p.Metadata.controller().Kind != kindStatefulSet || !r.lastSeen.Before(p.Metadata.CreationTimestamp) {
				versions.Insert(r.version)
			}
		}
		if len(versions) > 0 {
			found = append(found, reportedPod{p, sets.List(versions.Delete(""))})
		}
	}
	return found, err
}

func ofInstances(reports []report, cause *diagnosisv1.Cause) []report {
	return filter(reports, func(r report) bool { return slices.Contains(cause.GetInstances(), r.instance) })
}

// atFault narrows the reports of a service to the instances or the version of the cause, which
// distinguishes a canary from the stable workload.
func atFault(reports []report, cause *diagnosisv1.Cause) []report {
	if found := ofInstances(reports, cause); len(found) > 0 {
		return found
	}
	if found := filter(reports, func(r report) bool { return r.version != "" && r.version == cause.GetVersion() }); len(found) > 0 {
		return found
	}
	return reports
}

// resolveWorkload returns the workload at fault, given the reports of its service. The cluster must
// connect the two: the workload owns a reported pod or its replacement or, if the telemetry names no
// pods, has the name of the service.
func (c *cluster) resolveWorkload(ctx context.Context, all []report, cause *diagnosisv1.Cause) (*workload, error) {
	reports, err := c.inCluster(atFault(all, cause))
	if err != nil {
		return nil, err
	}

	pods := filter(reports, func(r report) bool { return r.pod != "" })
	if len(pods) == 0 {
		named := sets.New[ref]()
		for _, r := range reports {
			named.Insert(r.workload)
		}

		w, err := c.soleWorkload(ctx, named)
		if err == nil && w.Name != cause.GetService() {
			return nil, refused("nothing confirms that %s runs service %q; add k8s.pod.name to its telemetry", w.ref(), cause.GetService())
		}
		return w, err
	}

	w, err := c.ownerOf(ctx, pods, all)
	if err != nil {
		return nil, err
	}
	if other, ok := first(reports, func(r report) bool { return r.workload.isWorkload() && r.workload != w.ref() }); ok {
		return nil, refused("the target is ambiguous: the reported pods belong to %s, but the telemetry names %s", w.ref(), other.workload)
	}
	return w, nil
}

// ownerOf returns the workload that owns the reported pods or, if none exists, their replacements.
func (c *cluster) ownerOf(ctx context.Context, reports, all []report) (*workload, error) {
	pods, err := c.existingPods(ctx, reports)
	if err == nil && len(pods) == 0 {
		pods, err = c.replacements(ctx, reports, all)
	}
	if err != nil {
		return nil, err
	}
	if len(pods) == 0 {
		return nil, refused("none of the reported pods exists, such as %q, and no replacement is known; "+
			"check k8s.pod.name, k8s.cluster.name and remediation.kube-cluster", reports[0].pod)
	}

	controllers := sets.New[ref]()
	for _, p := range pods {
		controllers.Insert(p.Metadata.controller())
	}
	return c.soleWorkload(ctx, controllers)
}

// replacements returns the existing pods that have replaced the reported pods in gone. Pods that still
// report have not been replaced, but are in another cluster.
func (c *cluster) replacements(ctx context.Context, gone, all []report) ([]reportedPod, error) {
	last := slices.MaxFunc(gone, func(a, b report) int { return a.lastSeen.Compare(b.lastSeen) })
	successors := filter(all, func(r report) bool {
		isNewer := r.firstSeen.After(last.firstSeen) && r.lastSeen.After(last.lastSeen)
		return isNewer && slices.ContainsFunc(gone, r.sameWorkload)
	})
	found, err := c.existingPods(ctx, successors)
	if err != nil || len(found) > 0 || c.cfg.Cluster == "" {
		return found, err
	}

	// A replacement that fails to start never reports. Its name identifies it only in a known cluster.
	pods, err := c.podsInNamespaces(ctx, gone)
	for _, p := range pods {
		byName := report{namespace: p.Metadata.Namespace, pod: p.Metadata.Name}
		if !p.ready() && !p.terminating() && slices.ContainsFunc(gone, byName.sameWorkload) {
			found = append(found, reportedPod{pod: p})
		}
	}
	return found, err
}

// refuseReady is the error for a target that is ready, if missing telemetry is the only sign of a fault.
func refuseReady(target ref) error {
	return refused("telemetry from %s is missing, but it is ready and most calls to it do not fail; check the exporter and the Collector", target)
}

// sameWorkload reports whether two pods belong to one workload. If the telemetry does not name it,
// their names must differ only in the generated suffix and the template hash.
func (r report) sameWorkload(other report) bool {
	if r.workload != (ref{}) && other.workload != (ref{}) {
		return r.workload == other.workload
	}
	return r.namespace == other.namespace && generatedSuffix.ReplaceAllString(r.pod, "") == generatedSuffix.ReplaceAllString(other.pod, "")
}

// generatedSuffix matches the end of a pod name. Kubernetes generates it without vowels.
var generatedSuffix = regexp.MustCompile(`(-[bcdf4-9]{6,10})?-[bcdfghj-np-tv-xz24-9]{5}$`)

// soleWorkload returns the workload that the controllers are or belong to. It ignores other kinds,
// such as a Job that reports the same service name.
func (c *cluster) soleWorkload(ctx context.Context, controllers sets.Set[ref]) (*workload, error) {
	candidates := map[string]ref{}
	for r := range controllers {
		if r.Kind == kindReplicaSet {
			var replicaSet struct{ Metadata metadata }
			if err := c.get(ctx, r, &replicaSet); err != nil && !apierrors.IsNotFound(err) {
				return nil, err
			}

			r = replicaSet.Metadata.controller()
		}
		if r.isWorkload() {
			candidates[r.String()] = r
		}
	}

	names := slices.Sorted(maps.Keys(candidates))
	if len(names) == 0 {
		return nil, notApplicable("the cause does not belong to a Deployment, StatefulSet or DaemonSet")
	}
	if len(names) > 1 {
		return nil, refused("the target is ambiguous: the cause belongs to %s and %s", names[0], names[1])
	}

	w := new(workload)
	err := c.get(ctx, candidates[names[0]], w)
	if apierrors.IsNotFound(err) || w.DeletionTimestamp != nil {
		return nil, refused("%s does not exist or is being deleted", names[0])
	}
	return w, err
}
