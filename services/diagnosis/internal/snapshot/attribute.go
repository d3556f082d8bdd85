package snapshot

import (
	"cmp"
	"maps"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/services/diagnosis/internal/scene"
)

// attr returns the first known value among the keys, in OpenTelemetry or Prometheus spelling.
func (s *Series) attr(keys ...string) string {
	for _, key := range keys {
		value := s.Attributes[key]
		if value == "" {
			value = s.Attributes[semantics.Normalize(key)]
		}
		if value != "" && value != "unknown" {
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
	add := func(s *Series, name string, keys ...string) {
		value := cmp.Or(s.attr(keys...), absent)
		common.Add(label{s.Entity, s.Instance, name}, value)
	}

	for i := range series {
		if s := &series[i]; s.Meaning != nil && s.resource.Target != "" {
			add(s, "pod", "k8s.pod.name", "pod", "kubernetes_pod_name", "pod_name")
			add(s, "namespace", "k8s.namespace.name", "namespace", "kubernetes_namespace")
			add(s, "node", "k8s.node.name", "node", "kubernetes_node")
			add(s, "cluster", "k8s.cluster.name", "cluster")
		}
	}

	setDefault := func(field *string, s *Series, name string) {
		if *field == "" {
			*field = strings.TrimPrefix(common[label{s.Entity, s.Instance, name}], absent)
		}
	}
	for i := range series {
		if s := &series[i]; s.resource.Target != "" {
			setDefault(&s.resource.Pod, s, "pod")
			setDefault(&s.resource.Namespace, s, "namespace")
			setDefault(&s.resource.Host, s, "node")
			setDefault(&s.cluster, s, "cluster")
		}
	}
}

// workloadResource returns the resource of a workload or one of its pods in the environment of scope.
func workloadResource(name, pod, namespace string, scope entity.Service) entity.Resource {
	service := entity.Service{Name: name, Namespace: namespace, Environment: scope.Environment}
	if namespace == "" {
		service.Namespace = scope.Namespace
	}
	return entity.Resource{
		Service:   service,
		Namespace: namespace, Workload: entity.Workload{Name: name}, Pod: pod, Instance: pod,
	}
}

// subject returns the resource that a metric describes: the one that its labels name, or its sender.
func (s *Series) subject() entity.Resource {
	m := s.Meaning
	if m == nil {
		m = &semantics.Meaning{}
	}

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

	if sender.Pod == "" && sender.Host != "" { // an agent reports on its own node
		host = sender.Host
	}

	scope := sender.Service
	if name == "" && (pod != "" || sender.IsUnnamed()) {
		if pod == "" {
			pod = sender.Pod
		}

		name = entity.WorkloadName(pod)
	}
	if name == "" && sender.IsUnnamed() && sender.Container != sender.ContainerID {
		name = sender.Container
	}

	switch {
	case name != "" && name != sender.Service.Name:
		namespace := cmp.Or(m.Subject[semantics.Namespace], sender.Namespace)
		r := workloadResource(name, pod, namespace, scope)
		r.Host = host
		if sender.IsUnnamed() && (pod == "" || pod == sender.Pod) {
			if sender.Host != "" {
				r.Host = sender.Host
			}

			r.ContainerID = sender.ContainerID
			if pod == "" {
				r.Instance = sender.Instance
			}
		}
		return r
	case name == "" && sender.IsUnnamed():
		sender.Host = host
	case name == "" && host != "" && m.Exporter == entity.ClusterExporter:
		if named := m.Subject[semantics.Host]; named != "" {
			host = named
		}
		return entity.Resource{Service: entity.Service{Name: entity.UnknownService}, Host: host}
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
		if r.IsUnnamed() && r.Host == "" {
			return false
		}
		return d.assign(s, r)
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

		s.Peer = d.add(peer, scene.KindOf(d.nodes[peer]))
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
	if m.Class == semantics.Ignored {
		return false
	}
	if d.index.Exporter(subject) != "" && s.describesSender() {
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
		if service := d.alias(queue).Service; service != (entity.Service{}) {
			r.Service = service
		}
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
	if m.Exporter != "" || s.Name == "up" || m.Guessed() {
		return false
	}
	return m.Reference == s.Resolve(semantics.Default()).Reference
}

// peerOf returns the entity that a client or proxy metric addresses, or "". The address in a client
// metric must belong to a known entity or a database, because it may be an alias of any service.
func (d *directory) peerOf(s *Series) string {
	m := s.Meaning
	scope := s.resource
	name := m.Subject[semantics.Peer]
	address := s.attr(semconv.ServerAddress.Keys()...)
	if name == "" && m.Guessed() && s.attr("client", "caller") != "" {
		name = s.attr("server")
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

	isOwnAddress := name == "" && !m.Client // server metrics have their own address
	if address == "" || isOwnAddress {
		return ""
	}

	called := s.callTarget()
	peer := d.callee(called)

	// The spans of a traced client may have another name for the same database.
	_, isTraced := d.nodes[s.Entity]
	if peer == "" && !isTraced && s.attr(semconv.DBSystem.Keys()...) != "" {
		return d.add(called.address, evidence.Database)
	}
	return peer
}

// callTarget returns the address in the labels of a metric, as spans name it.
func (s *Series) callTarget() target {
	address := s.attr(semconv.ServerAddress.Keys()...)
	if port := s.attr(semconv.ServerPort.Keys()...); port != "" && port != "0" {
		if strings.Contains(address, ":") { // IPv6
			address = "[" + address + "]"
		}

		address += ":" + port
	}
	return target{s.Entity, s.resource.PeerAt(s.attr(semconv.DBSystem.Keys()...), address).ID()}
}
