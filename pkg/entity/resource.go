package entity

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/otlp/semconv"
)

// Resource holds the entities that one OTLP resource belongs to. Unknown fields are empty, except
// for Service.Name.
type Resource struct {
	// Service is named by service.name, else by the Kubernetes workload, else UnknownService. Its
	// namespace is service.namespace, else the Kubernetes namespace.
	Service Service
	// Dependency is Database or Queue if a Collector receiver reports on such a system without a
	// service.name. Service is then its node in the service graph, such as "postgresql@db".
	Dependency string
	// Instance distinguishes the replicas of the service: service.instance.id, else the pod, the
	// container, or the host with the process ID.
	Instance string
	// Version is service.version.
	Version string
	// Commit is the URL of the commit that the vcs attributes name.
	Commit string
	// Criticality is service.criticality.
	Criticality string
	// Host is the Kubernetes node, else the name or ID of the host.
	Host string
	// Hostname is host.name if that differs from Host and no pod is named. It is then the name of a container.
	Hostname string
	// Zone is cloud.availability_zone.
	Zone string
	// Cluster, Namespace, Workload and Pod locate the resource in Kubernetes.
	Cluster, Namespace string
	Workload           Workload
	Pod                string
	// Container is the name of the container, else its ID.
	Container string
	// ContainerID is container.id.
	ContainerID string
	// IP is the address of the pod.
	IP string
	// Process is the host with the process ID. Executable is set only if the service is unnamed.
	Process, Executable string
	// Target is the host of a Prometheus scrape target. Service is then named by the job.
	Target string
	// Exporter and Address are set by WithMeaning.
	Exporter, Address string
	// TargetPod is set by WithTargetLabels. It is separate from Pod, so that all series of a target have the same Replica.
	TargetPod string
}

// IsUnnamed reports whether r identifies no service.
func (r *Resource) IsUnnamed() bool { return r.Service.Name == UnknownService }

// Workload is the Kubernetes controller of a pod. Kind is spelled as in the Kubernetes API.
type Workload struct {
	Kind, Name string
}

// FromAttributes maps a resource to its entities. attr returns the text of a resource attribute, or
// "" if it is absent. It is also called with ScopeName.
func FromAttributes(attr func(key string) string) Resource {
	target := scrapeTarget(attr)
	if exact := attr; target != "" { // the labels of target_info become attributes
		attr = func(key string) string {
			if value := exact(key); value != "" {
				return value
			}
			return exact(semantics.Normalize(key))
		}
	}

	r := Resource{
		Target:      target,
		IP:          attr("k8s.pod.ip"),
		Version:     attr("service.version"),
		Commit:      commitURL(attr("vcs.repository.url.full"), semconv.Revision.Value(attr)),
		Criticality: attr("service.criticality"),
		Host:        firstAttribute(attr, "k8s.node.name", "host.name", "host.id"),
		Zone:        attr("cloud.availability_zone"),
		Cluster:     firstAttribute(attr, "k8s.cluster.name", "k8s.cluster.uid"),
		Namespace:   attr("k8s.namespace.name"),
		Workload:    workload(attr),
		Pod:         firstAttribute(attr, "k8s.pod.name", "k8s.pod.uid"),
		Container:   firstAttribute(attr, "k8s.container.name", "container.name", "container.id"),
		ContainerID: attr("container.id"),
	}

	if name := attr("host.name"); name != r.Host && r.Pod == "" {
		r.Hostname = name
	}

	r.Service = Service{
		Name:        cmp.Or(attr("service.name"), r.Workload.Name, UnknownService),
		Namespace:   cmp.Or(attr("service.namespace"), r.Namespace),
		Environment: semconv.DeploymentEnvironment.Value(attr),
	}

	if target != "" { // a job has the form namespace/name
		r.Service.Name = strings.TrimPrefix(r.Service.Name, r.Service.Namespace+"/")
	}

	if peer, dependency := monitored(attr); dependency != "" && !isServiceName(attr("service.name")) {
		r.Service, r.Dependency = r.ResolvePeer(peer), dependency
	}

	process := firstAttribute(attr, "host.name", "host.id")
	if pid := attr("process.pid"); process != "" && pid != "" {
		process += ":" + pid
		r.Process = process
	}

	if r.IsUnnamed() {
		r.Executable = attr("process.executable.name")
	}

	// A resource without a pod or process may describe one run of a CronJob.
	r.Instance = cmp.Or(attr("service.instance.id"), r.Pod, r.ContainerID, process, attr("k8s.job.name"))
	return r
}

// firstAttribute returns the value of the first of the keys that is present, or "".
func firstAttribute(attr func(key string) string, keys ...string) string {
	for _, key := range keys {
		if value := attr(key); value != "" {
			return value
		}
	}
	return ""
}

// isServiceName reports whether service.name was configured rather than absent or defaulted.
func isServiceName(name string) bool { return name != "" && !strings.HasPrefix(name, UnknownService) }

// workload returns the outermost controller that the resource names.
func workload(attr func(key string) string) Workload {
	for _, w := range [...]struct{ kind, key string }{
		{"Deployment", "k8s.deployment.name"},
		{"StatefulSet", "k8s.statefulset.name"},
		{"DaemonSet", "k8s.daemonset.name"},
		{"CronJob", "k8s.cronjob.name"},
		{"Job", "k8s.job.name"},
		{"ReplicaSet", "k8s.replicaset.name"},
	} {
		if name := attr(w.key); name != "" {
			return Workload{w.kind, name}.Owner()
		}
	}
	return Workload{}
}

// Kubernetes appends these suffixes to the name of a workload to name its replica sets, jobs and
// pods. The scheduled time is in Unix minutes.
const templateHash, scheduledTime = `-[4-9bcdf]{6,10}`, `-\d{8}`

var (
	replicaSetSuffix = regexp.MustCompile(templateHash + `$`)
	jobSuffix        = regexp.MustCompile(scheduledTime + `$`)
	generatedSuffix  = regexp.MustCompile(`(` + templateHash + `|` + scheduledTime + `)?(-[bcdfghj-np-tv-xz24-9]{5})?$|-\d+$`)
)

// Owner returns the Deployment of a ReplicaSet or the CronJob of a Job whose name is generated, so
// that a rollout or a run does not create a new workload and service. Otherwise it returns w.
func (w Workload) Owner() Workload {
	switch {
	case w.Kind == "ReplicaSet" && replicaSetSuffix.MatchString(w.Name):
		return Workload{"Deployment", WorkloadName(w.Name)}
	case w.Kind == "Job" && jobSuffix.MatchString(w.Name):
		return Workload{"CronJob", WorkloadName(w.Name)}
	}
	return w
}

// WorkloadName returns the probable name of the workload of a pod, replica set or job.
func WorkloadName(name string) string { return generatedSuffix.ReplaceAllString(name, "") }

var deploymentPod = regexp.MustCompile(`(` + templateHash + `)-[bcdfghj-np-tv-xz24-9]{5}$`)

// TemplateHash returns the pod-template-hash in the name of a pod of a Deployment, or "". A rollout
// changes it.
func TemplateHash(pod string) string {
	if match := deploymentPod.FindStringSubmatch(pod); match != nil {
		return strings.TrimPrefix(match[1], "-")
	}
	return ""
}

// firstScopeName returns the name of the first scope of a resource, or "".
func firstScopeName(g *otlp.Groups, resource int32) string {
	i, ok := slices.BinarySearchFunc(g.Scopes, resource, func(s otlp.Group, r int32) int { return cmp.Compare(s.Parent, r) })
	if !ok {
		return ""
	}
	return g.ScopeName(int32(i))
}

// FromOTLP maps a resource of an encoded request to its entities. The result does not alias the
// request. Use a Cache on paths that run for every request.
func FromOTLP(g *otlp.Groups, resource int32) Resource {
	type attribute struct {
		key   []byte
		value otlp.Value
	}
	attrs := make([]attribute, 0, 32)
	for key, value := range g.ResourceAttrs(resource) {
		attrs = append(attrs, attribute{key, value})
	}
	return FromAttributes(func(key string) string {
		if key == ScopeName {
			return firstScopeName(g, resource)
		}

		for _, a := range attrs {
			if string(a.key) == key {
				return a.value.Text()
			}
		}
		return ""
	})
}
