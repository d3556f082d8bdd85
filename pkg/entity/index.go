package entity

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// Index joins the resources that describe the same thing. It never chooses between two candidates.
// docs/how-to/traces.md#entities lists the rules. It is not safe for concurrent use.
type Index struct {
	byKey    map[key][]Resource
	resolved map[Resource]Resource
	traced   map[Service]bool
	// namespaces holds the known namespaces, and namespaceOf that of each service name.
	namespaces  map[string]bool
	namespaceOf Unique[string, string]
	// joined maps a service to the entity of all its resources.
	joined Unique[Service, Resource]
	// exporters and addresses hold the Exporter and Address of each scrape target.
	exporters, addresses Unique[target, string]
	targetLabels         Unique[targetLabel, string]
	brokers              Unique[string, Service] // by system
	hosts                Unique[key, string]     // by pod and by address
	// sameServer maps the further names of a database to the one that identifies it.
	sameServer map[Service]Service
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
		byKey: map[key][]Resource{}, resolved: map[Resource]Resource{}, traced: map[Service]bool{}, namespaces: map[string]bool{},
		namespaceOf: Unique[string, string]{}, joined: Unique[Service, Resource]{}, exporters: Unique[target, string]{},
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
	return cmp.Or(r.Workload.Name, WorkloadName(r.Pod))
}

func (x *Index) insert(r Resource) {
	found := x.Resolve(r)
	r = x.Locate(r)

	if r.Target != "" && x.Exporter(r) == HostExporter {
		x.hosts.Add(key{byAddress, r.Target}, found.Host)
	}
	if r != r.node() {
		x.joined.Add(r.Service, found.node())
	}
	// A monitored system does not run in the pod of a Collector, a separate exporter or another entity.
	isOtherPod := r.Dependency != "" || strings.Contains(r.Pod, "exporter") || x.find(byPod, r.Pod, r, nil).Service.Name != ""
	if found.Dependency != "" && isOtherPod {
		found = found.node()
	}
	x.add(found)
}

// add makes r a candidate for joins.
func (x *Index) add(r Resource) {
	if r.IsUnnamed() || r.Dependency == External {
		return
	}

	at := x.locate(r.Service)
	entry := r.node()
	entry.Namespace = cmp.Or(r.Namespace, at.namespace)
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
func (x *Index) find(kind, value string, r Resource, filter func(Resource) bool) Resource {
	namespace := r.effectiveNamespace()
	home, seen := x.namespaceOf[value]
	inSeveralNamespaces := seen && home == ""

	entities, instances := Unique[bool, Resource]{}, Unique[Resource, string]{}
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

		entities.Add(false, c.node())
		entities.Add(sameNamespace && sameEnvironment, c.node())
		instances.Add(c.node(), c.Instance)
	}

	found := entities[true]
	if found == (Resource{}) {
		found = entities[false]
	}

	found.Instance = instances[found]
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
	return x.find(k.kind, k.value, Resource{Service: s}, func(c Resource) bool { return c.Service.Name == s.Name })
}

// Resolve returns r with the Service, Dependency, Instance and Host of the thing that it describes.
// The result is unnamed if that is a host or something that is no entity.
func (x *Index) Resolve(r Resource) Resource {
	found, ok := x.resolved[r]
	if !ok {
		found = x.resolve(x.Locate(r))
		x.resolved[r] = found
	}
	if found.Host == "" && found.Pod != "" {
		found.Host = x.hosts[key{byPod, r.Namespace + "/" + r.Pod}]
	} else if found.Host == "" {
		found.Host = x.hosts[key{byAddress, found.Target}]
	}
	return found
}

// ResolveID is like Resolve for telemetry that has only the ID of a service or dependency.
func (x *Index) ResolveID(id, dependency string) Resource {
	r := Resource{Service: ParseService(id), Dependency: dependency}
	joined := x.joined[r.Service]
	isNamedService := dependency == "" && !r.IsUnnamed()
	joinsNamedService := joined.Service.Name != "" && !joined.IsUnnamed()
	if isNamedService && joinsNamedService {
		return joined
	}

	return x.Resolve(r)
}

func (x *Index) resolve(r Resource) Resource {
	exporter := x.Exporter(r)
	address := cmp.Or(r.Address, x.addresses[target{r.Service, r.Instance}])
	unnamed := Service{Name: UnknownService}
	switch {
	case r.Dependency == External:
		return r.as(x.endpoint(r.Service))
	case r.Dependency != "":
		return r.as(x.store(r.Service))
	case exporter == HostExporter:
		podHost := x.hosts[key{byPod, r.Namespace + "/" + r.Pod}]
		host := cmp.Or(r.Host, address, podHost, r.Target)
		return Resource{Service: unnamed, Host: host}
	case exporter == ClusterExporter, exporter == EndpointExporter:
		return Resource{Service: unnamed}
	case isBroker(exporter):
		return r.as(x.broker(exporter, r))
	case exporter != "":
		return r.as(x.exported(exporter, address, r))
	case !x.isInferred(r):
		return r
	}

	found := x.owner(r)
	if found.Service.Name == "" && r.IsUnnamed() && r.Executable != "" {
		return Resource{Service: unnamed} // one of the many processes of a host
	}

	return r.as(found)
}

// isInferred reports whether the service of r may be another name of a service.
func (x *Index) isInferred(r Resource) bool {
	namedByWorkload := r.Service.Name == r.Workload.Name && (r.Pod == "" || r.Pod == r.Instance)
	namedByJob := r.Target != ""
	if namedByWorkload || namedByJob {
		return true
	}
	return r.IsUnnamed() || x.isSidecar(r)
}

// isSidecar recognizes the names that service meshes give their proxies. Istio uses "cart.shop".
func (x *Index) isSidecar(r Resource) bool {
	name := r.Service.Name
	_, namespace, _ := strings.Cut(name, ".")
	isProxyName := name == "istio-proxy" || name == "linkerd-proxy" || x.namespaces[namespace]
	return r.Dependency == "" && isProxyName
}

// owner returns the entity that runs in the process, container or pod of r, or has its name.
func (x *Index) owner(r Resource) Resource {
	scope, at := r, x.locate(r.jobOrWorkload())
	scope.Namespace = cmp.Or(r.Namespace, at.namespace)
	// A traced service stays itself, and only the instance is looked up.
	filter := func(c Resource) bool { return !x.traced[r.Service] || r.IsUnnamed() || c.Service == r.Service }
	keys := []key{{byContainer, r.ContainerID}, {byPod, r.Pod}, {byProcess, r.Process}, {byAddress, r.Target}, {byName, at.host}}
	if r.Executable != "" {
		keys = append(keys, key{byProcess, r.Host + "/" + r.Executable})
	}

	for _, k := range keys {
		if found := x.find(k.kind, k.value, scope, filter); found.Service.Name != "" {
			return found
		}
	}

	if r.Target == "" || x.traced[r.Service] {
		return Resource{}
	}

	if found := x.endpoint(r.PeerAt("", r.Instance)); found != (Resource{}) {
		return found
	}
	return Resource{Service: r.jobOrWorkload(), Instance: r.Pod}
}

// endpoint returns the service or store at an address, if there is one.
func (x *Index) endpoint(address Service) Resource {
	at := x.locate(address)
	scope := Resource{Service: address, Namespace: at.namespace}
	if _, err := netip.ParseAddr(at.host); err == nil {
		if found := x.find(byAddress, at.host, scope, nil); found.Service.Name != "" {
			return found.node()
		}
	}

	port := cmp.Or(at.port, 80)
	return x.find(byName, at.host, scope, func(c Resource) bool {
		return c.Dependency != Database || x.locate(c.Service).listensOn(port)
	})
}

// store returns the database or queue that differs from a monitored one only in unknown parts.
func (x *Index) store(monitored Service) Resource {
	if identity, ok := x.sameServer[monitored]; ok {
		return Resource{Service: identity, Dependency: Database}
	}
	if x.traced[monitored] {
		return Resource{}
	}

	at := x.locate(monitored)
	scope := Resource{Service: monitored, Namespace: at.namespace}
	if at.system == "" { // the receiver reported no address
		return x.find(bySystem, monitored.Name, scope, func(c Resource) bool { return x.traced[c.Service] })
	}
	return x.find(bySystem, at.system+"@"+at.host, scope, func(c Resource) bool { return x.locate(c.Service).port == at.port })
}

// exported returns the database of an exporter. Without an address, that is the one on its host or in
// its workload, whatever the port.
func (x *Index) exported(system, address string, r Resource) Resource {
	if host, _ := splitAddress(address); host != "" && !isLocalHost(host) {
		monitored := r.PeerAt(system, address)
		if found := x.store(monitored); found != (Resource{}) {
			return found
		}
		return Resource{Service: monitored, Dependency: Database}
	}

	workload := r.workloadName()
	name := cmp.Or(workload, r.Target)
	for _, host := range []string{r.Target, workload, strings.TrimSuffix(name, "-exporter")} {
		peer := r.PeerAt(system, host)
		at := x.locate(peer)
		found := x.find(bySystem, system+"@"+at.host, Resource{Service: peer, Namespace: at.namespace}, nil)
		if found.Service.Name != "" {
			return found
		}
	}

	return Resource{Service: r.PeerAt(system, name), Dependency: Database}
}

// broker returns the only queue of the only broker of a system, or else the broker. Spans do not
// identify the broker of a queue.
func (x *Index) broker(system string, r Resource) Resource {
	queue := x.find(bySystem, system, r, func(c Resource) bool { return x.traced[c.Service] })
	if queue.Service.Name != "" && x.brokers[system] == r.jobOrWorkload() {
		return queue
	}
	return Resource{Service: r.jobOrWorkload(), Dependency: Queue}
}

// node returns the fields of r that identify its entity.
func (r Resource) node() Resource { return Resource{Service: r.Service, Dependency: r.Dependency} }

// as returns r as a part of another entity, or r if that is empty.
func (r Resource) as(other Resource) Resource {
	if other.Service.Name != "" {
		r.Service = other.Service
		r.Dependency = other.Dependency
		r.Instance = cmp.Or(other.Instance, r.Instance)
	}
	return r
}

// jobOrWorkload returns the service of r, or its workload if the job may scrape any pod.
func (r Resource) jobOrWorkload() Service {
	s := r.Service
	if name := cmp.Or(r.Pod, r.Workload.Name); r.Target != "" && name != "" {
		s.Namespace = cmp.Or(s.Namespace, r.Namespace)
		if !strings.Contains(name, s.Name) {
			s.Name = r.workloadName()
		}
	}

	return s
}
