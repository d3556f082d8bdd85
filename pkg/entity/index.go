package entity

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// Index joins the resources that describe the same thing. It never chooses between two candidates.
// docs/how-to/traces.md#entities lists the rules. It is not safe for concurrent use.
type Index struct {
	byKey    map[key][]candidate
	resolved map[Resource]Resource
	traced   map[Service]bool
	// namespaces holds the known namespaces, and namespaceOf that of each service name.
	namespaces  map[string]bool
	namespaceOf Unique[string, string]
	// joined maps a service to the entity of all its resources.
	joined Unique[Service, node]
	// exporters and addresses hold the Exporter and Address of each scrape target.
	exporters, addresses Unique[target, string]
	targetLabels         Unique[targetLabel, string]
	brokers              Unique[string, Service] // by system
	hosts                Unique[key, string]     // by pod and by address
	// sameServer maps the further names of a database to the one that identifies it.
	sameServer map[Service]Service
}

// node identifies an entity. Its fields are as in Resource.
type node struct {
	Service    Service
	Dependency string
}

func (n node) resource() Resource { return Resource{Service: n.Service, Dependency: n.Dependency} }

// candidate is an entity that has some key. A large system has tens of thousands, and a Resource is four times as large.
type candidate struct {
	node
	Namespace, Instance string
}

// key is a value by which entities are found.
type key struct{ kind, value string }

// The kinds of keys.
const byName, byPod, byContainer, byProcess, byAddress, bySystem = "name", "pod", "container", "process", "address", "system"

type target struct {
	job      Service
	instance string
}

// targetLabel identifies one part of the location of a scrape target.
type targetLabel struct {
	target
	name string
}

// Unique is a map in which a key that was given different values has the zero value.
type Unique[K, V comparable] map[K]V

// Add sets the value of a key. It ignores the zero value.
func (u Unique[K, V]) Add(k K, v V) {
	var zero V
	if old, ok := u[k]; v != zero && !ok {
		u[k] = v
	} else if v != zero && v != old {
		u[k] = zero
	}
}

// NewIndex returns an index of the resources of spans and the nodes of the service graph, which name
// the entities, and of the resources of metrics and logs. The result may depend on their order.
func NewIndex(traced, others []Resource) *Index {
	x := &Index{
		byKey: map[key][]candidate{}, resolved: make(map[Resource]Resource, len(traced)+len(others)), traced: map[Service]bool{}, namespaces: map[string]bool{},
		namespaceOf: Unique[string, string]{}, joined: Unique[Service, node]{}, exporters: Unique[target, string]{},
		addresses: Unique[target, string]{}, brokers: Unique[string, Service]{}, hosts: Unique[key, string]{},
		sameServer: map[Service]Service{}, targetLabels: Unique[targetLabel, string]{},
	}

	all := slices.Concat(traced, others)
	for _, r := range all {
		x.observeTarget(r)
	}

	for _, r := range all {
		x.observe(x.Locate(r))
	}

	x.joinDatabases(traced)

	for _, r := range traced {
		if r.Dependency != External && !x.isSidecar(r) && x.sameServer[r.Service] == (Service{}) {
			x.traced[r.Service] = true
			x.add(r)
		}
	}
	// A resource can join only those before it.
	for _, selected := range []func(Resource) bool{
		x.isSidecar,
		func(r Resource) bool { return !x.isInferred(r) && r.Dependency == "" },
		func(r Resource) bool { return r.Target != "" || r.Dependency == Database || r.Dependency == Queue },
		func(r Resource) bool { return r.Dependency == "" },
	} {
		for _, r := range all {
			if _, done := x.resolved[r]; !done && selected(r) {
				x.insert(r)
			}
		}
	}
	return x
}

// observeTarget records the location of a scrape target.
func (x *Index) observeTarget(r Resource) {
	if r.Target == "" {
		return
	}

	at := target{r.Service, r.Instance}

	x.targetLabels.Add(targetLabel{at, "cluster"}, r.Cluster)
	x.targetLabels.Add(targetLabel{at, "namespace"}, r.Namespace)
	x.targetLabels.Add(targetLabel{at, "node"}, r.Host)
	x.targetLabels.Add(targetLabel{at, "pod"}, r.TargetPod)
	x.targetLabels.Add(targetLabel{at, "workload"}, WorkloadName(r.TargetPod))
}

// Locate returns a scrape target with the cluster, the namespace, the node and the pod that its target labels name. It
// changes no other resource.
func (x *Index) Locate(r Resource) Resource {
	if r.Target == "" {
		return r
	}

	label := func(name string) string { return x.targetLabels[targetLabel{target{r.Service, r.Instance}, name}] }

	r.Cluster = cmp.Or(r.Cluster, label("cluster"))
	r.Namespace = cmp.Or(r.Namespace, label("namespace"))
	r.Host = cmp.Or(r.Host, label("node"))
	r.Pod = cmp.Or(r.Pod, r.TargetPod, label("pod"))

	// Several pods of one workload may have had the same address.
	if r.Pod == "" {
		r.Workload.Name = cmp.Or(r.Workload.Name, label("workload"))
	}

	return r
}

// observe records the facts that do not depend on other resources.
func (x *Index) observe(r Resource) {
	if namespace := r.effectiveNamespace(); namespace != "" {
		x.namespaces[namespace] = true
		if r.Dependency == "" {
			x.namespaceOf.Add(r.Service.Name, namespace)
		}
	}

	if r.Pod != "" {
		x.hosts.Add(key{byPod, r.Namespace + "/" + r.Pod}, r.Host)
	}

	if r.Target != "" {
		x.exporters.Add(target{r.Service, r.Instance}, r.Exporter)
		x.addresses.Add(target{r.Service, r.Instance}, r.Address)
	}

	if isBroker(r.Exporter) && r.Target != "" {
		x.brokers.Add(r.Exporter, r.jobOrWorkload())
	}
}

// joinDatabases finds the databases that clients name differently, such as after their driver. Only one server can
// listen at an address. A name with the default port of its system takes precedence, because that system is known.
func (x *Index) joinDatabases(traced []Resource) {
	type address struct {
		host, namespace, environment string
		port                         uint16
	}

	names := map[address][]Service{}
	for _, r := range traced {
		if r.Dependency != Database {
			continue
		}

		at := x.locate(r.Service)
		port := cmp.Or(at.port, spanclass.DefaultPort(at.system))
		if port != 0 {
			_, written, _ := strings.Cut(r.Service.Name, "@")
			host, _ := splitAddress(written)
			if host == "localhost" || host == "::1" {
				host = "127.0.0.1"
			}

			a := address{host: host, namespace: r.Service.Namespace, environment: r.Service.Environment, port: port}
			names[a] = append(names[a], r.Service)
		}
	}

	byPrecedence := func(a, b Service) int {
		return cmp.Or(cmp.Compare(x.locate(a).port, x.locate(b).port), cmp.Compare(a.Name, b.Name))
	}

	for _, all := range names {
		identity := slices.MinFunc(all, byPrecedence)
		for _, name := range all {
			if name != identity {
				x.sameServer[name] = identity
			}
		}
	}
}

// effectiveNamespace returns the Kubernetes namespace of r, or else that of its service.
func (r *Resource) effectiveNamespace() string {
	return cmp.Or(r.Namespace, r.Service.Namespace)
}

// workloadName returns the name of the workload of r, or else derives it from that of its pod.
func (r *Resource) workloadName() string {
	if r.Workload.Name != "" || r.Pod == "" {
		return r.Workload.Name
	}
	return WorkloadName(r.Pod)
}

func (x *Index) insert(r Resource) {
	found := x.Resolve(r)
	r = x.Locate(r)

	if r.Target != "" && x.Exporter(r) == HostExporter {
		x.hosts.Add(key{byAddress, r.Target}, found.Host)
	}
	if r != r.node().resource() {
		x.joined.Add(r.Service, found.node())
	}
	// A monitored system does not run in the pod of a Collector, a separate exporter or another entity.
	isOtherPod := r.Dependency != "" || strings.Contains(r.Pod, "exporter") || x.find(byPod, r.Pod, r, nil).Service.Name != ""
	if found.Dependency != "" && isOtherPod {
		found = found.node().resource()
	}
	x.add(found)
}

// add makes r a candidate for joins.
func (x *Index) add(r Resource) {
	if r.IsUnnamed() || r.Dependency == External {
		return
	}

	at := x.locate(r.Service)
	entry := candidate{node: r.node(), Namespace: cmp.Or(r.Namespace, at.namespace)}
	put := func(kind, value string) {
		if k := (key{kind, value}); value != "" && !slices.Contains(x.byKey[k], entry) {
			x.byKey[k] = append(x.byKey[k], entry)
		}
	}

	if r.Dependency != Queue || at.system == "" { // the name of a topic is not a host
		put(byName, at.host)
	}

	put(byName, r.workloadName())
	if at.system != "" {
		put(bySystem, at.system)
		put(bySystem, at.system+"@"+at.host)
	}

	entry.Instance = r.Instance
	put(byPod, r.Pod)
	put(byContainer, r.ContainerID)
	put(byAddress, r.IP)
	put(byProcess, r.Process)
	if r.Host != "" {
		put(byProcess, r.Host+"/"+r.Service.Name)
	}
}

// find returns the only entity that has a key, is in the scope of r and passes the filter, if any. It
// prefers an equal scope to an unknown one. The result has an Instance if there is only one.
func (x *Index) find(kind, value string, r Resource, filter func(candidate) bool) Resource {
	namespace := r.effectiveNamespace()
	home, seen := x.namespaceOf[value]
	inSeveralNamespaces := seen && home == ""

	entities, instances := Unique[bool, node]{}, Unique[node, string]{}
	for _, c := range x.byKey[key{kind, value}] {
		sameServiceNamespace := namespace != "" && namespace == c.Service.Namespace
		sameNamespace := namespace == c.Namespace || sameServiceNamespace
		matchesAnyNamespace := c.Namespace == "" && !inSeveralNamespaces
		unknownNamespace := namespace == "" || matchesAnyNamespace
		if !sameNamespace && !unknownNamespace {
			continue
		}

		sameEnvironment := r.Service.Environment == c.Service.Environment
		unknownEnvironment := r.Service.Environment == "" || c.Service.Environment == ""
		if !sameEnvironment && !unknownEnvironment {
			continue
		}

		if filter != nil && !filter(c) {
			continue
		}

		entities.Add(false, c.node)
		entities.Add(sameNamespace && sameEnvironment, c.node)
		instances.Add(c.node, c.Instance)
	}

	only := cmp.Or(entities[true], entities[false])

	found := only.resource()
	found.Instance = instances[only]

	return found
}

// Exporter returns the Exporter of a scrape target, or "" if it is an application.
func (x *Index) Exporter(r Resource) string {
	if exporter := x.exporters[target{r.Service, r.Instance}]; exporter != application && !x.traced[r.Service] {
		return exporter
	}
	return ""
}

// Find returns the entity that differs from s only in unknown qualifiers. Its Service is empty if
// there is none or several.
func (x *Index) Find(s Service) Resource {
	at := x.locate(s)
	k := key{byName, at.host}
	if at.system != "" {
		k = key{bySystem, at.system + "@" + at.host}
	}
	return x.find(k.kind, k.value, Resource{Service: s}, func(c candidate) bool { return c.Service.Name == s.Name })
}
