package incident

import (
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Graph tells which entities of a snapshot an incident can affect. It is safe for concurrent use.
type Graph struct {
	// components numbers the connected components of the call graph from 1. It lacks the entities whose calls
	// are unknown.
	components map[string]int
	// callees has the edges by caller.
	callees map[string][]string
	hosts   map[string][]string
}

// NewGraph returns the graph of the edges and the request ledger of s.
func NewGraph(s *evidence.Snapshot) Graph {
	neighbors := map[string][]string{}
	connect := func(a, b string) {
		neighbors[a] = append(neighbors[a], b)
		neighbors[b] = append(neighbors[b], a)
	}

	callees := map[string][]string{}

	for _, e := range s.Edges {
		connect(e.Caller, e.Callee)
		callees[e.Caller] = append(callees[e.Caller], e.Callee)
	}

	for i := range s.Entries {
		for j := range s.Entries[i].Charges {
			connect(s.Entries[i].Entity, s.Entries[i].Charges[j].Owner)
		}
	}

	g := Graph{components: make(map[string]int, len(neighbors)), callees: callees, hosts: map[string][]string{}}

	for _, e := range s.Entities {
		for _, i := range e.Instances {
			if i.Host != "" {
				g.hosts[e.ID] = append(g.hosts[e.ID], i.Host)
			}
		}
	}

	for id := range neighbors {
		component := len(g.components) + 1

		for queue := []string{id}; len(queue) > 0; queue = queue[1:] {
			if next := queue[0]; g.components[next] == 0 {
				g.components[next] = component
				queue = append(queue, neighbors[next]...)
			}
		}
	}
	return g
}

// Relation returns a clause that says how a fault can reach both of two entities, or "" if nothing shows that.
func (g Graph) Relation(a, b string) string {
	switch {
	case a == b:
		return "both concern " + entity.ServiceName(a)
	case g.Has(a) && g.components[a] == g.components[b]:
		return "calls connect their services"
	}

	for _, host := range g.hosts[a] {
		if slices.Contains(g.hosts[b], host) {
			return "their services run on " + host
		}
	}

	return ""
}

// Has reports whether any call from or to an entity is known.
func (g Graph) Has(id string) bool { return g.components[id] != 0 }

// Reaches reports whether two entities are the same, or a path of edges leads from the first to the second.
func (g Graph) Reaches(caller, callee string) bool {
	visited := map[string]bool{}

	for queue := []string{caller}; len(queue) > 0; queue = queue[1:] {
		next := queue[0]
		if next == callee {
			return true
		}

		if !visited[next] {
			visited[next] = true
			queue = append(queue, g.callees[next]...)
		}
	}

	return false
}

// Affects reports whether k has an entity, or one that is connected to it by calls. If the calls of either
// are unknown, they count as connected unless they are in different namespaces.
func (g Graph) Affects(k Known, id string) bool {
	own := g.components[id]

	for _, named := range k.Entities {
		other := g.components[named]
		hasUnknownCalls := own == 0 || other == 0

		if !hasUnknownCalls && own == other || hasUnknownCalls && MayShareNamespace(id, named) {
			return true
		}
	}
	return len(k.Entities) == 0
}

// Separates reports whether the symptoms of two entities cannot be one fault: their calls are known and do not
// connect them, and they are in different namespaces. Either fact alone is too weak, because call graphs have
// gaps and calls cross namespaces.
func (g Graph) Separates(a, b string) bool {
	first, second := g.components[a], g.components[b]
	return first != 0 && second != 0 && first != second && namespaceOf(a) != namespaceOf(b)
}

// MaySeparate is like Separates, but unknown calls do not connect two namespaces.
func (g Graph) MaySeparate(a, b string) bool {
	hasUnknownCalls := g.components[a] == 0 || g.components[b] == 0

	return g.Separates(a, b) || hasUnknownCalls && !MayShareNamespace(a, b)
}

// Times returns a function that gives the times of the known incidents that affect an entity. An ongoing
// incident lasts at least until t. The function is not safe for concurrent use.
func (g Graph) Times(known []Known, t evidence.Time) func(entity string) []evidence.Range {
	byEntity := map[string][]evidence.Range{}

	return func(id string) []evidence.Range {
		times, ok := byEntity[id]
		if ok {
			return times
		}

		for _, k := range known {
			if g.Affects(k, id) {
				times = append(times, k.Until(t))
			}
		}

		byEntity[id] = times
		return times
	}
}

// MayShareNamespace reports whether two entities have the same namespace, or one has none, as a host does.
func MayShareNamespace(a, b string) bool {
	first, second := namespaceOf(a), namespaceOf(b)
	return first == second || first == entity.Service{} || second == entity.Service{}
}

// namespaceOf returns the namespace and the environment of an entity.
func namespaceOf(id string) entity.Service {
	s := entity.ParseService(id)
	s.Name = ""
	return s
}
