// Package identity decides which names, addresses, exporters and log sources are one entity, and who depends
// on whom. Each decision has evidence that a user can read. It never chooses between two matches: a store
// that nothing names is "the database of hydra".
//
// entity.Index supplies the joins that follow from resource attributes. This package adds the joins that
// follow from calls, error messages and the declarations of users.
package identity

import (
	"cmp"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
)

// Entity is a service, a store, an endpoint or a host.
type Entity struct {
	entity.Service
	// Label is the name, with its namespace and environment if several entities have that name.
	Label string
	// Kind is a value of entity.Resource.Dependency.
	Kind string
	// IsTraced reports whether the entity sends spans, and IsUsed whether another entity depends on it.
	IsTraced, IsUsed bool
	// Aliases and Dependencies hold the evidence for each of their keys.
	Aliases      map[string]string
	Dependencies map[*Entity]string
	Replicas     map[string]bool
	// PeerID is the ID that spans give a store without an address. Unlike an alias, it may stand for several stores.
	PeerID string
	// UnaddressedCalls lists the calls without an address that have been found to reach this store.
	UnaddressedCalls []UnaddressedCall

	// user is set for a store without an address.
	user *Entity
	// system is the product of a store, if it is known.
	system     string
	mergedInto *Entity
}

// UnaddressedCall is a caller with the ID that its spans give a store without an address.
type UnaddressedCall struct{ CallerID, PeerID string }

// HostName returns the name of the entity that has the metrics of a host.
func HostName(host string) string { return "host " + host }

// IsUnnamed reports whether e is a store whose address nothing shows.
func (e *Entity) IsUnnamed() bool { return e.user != nil }

// MayShareScope reports whether nothing shows that two entities are in different namespaces or environments.
func (e *Entity) MayShareScope(other *Entity) bool { return mayShareScope(e.Service, other.Service) }

// Sender is a resource that has sent a signal.
type Sender struct {
	entity.Resource
	Signal entity.Signal
}

// LinkKind is the meaning of a Link.
type LinkKind int

// The kinds of links.
const (
	// Alias means that From is the same thing as To.
	Alias LinkKind = iota + 1
	// Dependency means that From uses To.
	Dependency
)

// Link is a declared or remembered relation between the entities with two names or IDs.
type Link struct {
	Kind               LinkKind
	From, To, Evidence string
}

// Table maps telemetry to entities. It is not safe for concurrent use.
type Table struct {
	// Learned has the aliases that error messages have shown. The caller should pass them to later calls of New,
	// because the messages occur only during a fault.
	Learned []Link

	index *entity.Index
	byID  map[entity.Service]*Entity
	// all is in the order of creation, and includes merged entities.
	all     []*Entity
	senders map[source]*Entity
	callees map[call]*Entity
	// responders holds the service that answers the calls to an address, or the calls with a span name.
	responders entity.Unique[call, *Entity]
	replicas   entity.Unique[string, string] // by address
	workloads  map[workload][]*Entity
}

// workload names a Kubernetes workload, pod or node.
type workload struct{ namespace, name string }

// source identifies the sender of a row.
type source struct{ service, replica string }

// call describes the target of a row.
type call struct {
	caller *Entity
	peer   summary.Peer
	name   string
}

// Entities returns all entities, sorted by label.
func (t *Table) Entities() []*Entity {
	all := t.filter(func(*Entity) bool { return true })
	slices.SortFunc(all, Compare)

	return all
}

// Compare orders entities by label.
func Compare(a, b *Entity) int { return cmp.Compare(a.Label, b.Label) }

// Find returns the entities with a name or an ID, or else those with such an alias.
func (t *Table) Find(name string) []*Entity {
	if found := t.filter(func(e *Entity) bool { return entity.MatchService(name, e.ID()) }); len(found) > 0 {
		return found
	}

	return t.filter(func(e *Entity) bool {
		for alias := range e.Aliases {
			if entity.MatchService(name, alias) {
				return true
			}
		}
		return false
	})
}

// FindWorkload is like Find, but also accepts the name of a workload, pod, node or host. It omits the entities
// of other Kubernetes namespaces.
func (t *Table) FindWorkload(name, namespace string) (found []*Entity) {
	key := workload{namespace, name}

	if _, ok := t.workloads[key]; !ok && name != "" {
		named := append(t.Find(name), t.filter(func(e *Entity) bool { return e.isAt(name) })...)
		t.workloads[key] = slices.DeleteFunc(named, func(e *Entity) bool { return !mayEqual(e.Namespace, namespace) })
	}

	for _, e := range t.workloads[key] {
		if !slices.Contains(found, e.resolve()) {
			found = append(found, e.resolve())
		}
	}

	return found
}

// Sender returns the entity of a replica of the service with an ID.
func (t *Table) Sender(serviceID, replica string) *Entity {
	key := source{serviceID, replica}
	if t.senders[key] == nil {
		t.senders[key] = t.add(t.index.ResolveID(serviceID, ""))
	}

	return t.senders[key].resolve()
}

// Callee returns the entity that the spans of a row wait for, or nil. k must be the key of a row that was
// passed to New.
func (t *Table) Callee(k *summary.Key) *Entity {
	if k.Callee.Service != "" && k.Role != summary.Send {
		return t.Sender(k.Callee.Service, k.Callee.Replica)
	}

	return t.callees[t.callOf(k)].resolve()
}

// Resolve returns r with the service, the instance and the host of the entity that it describes. That entity may be absent from t.
func (t *Table) Resolve(r entity.Resource) entity.Resource {
	r = t.index.Resolve(r)

	if e := t.byID[r.Service].resolve(); e != nil {
		r.Service = e.Service
		r.Dependency = e.Kind
	}

	return r
}

// ReplicaAt returns the only replica that has answered the calls to an address, or "".
func (t *Table) ReplicaAt(address string) string { return t.replicas[address] }

// callOf returns the zero value for a row that calls nothing.
func (t *Table) callOf(k *summary.Key) call {
	c := call{caller: t.senders[source{k.Service, k.Replica}]}

	switch {
	case k.Role == summary.Request, k.Role == summary.Log:
		return call{}
	case k.Peer != summary.Peer{}:
		c.peer = k.Peer
	case k.Role == summary.Call, k.Role == summary.Connect, protocolOfSpan(k.Name) != "":
		c.name = k.Name
	default:
		return call{}
	}

	return c
}

// add returns the entity of a resource, which it creates if necessary.
func (t *Table) add(r entity.Resource) *Entity {
	if r.Service.Name == entity.UnknownService && r.Host != "" {
		r.Service = entity.Service{Name: HostName(r.Host)}
	}

	e := t.byID[r.Service]
	if e == nil {
		e = &Entity{
			Service: r.Service, Label: r.Service.Name, Kind: r.Dependency,
			Aliases: map[string]string{}, Dependencies: map[*Entity]string{}, Replicas: map[string]bool{},
		}
		if e.Kind == entity.Database {
			e.system = systemOf(e.Name)
		}

		t.byID[r.Service] = e
		t.all = append(t.all, e)
	}

	return e.resolve()
}

// filter returns the entities that have not been merged and for which keep is true.
func (t *Table) filter(keep func(*Entity) bool) (found []*Entity) {
	for _, e := range t.all {
		if e.mergedInto == nil && keep(e) {
			found = append(found, e)
		}
	}

	return found
}

// only returns the entity in the scope of s for which keep is true, or nil if there is none or several. It
// prefers an equal scope to an unknown one.
func (t *Table) only(s entity.Service, keep func(*Entity) bool) *Entity {
	found := t.filter(func(e *Entity) bool { return mayShareScope(e.Service, s) && keep(e) })
	if len(found) > 1 {
		found = slices.DeleteFunc(found, func(e *Entity) bool { return e.Namespace != s.Namespace || e.Environment != s.Environment })
	}
	if len(found) != 1 {
		return nil
	}

	return found[0]
}

func mayShareScope(a, b entity.Service) bool {
	return mayEqual(a.Namespace, b.Namespace) && mayEqual(a.Environment, b.Environment)
}

func mayEqual(a, b string) bool { return a == b || a == "" || b == "" }

// resolve returns the entity that e has been merged into, or e. It allows e to be nil.
func (e *Entity) resolve() *Entity {
	for e != nil && e.mergedInto != nil {
		e = e.mergedInto
	}

	return e
}

// addAlias keeps the first evidence for each alias.
func (e *Entity) addAlias(alias, evidence string) {
	if alias != "" && alias != e.ID() && e.Aliases[alias] == "" {
		e.Aliases[alias] = evidence
	}
}

func (e *Entity) mergeInto(target *Entity, evidence string) {
	if e == target {
		return
	}

	e.mergedInto = target
	target.IsTraced = target.IsTraced || e.IsTraced
	target.IsUsed = target.IsUsed || e.IsUsed
	target.addAlias(e.ID(), evidence)
	maps.Copy(target.Aliases, e.Aliases)
	maps.Copy(target.Replicas, e.Replicas)

	target.UnaddressedCalls = append(target.UnaddressedCalls, e.UnaddressedCalls...)
	if e.PeerID != "" {
		target.UnaddressedCalls = append(target.UnaddressedCalls, UnaddressedCall{CallerID: e.user.ID(), PeerID: e.PeerID})
	}
}
