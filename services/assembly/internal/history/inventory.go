package history

import (
	"cmp"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

const (
	partOf     = assemblyv1.RelationKind_RELATION_KIND_PART_OF
	runsOn     = assemblyv1.RelationKind_RELATION_KIND_RUNS_ON
	hasVersion = assemblyv1.RelationKind_RELATION_KIND_HAS_VERSION
	calls      = assemblyv1.RelationKind_RELATION_KIND_CALLS
)

// record is an entity.
type record struct {
	id, name          string
	kind              assemblyv1.EntityKind
	first, last       int64
	services, signals map[string]bool
	relations         map[relation]bool
}

type relation struct {
	kind assemblyv1.RelationKind
	to   *record
}

// relate adds a relation unless either entity is nil.
func (r *record) relate(kind assemblyv1.RelationKind, to *record) {
	if r != nil && to != nil {
		r.relations[relation{kind, to}] = true
	}
}

// addService assigns a service to r and to the infrastructure that runs r.
func (r *record) addService(id string) {
	r.services[id] = true
	for rel := range r.relations {
		if rel.kind != calls && !rel.to.services[id] {
			rel.to.addService(id)
		}
	}
}

// inventory derives entities from resource and edge series.
type inventory struct {
	records map[string]*record
	// containers maps a container ID to a resource that also has its name. SDKs know only the ID.
	containers map[string]entity.Resource
	// owners maps the entities that are or belong to a service to its ID.
	owners map[*record]string
	index  *entity.Index
}

func newInventory(all []*series) *inventory {
	inv := &inventory{make(map[string]*record), make(map[string]entity.Resource), make(map[*record]string), newIndex(all)}

	var resources []*series
	for _, s := range all {
		if s.GetName() == entity.ItemsSeries {
			resources = append(resources, s)
		}
	}

	for _, s := range resources {
		if r, _ := entity.FromLabels(s.GetLabels()); r.ContainerID != "" && r.ContainerID != r.Container {
			inv.containers[r.ContainerID] = r
		}
	}

	for _, s := range resources {
		inv.addResource(s)
	}

	for _, s := range all {
		if s.GetName() != entity.ItemsSeries {
			inv.addEdge(s)
		}
	}

	for r, service := range inv.owners {
		r.addService(service)
	}
	return inv
}

// observation is a series that mentions entities.
type observation struct {
	*inventory
	series *series
	signal entity.Signal
}

func (inv *inventory) addResource(s *series) {
	r, signal := entity.FromLabels(s.GetLabels())
	if signal == entity.Kubernetes && !r.IsUnnamed() { // the watcher is no part of the observed system
		return
	}

	o := observation{inv, s, signal}
	found := inv.index.Resolve(r)

	hostName := cmp.Or(found.Host, r.Host)
	host := o.record(assemblyv1.EntityKind_ENTITY_KIND_HOST, hostName)
	workload := o.record(assemblyv1.EntityKind_ENTITY_KIND_WORKLOAD, r.Cluster, r.Namespace, r.Workload.Kind, r.Workload.Name)
	pod := o.record(assemblyv1.EntityKind_ENTITY_KIND_POD, r.Cluster, r.Namespace, r.Pod)
	container := o.container(r)

	pod.relate(partOf, workload)
	container.relate(partOf, pod)
	if pod != nil {
		pod.relate(runsOn, host)
	} else {
		container.relate(runsOn, host)
	}

	// The service runs on the most specific of these that is known.
	location := cmp.Or(container, pod, host)
	hasUnlocatedLogs := location == nil && signal == entity.Logs
	id := found.Service.ID()
	switch {
	case found.Dependency != "":
		o.node(id, found.Dependency) // the host may be that of the Collector
	case !found.IsUnnamed() || signal == entity.Traces || hasUnlocatedLogs:
		service := o.node(id, "")
		instance := o.part(service, assemblyv1.EntityKind_ENTITY_KIND_INSTANCE, found.Instance)
		instance.relate(hasVersion, o.part(service, assemblyv1.EntityKind_ENTITY_KIND_VERSION, r.Version))
		if instance != nil {
			instance.relate(runsOn, location)
		} else {
			service.relate(runsOn, location)
		}
		service.relate(runsOn, workload)
	}
}

func (inv *inventory) addEdge(s *series) {
	o := observation{inv, s, entity.Traces}
	node := func(r entity.Resource) *record {
		// A call to a service does not show that it is running, so keep its own times.
		if service := inv.records[entityID(assemblyv1.EntityKind_ENTITY_KIND_SERVICE, r.Service.ID())]; service != nil {
			return service
		}
		return o.node(r.Service.ID(), r.Dependency)
	}
	if client, server, ok := ends(inv.index, s); ok {
		node(client).relate(calls, node(server))
	}
}

// record updates and returns the entity identified by path, whose last element is its name. It
// returns nil if the name is empty.
func (o observation) record(kind assemblyv1.EntityKind, path ...string) *record {
	name := path[len(path)-1]
	if name == "" {
		return nil
	}

	id := entityID(kind, path...)
	r := o.records[id]
	if r == nil {
		r = &record{
			id: id, name: name, kind: kind, first: o.series.GetFirstTime(),
			services: make(map[string]bool), signals: make(map[string]bool), relations: make(map[relation]bool),
		}
		o.records[id] = r
	}

	r.first, r.last = min(r.first, o.series.GetFirstTime()), max(r.last, lastTime(o.series))
	r.signals[string(o.signal)] = true
	return r
}

// node records a node of the service graph.
func (o observation) node(id, kindLabel string) *record {
	kind := assemblyv1.EntityKind_ENTITY_KIND_EXTERNAL
	switch kindLabel {
	case "":
		kind = assemblyv1.EntityKind_ENTITY_KIND_SERVICE
	case entity.Database:
		kind = assemblyv1.EntityKind_ENTITY_KIND_DATABASE
	case entity.Queue:
		kind = assemblyv1.EntityKind_ENTITY_KIND_QUEUE
	}

	r := o.record(kind, id)
	if r != nil {
		r.name, o.owners[r] = entity.ServiceName(id), id
	}
	return r
}

// part records an instance or version of a service.
func (o observation) part(service *record, kind assemblyv1.EntityKind, name string) *record {
	r := o.record(kind, o.owners[service], name)
	if r != nil {
		o.owners[r] = o.owners[service]
		r.relate(partOf, service)
	}
	return r
}

// container records a container, whose name is unique within its pod or host.
func (o observation) container(r entity.Resource) *record {
	if named, ok := o.containers[r.ContainerID]; ok {
		r = named
	}
	if r.Pod != "" {
		return o.record(assemblyv1.EntityKind_ENTITY_KIND_CONTAINER, r.Cluster, r.Namespace, r.Pod, r.Container)
	}
	if r.Container == r.ContainerID {
		return o.record(assemblyv1.EntityKind_ENTITY_KIND_CONTAINER, r.Container)
	}
	if r.Host != "" {
		return o.record(assemblyv1.EntityKind_ENTITY_KIND_CONTAINER, r.Host, r.Container)
	}
	return o.record(assemblyv1.EntityKind_ENTITY_KIND_CONTAINER, r.ContainerID, r.Container)
}

func entityID(kind assemblyv1.EntityKind, path ...string) string {
	return entity.FormatID(strings.ToLower(strings.TrimPrefix(kind.String(), "ENTITY_KIND_")), path...)
}
