package entity

import (
	"cmp"
	"net/netip"
	"strings"
)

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
	joined := x.joined[r.Service].resource()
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
	filter := func(c candidate) bool { return !x.traced[r.Service] || r.IsUnnamed() || c.Service == r.Service }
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
			return found.node().resource()
		}
	}

	port := cmp.Or(at.port, 80)
	return x.find(byName, at.host, scope, func(c candidate) bool {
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
		return x.find(bySystem, monitored.Name, scope, func(c candidate) bool { return x.traced[c.Service] })
	}
	return x.find(bySystem, at.system+"@"+at.host, scope, func(c candidate) bool { return x.locate(c.Service).port == at.port })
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
	queue := x.find(bySystem, system, r, func(c candidate) bool { return x.traced[c.Service] })
	if queue.Service.Name != "" && x.brokers[system] == r.jobOrWorkload() {
		return queue
	}
	return Resource{Service: r.jobOrWorkload(), Dependency: Queue}
}

// node returns the fields of r that identify its entity.
func (r Resource) node() node { return node{Service: r.Service, Dependency: r.Dependency} }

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
