package collect

import (
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/services/diagnosis/internal/snapshot"
)

const (
	// neighborhoodSize is the number of services that a diagnosis reads in detail, unless more are harmed.
	// It covers the largest application in the evaluation.
	neighborhoodSize = 32
	// maxHarmed limits the harmed entities that are read in detail.
	maxHarmed = 128
)

// callGraph has the calls in the request ledger.
type callGraph struct {
	// neighbors has the callers and callees of each entity.
	neighbors map[string]map[string]bool
	services  map[string]bool
}

func newCallGraph(ledger []*snapshot.Series) callGraph {
	g := callGraph{neighbors: map[string]map[string]bool{}, services: map[string]bool{}}

	for _, s := range ledger {
		g.services[s.Attributes[spanseries.Service]] = true

		owner, client := s.Attributes[spanseries.Owner], s.Attributes[spanseries.Client]
		if s.Attributes[spanseries.OwnerKind] == "" {
			g.services[owner] = true
		}

		if client != "" {
			g.link(client, owner)
			g.link(owner, client)
		}
	}

	delete(g.services, "")
	return g
}

func (g callGraph) link(from, to string) {
	if g.neighbors[from] == nil {
		g.neighbors[from] = map[string]bool{}
	}

	g.neighbors[from][to] = true
}

// adjacent returns the sorted callers and callees of some entities.
func (g callGraph) adjacent(ids []string) []string {
	all := map[string]bool{}

	for _, id := range ids {
		maps.Copy(all, g.neighbors[id])
	}
	return slices.Sorted(maps.Keys(all))
}

// byDistance returns the entities in the order of their distance from the origins, which come first. The
// services that are not connected to them come last.
func (g callGraph) byDistance(origins []string) []string {
	ordered := slices.Clone(origins)

	for from := 0; from < len(ordered); {
		next := g.adjacent(ordered[from:])
		from = len(ordered)
		ordered = appendNew(ordered, next...)
	}
	return appendNew(ordered, slices.Sorted(maps.Keys(g.services))...)
}

// withIDs returns the given names or IDs, each followed by the IDs of the services that have that name.
func withIDs(names []string, services map[string]bool) (ids []string) {
	for _, name := range names {
		ids = appendNew(ids, name)
		if name == "" || services[name] {
			continue
		}

		for _, id := range slices.Sorted(maps.Keys(services)) {
			if entity.MatchService(name, id) {
				ids = appendNew(ids, id)
			}
		}
	}
	return ids
}

// appendNew appends the IDs that list does not have.
func appendNew(list []string, ids ...string) []string {
	for _, id := range ids {
		if id != "" && !slices.Contains(list, id) {
			list = append(list, id)
		}
	}
	return list
}

// selectServices sets the services that are preferred and those that are omitted.
//
// Only services in the recent ledger are ever omitted, because the ledger shows their harm. None is omitted if there
// are at most neighborhoodSize.
func (c *collection) selectServices() {
	g := newCallGraph(c.input.Ledger)

	origins := withIDs(c.Causes, g.services)
	adjacent := g.adjacent(origins)

	harmed := withIDs(slices.Concat(c.Causes, c.Services), g.services)
	harmed = harmed[:min(len(harmed), maxHarmed)]

	c.traced = origins
	if len(origins) == 0 {
		c.traced = harmed
	}

	if len(g.services) > neighborhoodSize {
		isNear := g.neighborhood(harmed, origins)

		// A service that has been down for long is absent from the recent ledger.
		c.near = appendNew(slices.Sorted(maps.Keys(isNear)), harmed...)
		slices.Sort(c.near)

		for _, id := range slices.Sorted(maps.Keys(g.services)) {
			if !isNear[id] {
				c.Omitted = append(c.Omitted, id)
			}
		}
	}

	c.preferred = slices.DeleteFunc(appendNew(slices.Clone(harmed), adjacent...), c.isOmitted)
}

// isIdle reports whether the system is large and has no suspect.
func (c *collection) isIdle() bool { return len(c.Omitted) > 0 && len(c.preferred) == 0 }

func (c *collection) isOmitted(id string) bool {
	_, found := slices.BinarySearch(c.Omitted, id)
	return found
}

type operation struct{ service, name string }

// entriesReaching reports for each entry in the ledger whether one of the entities takes part in its requests.
func entriesReaching(ledger []*snapshot.Series, ids []string) map[operation]bool {
	reaches := map[operation]bool{}

	for _, s := range ledger {
		entry := operation{service: s.Attributes[spanseries.Service], name: s.Attributes[spanseries.SpanName]}
		takesPart := slices.Contains(ids, entry.service) || slices.Contains(ids, s.Attributes[spanseries.Owner])
		reaches[entry] = reaches[entry] || takesPart
	}
	return reaches
}

// neighborhood returns the harmed services, and those nearest to the origins of the harm, for a total of neighborhoodSize.
func (g callGraph) neighborhood(harmed, origins []string) map[string]bool {
	near := map[string]bool{}

	for _, id := range harmed {
		if g.services[id] {
			near[id] = true
		}
	}

	if len(origins) == 0 {
		return near
	}

	// Many harmed entries must not displace the neighbors of their cause.
	const minNearest = neighborhoodSize / 2

	nearest := 0

	for _, id := range g.byDistance(origins) {
		if nearest >= minNearest && len(near) >= neighborhoodSize {
			break
		}

		if g.services[id] {
			near[id] = true
			nearest++
		}
	}
	return near
}
