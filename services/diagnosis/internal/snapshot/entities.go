package snapshot

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rules"
)

// directory holds the entities of a snapshot.
type directory struct {
	index   *entity.Index
	aliases map[string]string
	// kinds has the entities of the snapshot, and nodes the Dependency of those in spans, by ID.
	kinds map[string]evidence.EntityKind
	nodes map[string]string
	// responders has the service that answered the calls to an address.
	responders entity.Unique[target, string]
	// ids caches the results of id.
	ids map[[2]string]string
	// ledgerCallees caches the results of callee for the charges of the ledger, which share few targets.
	ledgerCallees map[target]string
}

func newDirectory(in *Input) *directory {
	d := &directory{
		aliases: in.Aliases, kinds: map[string]evidence.EntityKind{}, nodes: map[string]string{},
		responders: entity.Unique[target, string]{}, ids: map[[2]string]string{}, ledgerCallees: map[target]string{},
	}

	for i := range in.Traces {
		for _, r := range in.Traces[i].responses {
			d.responders.Add(r.target, r.callee)
			d.nodes[r.callee] = ""
		}
	}

	locateTargets(in.Series)
	var traced, others []entity.Resource
	seen := map[entity.Resource]bool{}
	add := func(to *[]entity.Resource, r entity.Resource) {
		if !seen[r] && r.Service.Name != "" {
			seen[r] = true
			*to = append(*to, r)
		}
	}

	for i := range in.Series {
		if s := &in.Series[i]; s.Source == evidence.Spans {
			add(&traced, s.resource)
			add(&traced, entity.Resource{Service: entity.ParseService(s.Peer), Dependency: s.peerKind})
		}
	}

	for _, r := range traced {
		if known, ok := d.nodes[r.Service.ID()]; !ok || known == entity.External {
			d.nodes[r.Service.ID()] = r.Dependency
		}
	}

	for i := range in.Series {
		if s := &in.Series[i]; s.Meaning != nil {
			add(&others, s.resource.WithMeaning(s.Meaning))
			add(&others, s.subject())
		} else if s.Signal == evidence.Items {
			add(&others, s.resource)
		}
	}

	d.index = entity.NewIndex(traced, others)
	return d
}

// alias returns the entity that users declared to be the same as r, or r. An alias without a
// namespace or environment applies within each.
func (d *directory) alias(r entity.Resource) entity.Resource {
	r.Host = d.hostAlias(r.Host)
	if id := d.aliases[r.Service.ID()]; id != "" {
		r.Service = entity.ParseService(id)
	} else if id := d.aliases[r.Service.Name]; id != entity.ServiceName(id) {
		r.Service = entity.ParseService(id)
	} else if id != "" {
		r.Service.Name = id
	} else {
		return r
	}

	found := d.index.Find(r.Service)
	if found.Service != (entity.Service{}) {
		r.Service = found.Service
	}
	if found.Service.Name != "" {
		r.Dependency = found.Dependency
	}
	return r
}

// hostAlias returns the host that users declared to be the same as name, or name.
func (d *directory) hostAlias(name string) string {
	return cmp.Or(d.aliases[name], name)
}

// add registers an entity and returns its ID. An external endpoint that sends telemetry is a service.
func (d *directory) add(id string, kind evidence.EntityKind) string {
	if known := d.kinds[id]; known == "" || known == evidence.External {
		d.kinds[id] = kind
	}
	return id
}

// addResource registers the service or dependency of a resolved resource and returns its ID.
func (d *directory) addResource(r entity.Resource) string {
	return d.add(r.Service.ID(), entityKind(r.Dependency))
}

// entityKind returns the kind of an entity with the given dependency kind, which is empty for a service.
func entityKind(dependency string) evidence.EntityKind {
	if dependency == "" {
		return evidence.Service
	}
	return evidence.EntityKind(dependency)
}

func (d *directory) addHost(name string) string {
	return d.add(entity.Service{Name: d.hostAlias(name)}.ID(), evidence.Host)
}

// resolve returns the entity that a resource describes.
func (d *directory) resolve(r entity.Resource) entity.Resource { return d.alias(d.index.Resolve(r)) }

// id returns the ID of the entity that a service or dependency belongs to.
func (d *directory) id(id, dependency string) string {
	k := [2]string{id, dependency}
	if _, ok := d.ids[k]; !ok {
		d.ids[k] = d.alias(d.index.ResolveID(id, dependency)).Service.ID()
	}
	return d.ids[k]
}

// callee returns the ID of the entity that a call addresses, or "" if it is unknown.
func (d *directory) callee(t target) string {
	dependency, isNode := d.nodes[t.address]
	switch {
	case t.address == "":
		return ""
	case isNode && dependency != entity.External:
		return d.id(t.address, dependency)
	case d.responders[t] != "":
		return d.id(d.responders[t], "")
	}

	dependency = entity.External
	if strings.Contains(t.address, "@") {
		dependency = entity.Database
	}
	if id := d.id(t.address, dependency); isNode || id != t.address || d.index.Find(entity.ParseService(id)).Service.Name != "" {
		return id
	}
	return ""
}

// list returns the entities with their instances. An instance has its latest version and host.
func (d *directory) list(series []Series) (out []evidence.Entity) {
	instances := map[string]map[string]evidence.Instance{}
	namespaces, clusters := entity.Unique[string, string]{}, entity.Unique[string, string]{}
	workloadKinds := entity.Unique[string, string]{}
	for i := range series {
		s := &series[i]
		clusters.Add(s.Entity, s.cluster)
		if s.Source == evidence.Spans {
			workloadKinds.Add(s.Entity, s.workloadKind())
		}
		if d.kinds[s.Entity] == evidence.Service { // other entities have the namespace of their exporter
			namespaces.Add(s.Entity, s.resource.Namespace)
		}

		showsInstance := s.Signal == evidence.Items || s.Signal == ""
		if s.Instance == "" || !showsInstance {
			continue
		}
		if instances[s.Entity] == nil {
			instances[s.Entity] = map[string]evidence.Instance{}
		}

		instance := evidence.Instance{ID: s.Instance, Version: s.resource.Version, Host: s.resource.Host, Cluster: s.cluster, Seen: s.extent()}
		if known, ok := instances[s.Entity][s.Instance]; ok {
			instance = mergeInstances(known, instance)
		}

		instances[s.Entity][s.Instance] = instance
	}

	criticalities := latestCriticalities(series)

	for _, id := range slices.Sorted(maps.Keys(d.kinds)) {
		sorted := slices.SortedFunc(maps.Values(instances[id]), func(a, b evidence.Instance) int { return cmp.Compare(a.ID, b.ID) })
		out = append(out, evidence.Entity{
			ID: id, Kind: d.kinds[id], Instances: sorted, Namespace: namespaces[id], Cluster: clusters[id], WorkloadKind: workloadKinds[id],
			Criticality: criticalities[id],
		})
	}
	return out
}

// latestCriticalities returns the service.criticality that each entity has sent last. Of simultaneous values, it
// returns the most important one.
func latestCriticalities(series []Series) map[string]string {
	values := map[string]string{}
	times := map[string]evidence.Time{}

	for i := range series {
		s := &series[i]

		// The resource of a metric may be that of an exporter.
		if s.Signal != evidence.Items || s.resource.Criticality == "" || len(s.Times) == 0 {
			continue
		}

		value := strings.ToLower(s.resource.Criticality)
		end := s.extent().End

		if cmp.Or(cmp.Compare(end, times[s.Entity]), rules.CompareImportance(value, values[s.Entity])) > 0 {
			values[s.Entity] = value
			times[s.Entity] = end
		}
	}
	return values
}

// workloadKind returns the kind of the controller that the resource or the name of its pod shows, or "".
func (s *Series) workloadKind() string {
	kind := s.resource.Workload.Kind
	if kind == "" && entity.TemplateHash(s.resource.Pod) != "" {
		return "Deployment"
	}
	return kind
}

// mergeInstances combines two observations of an instance. The version and host of the one that was
// seen last take precedence, or those of a in a tie.
func mergeInstances(a, b evidence.Instance) evidence.Instance {
	newer, older := a, b
	if b.Seen.End > a.Seen.End {
		newer, older = b, a
	}

	if newer.Version == "" {
		newer.Version = older.Version
	}
	if newer.Host == "" {
		newer.Host = older.Host
	}
	if newer.Cluster == "" {
		newer.Cluster = older.Cluster
	}

	newer.Seen.Start = min(newer.Seen.Start, older.Seen.Start)
	return newer
}

// extent returns the range from the start of the first window of s to its last point.
func (s *Series) extent() evidence.Range {
	return evidence.Range{Start: s.Times[0].Add(-eventtime.Step), End: s.Times[len(s.Times)-1]}
}
