package entity

import (
	"cmp"

	"github.com/triflow/triflow/pkg/otlp"
)

// Resource holds the entities that one OTLP resource belongs to. Unknown fields are empty, except
// for Service.Name.
type Resource struct {
	// Service is named by service.name, else by the Kubernetes workload, else UnknownService. Its
	// namespace is service.namespace, else the Kubernetes namespace.
	Service Service
	// Instance distinguishes the replicas of the service: service.instance.id, else the pod, the
	// container, or the host with the process ID.
	Instance string
	// Version is service.version.
	Version string
	// Host is the Kubernetes node, else the name or ID of the host.
	Host string
	// Cluster, Namespace, Workload and Pod locate the resource in Kubernetes.
	Cluster, Namespace string
	Workload           Workload
	Pod                string
	// Container is the name of the container, else its ID.
	Container string
}

// Workload is the Kubernetes controller of a pod. Kind is spelled as in the Kubernetes API.
type Workload struct {
	Kind, Name string
}

// FromAttributes maps a resource to its entities. attr returns the text of a resource attribute, or
// "" if it is absent.
func FromAttributes(attr func(key string) string) Resource {
	r := Resource{
		Version:   attr("service.version"),
		Host:      cmp.Or(attr("k8s.node.name"), attr("host.name"), attr("host.id")),
		Cluster:   cmp.Or(attr("k8s.cluster.name"), attr("k8s.cluster.uid")),
		Namespace: attr("k8s.namespace.name"),
		Workload:  workload(attr),
		Pod:       cmp.Or(attr("k8s.pod.name"), attr("k8s.pod.uid")),
		Container: cmp.Or(attr("k8s.container.name"), attr("container.name"), attr("container.id")),
	}
	r.Service = Service{
		Name:        cmp.Or(attr("service.name"), r.Workload.Name, UnknownService),
		Namespace:   cmp.Or(attr("service.namespace"), r.Namespace),
		Environment: cmp.Or(attr("deployment.environment.name"), attr("deployment.environment")),
	}
	process := cmp.Or(attr("host.name"), attr("host.id"))
	if pid := attr("process.pid"); process != "" && pid != "" {
		process += ":" + pid
	}
	r.Instance = cmp.Or(attr("service.instance.id"), r.Pod, attr("container.id"), process)
	return r
}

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
			return Workload{w.kind, name}
		}
	}
	return Workload{}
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
		for _, a := range attrs {
			if string(a.key) == key {
				return a.value.Text()
			}
		}
		return ""
	})
}
