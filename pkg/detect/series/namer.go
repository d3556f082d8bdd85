package series

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/otlp/semconv"
)

// hostPrefix begins the name that the identity table gives to a host.
const hostPrefix = "host "

// Subject names the entities of a series by their IDs in the identity table.
type Subject struct {
	// Entity is empty if the series describes no entity, as the memory usage of an exporter does not.
	Entity string
	// Instance is a pod, a Job, a process or a scrape target. It is empty for a host.
	Instance string
	// Peer is the entity that a client or a proxy calls, or is empty.
	Peer string
}

// Namer finds entities in one identity table. An entity that the table lacks gets the ID that its own telemetry would have.
type Namer struct {
	table    *identity.Table
	subjects map[uint64]*Subject

	// These are keyed by the ID of an entity. hosts has the IDs of the hosts of its replicas.
	isTraced, isCovered map[string]bool
	clusters            entity.Unique[string, string]
	hosts               map[string][]string
}

// NewNamer returns a Namer for a table and the senders from which it was built.
func NewNamer(table *identity.Table, senders map[identity.Sender]int64) *Namer {
	n := &Namer{
		table: table, subjects: map[uint64]*Subject{},
		isTraced: map[string]bool{}, isCovered: map[string]bool{}, clusters: entity.Unique[string, string]{}, hosts: map[string][]string{},
	}

	for s := range senders {
		id := n.Sender(&s.Resource)
		n.clusters.Add(id, s.Cluster)
		n.addHost(id, s.Host)
	}

	for _, e := range table.Entities() {
		if !e.IsTraced {
			continue
		}

		n.isTraced[e.ID()] = true
		n.isCovered[e.ID()] = true

		for used := range e.Dependencies {
			n.isCovered[used.ID()] = true
		}
	}

	return n
}

func (n *Namer) addHost(id, name string) {
	if name == "" {
		return
	}

	host := n.Host(name)
	if i, isListed := slices.BinarySearch(n.hosts[id], host); !isListed && host != id {
		n.hosts[id] = slices.Insert(n.hosts[id], i, host)
	}
}

// IsTraced reports whether an entity sends spans.
func (n *Namer) IsTraced(id string) bool { return n.isTraced[id] }

// IsCovered reports whether spans show the requests to an entity: its own spans, or the spans of a caller.
func (n *Namer) IsCovered(id string) bool { return n.isCovered[id] }

// Hosts returns the IDs of the hosts on which an entity has run, sorted.
func (n *Namer) Hosts(id string) []string { return n.hosts[id] }

// IsHost reports whether an ID names a host.
func IsHost(id string) bool { return strings.HasPrefix(id, hostPrefix) }

// Host returns the entity of a host or a Kubernetes node.
func (n *Namer) Host(name string) string {
	return n.table.Sender(entity.Service{Name: hostPrefix + name}.ID(), "").ID()
}

// Service returns the entity of a replica of the service with an ID.
func (n *Namer) Service(id, replica string) string { return n.table.Sender(id, replica).ID() }

// Sender returns the entity of a resource, or "" if it has none.
func (n *Namer) Sender(r *entity.Resource) string {
	switch {
	case !r.IsUnnamed():
	case r.Pod != "":
		return n.Workload(entity.WorkloadName(r.Pod), r.Namespace, r.Service)
	case r.Instance == "" && r.Host != "":
		return n.Host(r.Host)
	}

	e := n.table.Sender(r.Service.ID(), r.Replica())
	if e.Name == entity.UnknownService {
		return ""
	}

	return e.ID()
}

// Workload returns the entity of a service or a Kubernetes workload. scope supplies the qualifiers of a new one.
func (n *Namer) Workload(name, namespace string, scope entity.Service) string {
	if found := n.find(name, namespace, scope.Environment); found != "" {
		return found
	}

	return entity.Service{Name: name, Namespace: cmp.Or(namespace, scope.Namespace), Environment: scope.Environment}.ID()
}

// find returns the only entity with a name in a scope, or "".
func (n *Namer) find(name, namespace, environment string) string {
	found := slices.DeleteFunc(n.table.FindWorkload(name, namespace), func(e *identity.Entity) bool {
		return e.Name == entity.UnknownService || IsHost(e.Name) || e.Environment != environment && e.Environment != "" && environment != ""
	})

	// Pods that have only logs or metrics may be listed beside the service that runs in them.
	if len(found) > 1 {
		found = slices.DeleteFunc(found, func(e *identity.Entity) bool { return !e.IsTraced && !e.IsUsed })
	}
	if len(found) != 1 {
		return ""
	}

	return found[0].ID()
}

// Target returns the entity of a target of the Kubernetes watcher. It returns "" if that entity is in another cluster.
func (n *Namer) Target(t kube.Target, cluster string) string {
	id := n.target(t)
	if own := n.clusters[id]; own != "" && cluster != "" && own != cluster {
		return ""
	}

	return id
}

func (n *Namer) target(t kube.Target) string {
	if t.Kind == "Node" {
		return n.Host(t.Name)
	}

	// Callers know a workload by the names and the addresses of its Services.
	names := append([]string{t.Name}, t.Services...)

	for _, address := range t.Addresses {
		if u := (url.URL{Host: address}); u.Port() != "" {
			names = append(names, u.Hostname())
		}
	}

	for _, name := range names {
		if found := n.find(name, t.Namespace, ""); found != "" {
			return found
		}
	}

	return entity.Service{Name: t.Name, Namespace: t.Namespace}.ID()
}

// Name sets the subjects of some points, and removes the points that describe no entity.
func (n *Namer) Name(points []Point) []Point {
	for i := range points {
		p := &points[i]

		if p.Subject = n.subjects[p.ID]; p.Subject == nil {
			p.Subject = n.subjectOf(p.Series)
			n.subjects[p.ID] = p.Subject
		}
	}

	return slices.DeleteFunc(points, func(p Point) bool { return p.Entity == "" })
}

func (n *Namer) subjectOf(s *Series) *Subject {
	subject := &Subject{}

	subject.Entity, subject.Instance = n.entityOf(s)
	if IsHost(subject.Entity) {
		subject.Instance = ""
	}

	if peer := n.peerOf(s); peer != subject.Entity {
		subject.Peer = peer
	}

	return subject
}

// entityOf returns the entity that the labels of a series name, or else its sender.
func (n *Namer) entityOf(s *Series) (id, instance string) {
	m, r := s.Meaning, &s.Resource
	pod := m.Subject[semantics.Pod]
	name := cmp.Or(m.Subject[semantics.Service], entity.WorkloadName(pod))
	instance = cmp.Or(pod, r.Pod, r.Instance)

	// A service graph counts the calls between others.
	if caller := s.Attribute("client", "caller"); m.Guessed() && caller != "" && s.Attribute("server", "callee") != "" {
		return n.Workload(caller, "", r.Service), ""
	}

	isOfOwnSubject := m.Guessed() || m.Exporter != "" && m.Exporter != entity.ClusterExporter

	switch {
	case m.Exporter == entity.EndpointExporter:
		return n.endpoint(r, "", cmp.Or(m.Subject[semantics.Address], r.Instance, r.Service.Name)), ""
	case isOfOwnSubject && !r.IsUnnamed():
		return n.Sender(r), instance
	case name != "" && name != r.Service.Name:
		id = n.Workload(name, cmp.Or(m.Subject[semantics.Namespace], r.Namespace), r.Service)
		if r.IsUnnamed() {
			return id, instance
		}

		return id, pod
	case m.Subject[semantics.Host] != "" && name == "" && (m.Exporter == entity.ClusterExporter || r.IsUnnamed()):
		return n.Host(m.Subject[semantics.Host]), ""
	case r.IsUnnamed() && r.Pod == "" && r.Container != r.ContainerID:
		return n.Workload(r.Container, "", r.Service), instance
	case n.describesExporter(s):
		return "", ""
	}

	return n.Sender(r), instance
}

// describesExporter reports whether a metric of an exporter is about its own process. The metrics that users have added,
// for example with custom queries, are about the monitored system.
func (n *Namer) describesExporter(s *Series) bool {
	if s.Resource.Target == "" || s.Meaning.Exporter != "" || s.Name == "up" || !s.IsBuiltIn {
		return false
	}

	e := n.table.Sender(s.Resource.Service.ID(), s.Resource.Replica())

	return e.Kind == entity.Database || e.Kind == entity.Queue || IsHost(e.Name)
}

// endpoint returns the entity at an address. system is the product of a database, or is empty.
func (n *Namer) endpoint(scope *entity.Resource, system, address string) string {
	at := scope.PeerAt(system, address)

	for _, name := range []string{at.Name, at.Host()} {
		if found := n.find(name, at.Namespace, at.Environment); found != "" {
			return found
		}
	}

	return at.ID()
}

// peerOf returns the entity that a client or a proxy calls, or "".
func (n *Namer) peerOf(s *Series) string {
	m, scope := s.Meaning, s.Resource
	scope.Namespace = cmp.Or(m.Subject[semantics.PeerNamespace], scope.Namespace, scope.Service.Namespace)

	name := m.Subject[semantics.Peer]
	if name == "" && m.Guessed() && s.Attribute("client", "caller") != "" {
		name = s.Attribute("server")
	}

	address := s.Attribute(semconv.ServerAddress.Keys()...)

	if name != "" && name != address {
		return n.namedPeer(&scope, name)
	}

	// The metrics of a server have its own address.
	if address == "" || name == "" && !m.Client {
		return ""
	}

	if port := s.Attribute(semconv.ServerPort.Keys()...); port != "" && port != "0" {
		if strings.Contains(address, ":") { // IPv6
			address = "[" + address + "]"
		}

		address += ":" + port
	}

	return n.endpoint(&scope, s.Attribute(semconv.DBSystem.Keys()...), address)
}

func (n *Namer) namedPeer(scope *entity.Resource, name string) string {
	if found := n.find(name, scope.Namespace, scope.Service.Environment); found != "" {
		return found
	}

	// Traefik names a Kubernetes Service NAMESPACE-NAME.
	for i, c := range name {
		if c != '-' {
			continue
		}

		if found := n.find(name[i+1:], name[:i], scope.Service.Environment); entity.ParseService(found).Namespace == name[:i] && found != "" {
			return found
		}
	}

	if strings.ContainsAny(name, ".:") {
		return n.endpoint(scope, "", name)
	}

	return n.Workload(name, scope.Namespace, scope.Service)
}
