package snapshot

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// generatedSuffix matches what Kubernetes appends to the name of a workload to name its pods and
// replica sets.
var generatedSuffix = regexp.MustCompile(`(-[4-9bcdf]{6,10})?(-[bcdfghj-np-tv-xz24-9]{5})?$|-\d+$`)

// directory indexes the entities of a snapshot.
type directory struct {
	kinds map[string]evidence.EntityKind // by ID
	// byName lists IDs by name and, for dependencies, also by system, address and host.
	byName map[string][]string
	// The remaining fields locate services in their infrastructure.
	byContainer map[string]*evidencev1.Resource // by container ID
	byPod       map[object]*evidencev1.Resource
	byWorkload  map[object]string
	namespaces  map[string]string // by ID
}

// object identifies a Kubernetes object. Its namespace is empty if unknown.
type object struct{ name, namespace string }

func newDirectory(series []Series) *directory {
	d := &directory{
		kinds: map[string]evidence.EntityKind{}, byName: map[string][]string{}, byContainer: map[string]*evidencev1.Resource{},
		byPod: map[object]*evidencev1.Resource{}, byWorkload: map[object]string{}, namespaces: map[string]string{},
	}
	for i := range series {
		for _, r := range []*evidencev1.Resource{series[i].resource, series[i].peer} {
			if r == nil || isUnnamed(r.GetServiceId()) {
				continue
			}
			d.add(r.GetServiceId(), cmp.Or(evidence.EntityKind(r.GetKind()), evidence.Service))
			d.locate(r)
		}
	}
	return d
}

// locate indexes the container and pod of a resource, unless another service was seen there first.
func (d *directory) locate(r *evidencev1.Resource) {
	if id := r.GetContainerId(); id != "" && d.byContainer[id] == nil {
		d.byContainer[id] = r
	}
	if pod := (object{r.GetPod(), r.GetNamespace()}); pod.name != "" && d.byPod[pod] == nil {
		d.byPod[pod], d.byWorkload[object{workloadName(pod.name), pod.namespace}] = r, r.GetServiceId()
	}
	if r.GetNamespace() != "" {
		d.namespaces[r.GetServiceId()] = r.GetNamespace()
	}
}

func workloadName(pod string) string { return generatedSuffix.ReplaceAllString(pod, "") }

func isUnnamed(id string) bool {
	return strings.HasPrefix(id, entity.UnknownService) && entity.ServiceName(id) == entity.UnknownService
}

// add registers an entity and returns its ID. An external endpoint that sends telemetry is a service.
func (d *directory) add(id string, kind evidence.EntityKind) string {
	known, ok := d.kinds[id]
	if !ok || known == evidence.External {
		d.kinds[id] = kind
	}
	if ok {
		return id
	}
	names := []string{entity.ServiceName(id)}
	if system, address, ok := strings.Cut(names[0], "@"); ok {
		host, _, _ := strings.Cut(address, ":")
		names = append(names, system, system+"@"+host, address, host)
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		d.byName[name] = append(d.byName[name], id)
	}
	return id
}

// find returns the entity that an ID, name or address refers to, or "" if there is none or several.
// It prefers the namespace and environment of the entity from.
func (d *directory) find(reference, from string) string {
	if d.kinds[reference] != "" {
		return reference
	}
	name, scope := entity.ServiceName(reference), entity.ParseService(from)
	host, _, _ := strings.Cut(name, ":")
	names := []string{name, host}
	if parts := strings.Split(host, "."); len(parts) > 2 && parts[2] == "svc" { // Kubernetes DNS
		names, scope.Namespace = append(names, parts[0]), parts[1]
	}
	for _, name := range names {
		ids := d.byName[name]
		if len(ids) > 1 {
			ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
				s := entity.ParseService(id)
				return s.Namespace != scope.Namespace || scope.Environment != "" && s.Environment != scope.Environment
			})
		}
		if len(ids) == 1 {
			return ids[0]
		}
	}
	return ""
}

// service returns the entity with the given name. It adds a service in the scope of from if there is
// none.
func (d *directory) service(name, from string) string {
	if id := d.find(name, from); id != "" {
		return id
	}
	s := entity.ParseService(from)
	s.Name = name
	return d.add(s.ID(), evidence.Service)
}

// pod returns the resource of the service that runs in a pod, or nil.
func (d *directory) pod(name, namespace string) *evidencev1.Resource {
	return cmp.Or(d.byPod[object{name, namespace}], d.byPod[object{name, ""}])
}

func (d *directory) host(name string) string {
	return d.add(entity.Service{Name: name}.ID(), evidence.Host)
}

// list returns the entities with their instances. An instance has its latest version and host.
func (d *directory) list(series []Series) (out []evidence.Entity) {
	instances := map[string]map[string]evidence.Instance{}
	for i := range series {
		s := &series[i]
		if s.Instance == "" || s.Signal != evidence.Items && s.Signal != "" {
			continue
		}
		if instances[s.Entity] == nil {
			instances[s.Entity] = map[string]evidence.Instance{}
		}
		older := evidence.Instance{ID: s.Instance, Version: s.resource.GetVersion(), Host: s.resource.GetHost(), Seen: s.extent()}
		newer := cmp.Or(instances[s.Entity][s.Instance], older)
		if older.Seen.End > newer.Seen.End {
			older, newer = newer, older
		}
		newer.Version, newer.Host = cmp.Or(newer.Version, older.Version), cmp.Or(newer.Host, older.Host)
		newer.Seen.Start = min(newer.Seen.Start, older.Seen.Start)
		instances[s.Entity][s.Instance] = newer
	}
	for _, id := range slices.Sorted(maps.Keys(d.kinds)) {
		sorted := slices.SortedFunc(maps.Values(instances[id]), func(a, b evidence.Instance) int { return cmp.Compare(a.ID, b.ID) })
		out = append(out, evidence.Entity{ID: id, Kind: d.kinds[id], Instances: sorted})
	}
	return out
}

// extent returns the range from the start of the first window of s to its last point.
func (s *Series) extent() evidence.Range {
	return evidence.Range{Start: s.Times[0].Add(-eventtime.Step), End: s.Times[len(s.Times)-1]}
}
