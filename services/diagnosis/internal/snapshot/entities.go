package snapshot

import (
	"cmp"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/services/diagnosis/internal/scene"
)

// directory holds the entities of a snapshot.
type directory struct {
	index   *entity.Index
	aliases map[string]string
	// kinds has the entities of the snapshot, and nodes the Dependency of those in spans, by ID.
	kinds scene.Kinds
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
		aliases: in.Aliases, kinds: scene.Kinds{}, nodes: map[string]string{},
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

// addResource registers the service or dependency of a resolved resource and returns its ID.
func (d *directory) addResource(r entity.Resource) string {
	return d.add(r.Service.ID(), scene.KindOf(r.Dependency))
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

func (d *directory) add(id string, kind evidence.EntityKind) string { return d.kinds.Add(id, kind) }

// forScene returns a view of d that shares its entities.
func (d *directory) forScene() *scene.Directory {
	host := func(name string) string { return entity.Service{Name: d.hostAlias(name)}.ID() }
	return &scene.Directory{Kinds: d.kinds, Resolve: d.resolve, Host: host}
}

func (s *Series) sender() scene.Sender {
	out := scene.Sender{Entity: s.Entity, Resource: s.resource, Source: s.Source, Times: s.Times}
	out.Instance = s.Instance
	out.Cluster = s.cluster

	return out
}

// senders returns the senders of the series that count items.
func senders(series []Series) (out []scene.Sender) {
	for i := range series {
		if series[i].Signal == evidence.Items {
			out = append(out, series[i].sender())
		}
	}

	return out
}

// list returns the entities with their instances, which metrics show too.
func (d *directory) list(series []Series) []evidence.Entity {
	all := senders(series)

	for i := range series {
		if s := series[i].sender(); series[i].Signal != evidence.Items {
			s.Criticality = "" // the resource of a metric may be an exporter

			if series[i].Signal != "" {
				s.Instance = ""
			}

			all = append(all, s)
		}
	}

	return scene.Entities(all, d.kinds)
}

func setTemplateVersions(all []Series) {
	versions := scene.TemplateVersions(senders(all))

	for i := range all {
		if version, ok := versions[scene.Instance{Entity: all[i].Entity, ID: all[i].Instance}]; ok {
			all[i].resource.Version = version
		}
	}
}
