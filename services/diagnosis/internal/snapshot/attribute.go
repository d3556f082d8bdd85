package snapshot

import (
	"cmp"
	"maps"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/semantics"
)

// attr returns the first known value among the keys, in OpenTelemetry or Prometheus spelling.
func (s *Series) attr(keys ...string) string {
	for _, key := range keys {
		if value := cmp.Or(s.Attributes[key], s.Attributes[semantics.Normalize(key)]); value != "" && value != "unknown" {
			return value
		}
	}
	return ""
}

// locateTargets completes the resources of scrape targets. A label that has the same value in all
// series of a target describes the target, as those from Kubernetes service discovery do.
func locateTargets(series []Series) {
	type label struct{ job, instance, name string }
	const absent = "-"
	common := entity.Unique[label, string]{}
	for i := range series {
		if s := &series[i]; s.Meaning != nil && s.resource.Target != "" {
			common.Add(label{s.Entity, s.Instance, "pod"}, cmp.Or(s.attr("k8s.pod.name", "pod", "kubernetes_pod_name", "pod_name"), absent))
			common.Add(label{s.Entity, s.Instance, "namespace"}, cmp.Or(s.attr("k8s.namespace.name", "namespace", "kubernetes_namespace"), absent))
			common.Add(label{s.Entity, s.Instance, "node"}, cmp.Or(s.attr("k8s.node.name", "node", "kubernetes_node"), absent))
			common.Add(label{s.Entity, s.Instance, "cluster"}, cmp.Or(s.attr("k8s.cluster.name", "cluster"), absent))
		}
	}
	for i := range series {
		s := &series[i]
		value := func(name string) string { return strings.TrimPrefix(common[label{s.Entity, s.Instance, name}], absent) }
		if r := &s.resource; r.Target != "" {
			r.Pod = cmp.Or(r.Pod, value("pod"))
			r.Namespace = cmp.Or(r.Namespace, value("namespace"))
			r.Host = cmp.Or(r.Host, value("node"))
			s.cluster = cmp.Or(s.cluster, value("cluster"))
		}
	}
}

// workloadResource returns the resource of a workload or one of its pods in the environment of scope.
func workloadResource(name, pod, namespace string, scope entity.Service) entity.Resource {
	return entity.Resource{
		Service:   entity.Service{Name: name, Namespace: cmp.Or(namespace, scope.Namespace), Environment: scope.Environment},
		Namespace: namespace, Workload: entity.Workload{Name: name}, Pod: pod, Instance: pod,
	}
}

// subject returns the resource that a metric describes: the one that its labels name, or its sender.
func (s *Series) subject() entity.Resource {
	m := cmp.Or(s.Meaning, &semantics.Meaning{})
	sender := s.resource.WithMeaning(m)
	name := m.Subject[semantics.Service]
	pod := m.Subject[semantics.Pod]
	host := m.Subject[semantics.Host]
	if caller := s.attr("client", "caller"); m.Guessed() && caller != "" && s.attr("server", "callee") != "" {
		name = caller
	} else if m.Guessed() && !sender.IsUnnamed() {
		return sender
	}
	if m.Exporter == entity.EndpointExporter {
		address := cmp.Or(m.Subject[semantics.Address], sender.Instance, s.Entity)
		return entity.Resource{Service: sender.PeerAt("", address), Dependency: entity.External}
	}
	if m.Exporter != "" && m.Exporter != entity.ClusterExporter && !sender.IsUnnamed() {
		return sender
	}
	if sender.Pod == "" { // an agent reports on its own node
		host = cmp.Or(sender.Host, host)
	}
	scope := sender.Service
	if name == "" && (pod != "" || sender.IsUnnamed()) {
		pod = cmp.Or(pod, sender.Pod)
		name = entity.WorkloadName(pod)
	}
	if name == "" && sender.IsUnnamed() && sender.Container != sender.ContainerID {
		name = sender.Container
	}
	switch {
	case name != "" && name != sender.Service.Name:
		r := workloadResource(name, pod, cmp.Or(m.Subject[semantics.Namespace], sender.Namespace), scope)
		r.Host = host
		if sender.IsUnnamed() && (pod == "" || pod == sender.Pod) {
			r.Host = cmp.Or(sender.Host, host)
			r.ContainerID = sender.ContainerID
			r.Instance = cmp.Or(pod, sender.Instance)
		}
		return r
	case name == "" && sender.IsUnnamed():
		sender.Host = host
	case name == "" && host != "" && m.Exporter == entity.ClusterExporter:
		return entity.Resource{Service: entity.Service{Name: entity.UnknownService}, Host: cmp.Or(m.Subject[semantics.Host], host)}
	}
	return sender
}

// attribute sets the entity, instance and peer of a series, and reports whether it is evidence.
func (d *directory) attribute(s *Series) bool {
	switch {
	case s.Meaning != nil:
		return d.attributeMetric(s)
	case s.Signal == evidence.Items && s.Source == evidence.Metrics:
		r := d.resolve(s.subject())
		// Of an unnamed resource that reports on other entities, nothing but this series would remain.
		return (!r.IsUnnamed() || r.Host != "") && d.assign(s, r)
	}
	r := d.index.ResolveID(s.Entity, s.resource.Dependency)
	if s.Source == evidence.Spans && s.Peer == "" && r.Service != s.resource.Service {
		return false // a sidecar repeats the requests of its service
	}
	if s.Peer != "" {
		peer := d.callee(target{s.Entity, s.Peer})
		if peer == d.id(s.Entity, s.resource.Dependency) {
			return false
		}
		s.Peer = d.add(peer, cmp.Or(evidence.EntityKind(d.nodes[peer]), evidence.Service))
	}
	if s.Signal == evidence.Items && s.Source == evidence.Logs && !s.resource.IsUnnamed() {
		s.resource = d.index.Resolve(s.resource)
	}
	s.resource.Service = r.Service
	s.resource.Dependency = r.Dependency
	s.resource = d.alias(s.resource)
	s.Entity = d.addResource(s.resource)
	s.Instance = s.resource.Instance
	return true
}

// assign gives a series to a resolved resource, or to its host if it is unnamed. It returns false if
// the resource is no entity.
func (d *directory) assign(s *Series, r entity.Resource) bool {
	switch {
	case r.IsUnnamed() && r.Host != "":
		s.Entity, s.Instance = d.addHost(r.Host), ""
	case r.IsUnnamed() && (s.resource.Target != "" || s.resource.Executable != ""):
		return false
	default:
		s.Entity, s.Instance = d.addResource(r), r.Instance
	}
	s.resource = r
	return true
}

func (d *directory) attributeMetric(s *Series) bool {
	m := s.Meaning
	subject := s.subject()
	if m.Class == semantics.Ignored || d.index.Exporter(subject) != "" && s.describesSender() {
		return false
	}
	r := d.resolve(subject)
	if pod := s.attr("k8s.pod.name", "pod", "pod_name"); pod != "" && r.Instance == "" && m.Guessed() {
		// The label identifies the instance. Without it, the series of different pods are comparable.
		r.Instance = pod
		s.Attributes = maps.Clone(s.Attributes)
		maps.DeleteFunc(s.Attributes, func(_, value string) bool { return value == pod })
	}
	if topic := m.Subject[semantics.Topic]; topic != "" && r.Dependency == entity.Queue && m.Exporter != "" {
		queue := d.index.Find(entity.Service{Name: m.Exporter + "@" + topic, Environment: r.Service.Environment})
		r.Service = cmp.Or(d.alias(queue).Service, r.Service)
	}
	if !d.assign(s, r) {
		return false
	}
	if peer := d.peerOf(s); peer != s.Entity {
		s.Peer = peer
		s.async = d.kinds[peer] == evidence.Queue || s.attr("connection_type") == "messaging_system"
	}
	return true
}

// describesSender reports whether a metric of an exporter is about its own process. Those that users
// added, for example with custom queries, are about the monitored system.
func (s *Series) describesSender() bool {
	m := s.Meaning
	return m.Exporter == "" && s.Name != "up" && !m.Guessed() && m.Reference == s.Resolve(semantics.Default()).Reference
}

// peerOf returns the entity that a client or proxy metric addresses, or "". The address in a client
// metric must belong to a known entity, because it may be an alias of any service.
func (d *directory) peerOf(s *Series) string {
	m, scope := s.Meaning, s.resource
	name, address := m.Subject[semantics.Peer], s.attr("server.address", "net.peer.name")
	if m.Guessed() && s.attr("client", "caller") != "" {
		name = cmp.Or(name, s.attr("server"))
	}
	if name != "" && name != address {
		scope.Namespace = cmp.Or(m.Subject[semantics.PeerNamespace], scope.Namespace, scope.Service.Namespace)
		r := d.resolve(entity.Resource{Service: scope.PeerAt("", name), Dependency: entity.External})
		// Addresses are compared in lower case, but the name of a service is not one.
		if found := d.index.Find(entity.Service{Name: name, Environment: scope.Service.Environment}); r.Dependency == entity.External && found.Service.Name == name {
			r = d.alias(found)
		}
		// Traefik names a Kubernetes service NAMESPACE-NAME.
		for i := 0; i < len(name) && r.Dependency == entity.External; i++ {
			if name[i] == '-' {
				found := d.index.Find(entity.Service{Name: name[i+1:], Namespace: name[:i]})
				if found.Service.Namespace == name[:i] {
					r = d.alias(found)
				}
			}
		}
		if r.Dependency == entity.External && !strings.ContainsAny(r.Service.Name, ".:") {
			r.Dependency = ""
		}
		return d.addResource(r)
	}
	if address == "" || name == "" && !m.Client { // server metrics have their own address
		return ""
	}
	if port := s.attr("server.port", "net.peer.port"); port != "" && port != "0" {
		if strings.Contains(address, ":") { // IPv6
			address = "[" + address + "]"
		}
		address += ":" + port
	}
	return d.callee(target{s.Entity, scope.PeerAt(s.attr("db.system.name", "db.system"), address).ID()})
}
