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
		if r.cluster != c.cfg.Cluster && r.cluster != "" {
			return nil, refused("the target is ambiguous: the cause is also reported from cluster %q", r.cluster)
		}
	}
	return local, nil
}

// existingPods returns the reported pods that still exist.
func (c *cluster) existingPods(ctx context.Context, reports []report) ([]reportedPod, error) {
	namespaces, byPod := sets.New[string](), map[ref][]report{}
	for _, r := range reports {
		if key := (ref{kindPod, r.namespace, r.pod}); r.pod != "" && r.cluster == c.cfg.Cluster {
			namespaces.Insert(r.namespace)
			byPod[key] = append(byPod[key], r)
		}
	}
	var found []reportedPod
	for _, namespace := range sets.List(namespaces) {
		pods, err := list[pod](ctx, c, kindPod, namespace, nil)
		if err != nil {
			return nil, err
		}
		for _, p := range pods {
			versions := sets.New[string]()
			for _, r := range slices.Concat(byPod[p.ref()], byPod[ref{kindPod, namespace, string(p.Metadata.UID)}]) {
				// A StatefulSet reuses names, so an earlier report is from a previous pod.
				if p.Metadata.controller().Kind != kindStatefulSet || !r.lastSeen.Before(p.Metadata.CreationTimestamp) {
					versions.Insert(r.version)
				}
			}
			if len(versions) > 0 {
				found = append(found, reportedPod{p, sets.List(versions.Delete(""))})
			}
		}
	}
	return found, nil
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

// resolveWorkload returns the workload at fault, given the reports of its service.
func (c *cluster) resolveWorkload(ctx context.Context, all []report, cause *diagnosisv1.Cause) (*workload, error) {
	reports, err := c.inCluster(atFault(all, cause))
	if err != nil {
		return nil, err
	}
	pods, err := c.existingPods(ctx, reports)
	if err == nil && len(pods) == 0 {
		pods, err = c.replacements(ctx, reports, all)
	}
	if err != nil {
		return nil, err
	}
	if c.cfg.Cluster == "" && len(pods) == 0 && slices.ContainsFunc(reports, func(r report) bool { return r.pod != "" }) {
		return nil, refused("none of the reported pods exists, so they were replaced or are in another cluster; " +
			"set k8s.cluster.name and remediation.kube-cluster to identify the cluster")
	}
	controllers := sets.New[ref]()
	for _, r := range reports {
		controllers.Insert(r.workload)
	}
	for _, p := range pods {
		controllers.Insert(p.Metadata.controller())
	}
	return c.soleWorkload(ctx, controllers)
}

// replacements returns the existing pods that have replaced the reported pods in gone. Pods that still
// report have not been replaced, but are in another cluster.
func (c *cluster) replacements(ctx context.Context, gone, all []report) ([]reportedPod, error) {
	gone = filter(gone, func(r report) bool { return r.pod != "" })
	if len(gone) == 0 {
		return nil, nil
	}
	last := slices.MaxFunc(gone, func(a, b report) int { return a.lastSeen.Compare(b.lastSeen) })
	return c.existingPods(ctx, filter(all, func(r report) bool {
		return r.firstSeen.After(last.firstSeen) && r.lastSeen.After(last.lastSeen) && slices.ContainsFunc(gone, r.sameWorkload)
	}))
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
		if r.Kind == kindDeployment || r.Kind == kindStatefulSet || r.Kind == kindDaemonSet {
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
