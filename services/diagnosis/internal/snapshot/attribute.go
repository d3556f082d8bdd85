package snapshot

import (
	"cmp"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// attribute sets the entity, instance and peer of a metric whose resource does not determine them.
func (d *directory) attribute(s *Series) {
	if s.Source == evidence.Metrics && !d.attributeEdge(s) {
		d.attributeOwner(s)
		s.Peer = d.peerOf(s)
		s.async = d.kinds[s.Peer] == evidence.Queue
	}
	if s.Peer == s.Entity {
		s.Peer = ""
	}
	for _, id := range []string{s.Entity, s.Peer} {
		if isUnnamed(id) && s.Signal != evidence.Items {
			d.add(id, evidence.Service)
		}
	}
}

// attr returns the first known value among the keys, in OpenTelemetry or Prometheus spelling.
func (s *Series) attr(keys ...string) string {
	if len(s.Attributes) == 0 {
		return ""
	}
	for _, key := range keys {
		if value := cmp.Or(s.Attributes[key], s.Attributes[strings.ReplaceAll(key, ".", "_")]); value != "" && value != "unknown" {
			return value
		}
	}
	return ""
}

// scope returns an ID with the namespace in one of the attributes, or else that of the resource.
func (s *Series) scope(keys ...string) string {
	service := entity.ParseService(s.Entity)
	service.Namespace = cmp.Or(s.attr(keys...), service.Namespace)
	return service.ID()
}

// attributeEdge handles metrics that name both ends of a call, as those of the servicegraph
// connector and of Istio do. They belong to the caller, whichever resource reports them.
func (d *directory) attributeEdge(s *Series) bool {
	caller := s.attr("client", "caller", "source_canonical_service", "source_workload", "source_app")
	callee := s.attr("server", "callee", "destination_canonical_service", "destination_workload", "destination_service_name", "destination_app")
	if caller == "" || callee == "" {
		return false
	}
	s.Peer = d.service(callee, s.scope("destination_workload_namespace", "server_service.namespace"))
	s.async = s.attr("connection_type") == "messaging_system"
	if id := d.service(caller, s.scope("source_workload_namespace", "client_service.namespace")); id != s.Entity {
		s.Entity, s.Instance = id, ""
	}
	return true
}

// attributeOwner assigns a metric without a service to the service, pod, container or host that it
// names. cAdvisor and kube-state-metrics describe other pods than that of their resource.
func (d *directory) attributeOwner(s *Series) {
	r, pod := s.resource, s.attr("k8s.pod.name", "pod", "pod_name")
	describesPod := pod != "" && pod != r.GetPod() && !strings.HasPrefix(pod, entity.ServiceName(s.Entity)) &&
		(strings.HasPrefix(s.Name, "container_") || strings.HasPrefix(s.Name, "kube_pod_"))
	if !isUnnamed(s.Entity) && !describesPod {
		return
	}
	pod = cmp.Or(pod, r.GetPod())
	scope, name := s.scope("k8s.namespace.name", "namespace"), s.attr("service.name", "service", "app")
	owner := d.pod(pod, entity.ParseService(scope).Namespace)
	if owner == nil && !describesPod {
		owner = d.byContainer[r.GetContainerId()]
	}
	host := cmp.Or(r.GetHost(), s.attr("k8s.node.name", "host.name", "node", "host"))
	switch {
	case name != "" && !describesPod:
		s.Entity, s.Instance = d.service(name, scope), cmp.Or(pod, s.Instance)
	case owner != nil:
		s.Entity, s.Instance = owner.GetServiceId(), owner.GetInstance()
	case pod != "":
		s.Entity, s.Instance = d.service(workloadName(pod), scope), pod
	case r.GetContainer() != r.GetContainerId():
		s.Entity = d.service(r.GetContainer(), scope)
	case host != "":
		s.Entity, s.Instance = d.host(host), ""
	}
}

// peerOf returns the entity that a client metric addresses, or "". An address must belong to a known
// entity, because it may be an alias of any service.
func (d *directory) peerOf(s *Series) string {
	if name := s.attr("peer.service", "service.peer.name", "callee", "destination_workload", "destination_service_name"); name != "" {
		return d.service(name, s.Entity)
	}
	if !strings.Contains(s.Name, "client") { // server metrics have their own address in server.address
		return ""
	}
	address := s.attr("server.address", "net.peer.name")
	if port := s.attr("server.port", "net.peer.port"); address != "" && port != "" {
		address += ":" + port
	}
	if system := s.attr("db.system.name", "db.system"); system != "" {
		address = strings.TrimSuffix(system+"@"+address, "@")
	}
	return d.find(address, s.Entity)
}
