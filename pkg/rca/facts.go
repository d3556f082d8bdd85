package rca

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/wordmatch"
	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Query selects a period and a scope of package diff.
type Query struct {
	Period evidence.Range `json:"period"`
	// Services has IDs, and Routes has span names. An empty list selects all.
	Services []string `json:"services,omitempty"`
	Routes   []string `json:"routes,omitempty"`
}

// Equal reports whether two queries select the same facts.
func (q Query) Equal(other Query) bool {
	return q.Period == other.Period && slices.Equal(q.Services, other.Services) && slices.Equal(q.Routes, other.Routes)
}

// Comparison is the result of package diff for a query. Its entities are those of the identity table. It is immutable.
type Comparison struct {
	Query Query `json:"query"`
	cause.Input
	Aliases []Alias `json:"aliases,omitempty"`
}

// Alias is another ID of an entity.
type Alias struct {
	ID    string `json:"id"`
	Alias string `json:"alias"`
	// Caller is set if the alias has this meaning only in the calls of one service, as the name of a store without an address has.
	Caller string `json:"caller,omitempty"`
}

// FactSource returns the facts for a query, or nil if there are none. It must be safe for concurrent use.
type FactSource func(Query) *Comparison

// factPeriod returns the part of a fault whose facts are ranked. After its first minute, that part grows in a few steps,
// so that a source can keep its answers.
func factPeriod(fault evidence.Range) evidence.Range {
	length := min(max(fault.Duration(), 30*time.Second), time.Minute)

	for _, step := range []time.Duration{90 * time.Second, 2 * time.Minute, 3 * time.Minute, 5 * time.Minute} {
		if step <= fault.Duration() {
			length = step
		}
	}

	return evidence.Range{Start: fault.Start, End: fault.Start.Add(length)}
}

// collector builds the input of a ranking. Its entities have the IDs of the snapshot wherever that has them, because plans
// and changes refer to those.
type collector struct {
	cause.Input
	snapshot   *evidence.Snapshot
	comparison *Comparison
	inSnapshot map[string]bool
	// measured is set if metrics show the harm. It has the entities whose requests have metrics.
	measured map[string]bool
	// onPath is set if the ledger shows the harm. It has the entities that the harmed operations reach, or have reached before.
	onPath map[string]bool
}

// newCollector returns a collector with the entities of the snapshot and of the comparison, which may be nil.
func newCollector(s *evidence.Snapshot, comparison *Comparison) *collector {
	c := &collector{snapshot: s, comparison: cmp.Or(comparison, &Comparison{}), inSnapshot: map[string]bool{}}
	c.Entities = map[string]cause.Entity{}

	for _, e := range s.Entities {
		c.inSnapshot[e.ID] = true
	}

	for _, id := range slices.Sorted(maps.Keys(c.comparison.Entities)) {
		e := c.comparison.Entities[id]
		c.addEntity(c.fromTable(id), cause.Entity{Kind: e.Kind, IsTraced: e.IsTraced, IsUnnamed: e.IsUnnamed})

		for _, used := range e.Dependencies {
			c.addDependency(c.fromTable(id), c.fromTable(used))
		}
	}

	c.addSnapshotEntities()

	return c
}

func (c *collector) addSnapshotEntities() {
	s := c.snapshot

	for _, e := range s.Entities {
		c.addEntity(c.resolve(e.ID, ""), cause.Entity{Kind: e.Kind, Namespace: e.Namespace})

		for _, i := range e.Instances {
			c.addDependency(c.resolve(e.ID, ""), i.Host)
		}
	}

	for _, p := range s.Problems {
		c.addEntity(c.resolve(p.Entity, ""), cause.Entity{Namespace: p.Object.Namespace})
	}

	for _, e := range s.Edges {
		caller, callee := c.resolve(e.Caller, ""), c.resolve(e.Callee, e.Caller)
		c.addDependency(caller, callee)

		if e.Async && c.Entities[caller].Kind == evidence.Queue {
			c.addDependency(callee, caller)
		}
	}

	for i := range s.Entries {
		for _, charge := range s.Entries[i].Charges {
			id := c.resolve(charge.Owner, charge.Client)
			c.addEntity(id, cause.Entity{Kind: charge.OwnerKind, IsTraced: charge.Part == evidence.PartSelf, IsUnnamed: entity.Identified(id) != id})
			c.addDependency(charge.Client, id)
		}
	}
}

func (c *collector) addEntity(id string, known cause.Entity) {
	e := c.Entities[id]
	e.Namespace = cmp.Or(e.Namespace, known.Namespace)
	e.IsTraced = e.IsTraced || known.IsTraced
	e.IsUnnamed = e.IsUnnamed || known.IsUnnamed

	if e.Kind == "" || e.Kind == evidence.Service {
		e.Kind = cmp.Or(known.Kind, e.Kind)
	}

	c.Entities[id] = e
}

func (c *collector) addDependency(user, id string) {
	if e := c.Entities[user]; user != "" && id != "" && user != id && !slices.Contains(e.Dependencies, id) {
		e.Dependencies = append(e.Dependencies, id)
		c.Entities[user] = e
	}
}

// fromTable returns the ID to use for an entity of the identity table.
func (c *collector) fromTable(id string) string {
	if c.inSnapshot[id] {
		return id
	}

	for _, a := range c.comparison.Aliases {
		if a.ID == id && c.inSnapshot[a.Alias] {
			return a.Alias
		}
	}

	return id
}

// resolve returns the ID to use for an entity of the snapshot. caller may be empty.
func (c *collector) resolve(id, caller string) string {
	for _, a := range c.comparison.Aliases {
		if a.Alias == id && (a.Caller == "" || a.Caller == caller) {
			return c.fromTable(a.ID)
		}
	}

	return id
}

// addCompared adds the facts of the comparison. The charges must have been added.
func (c *collector) addCompared() {
	for _, compared := range c.comparison.Facts {
		f := *compared
		f.Entity = c.fromTable(f.Entity)
		f.Caller = c.fromTable(f.Caller)
		f.Confined = c.fromTable(f.Confined)
		f.Mentions = nil

		for _, id := range compared.Mentions {
			if id := c.fromTable(id); id != f.Entity && id != f.Caller {
				f.Mentions = append(f.Mentions, id)
			}
		}

		if f.Caller == f.Entity {
			c.assignUnnamedCall(&f)
		}

		c.Facts = append(c.Facts, &f)
	}

	c.addSharedNodes()

	for _, f := range c.Facts {
		c.addNamedDependencies(f)
	}
}

// addNamedDependencies adds the dependencies of its author that the quote of a fact names, unless they work. Package diff finds only
// addresses, because the name of any entity would also match tables and users.
func (c *collector) addNamedDependencies(f *fact.Fact) {
	if f.Quote == "" {
		return
	}

	author := cmp.Or(f.Caller, f.Entity)

	for _, id := range c.Entities[author].Dependencies {
		works := slices.ContainsFunc(c.Facts, func(w *fact.Fact) bool { return w.Symptom == fact.Working && w.Caller == author && w.Entity == id })

		system, host, _ := strings.Cut(entity.ServiceName(id), "@")
		isNamed := wordmatch.ContainsName(f.Quote, system) || host != "" && wordmatch.ContainsName(f.Quote, host)

		if isNamed && !works && id != f.Entity && system != entity.ServiceName(author) && c.Entities[id].Kind != evidence.Host && !slices.Contains(f.Mentions, id) {
			f.Mentions = append(f.Mentions, id)
		}
	}
}

// assignUnnamedCall gives a call whose spans name no target to the entity that the ledger charges for it, or else to the caller.
func (c *collector) assignUnnamedCall(f *fact.Fact) {
	for _, charge := range c.Facts {
		if charge.Source == fact.Ledger && charge.Entity != f.Caller && entity.Identified(charge.Entity) == f.Caller {
			f.Entity = charge.Entity
			return
		}
	}

	f.Caller = ""

	if f.Symptom == fact.CallLatency {
		f.Symptom = fact.SelfTime
	} else if f.Harm > 0 {
		f.Symptom = fact.OwnErrors
	}
}

// addSharedNodes adds a fact for each entity whose only faulty replica runs on the node of the faulty replica of another.
func (c *collector) addSharedNodes() {
	byNode := map[string][]string{}

	for _, f := range c.Facts {
		node := hostOf(c.snapshot, f.Confined, f.Replica)
		if node != "" && f.IsClear() && !slices.Contains(byNode[node], f.Confined) {
			byNode[node] = append(byNode[node], f.Confined)
		}
	}

	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		ids := byNode[node]
		if len(ids) < 2 {
			continue
		}

		text := "The only faulty replicas of " + listNames(ids) + " run on " + node + "."
		for _, id := range ids {
			c.Facts = append(c.Facts, &fact.Fact{Source: fact.Spans, Symptom: fact.OneNode, Entity: id, Strength: 1, Node: node, Text: text})
		}
	}
}

func instancesOf(s *evidence.Snapshot, id string) []evidence.Instance {
	for _, e := range s.Entities {
		if e.ID == id {
			return e.Instances
		}
	}

	return nil
}

func (c *collector) hasOtherInstance(id, instance string) bool {
	isOther := func(i evidence.Instance) bool { return i.ID != instance }
	return c.Entities[id].Kind == evidence.Service && slices.ContainsFunc(instancesOf(c.snapshot, id), isOther)
}

func hostOf(s *evidence.Snapshot, id, instance string) string {
	for _, i := range instancesOf(s, id) {
		if i.ID == instance {
			return i.Host
		}
	}

	return ""
}

// addDetected adds and returns a copy of the fact of a detector. Its entities are those of the snapshot.
func (c *collector) addDetected(source fact.Source, f fact.Fact, harm float64) *fact.Fact {
	f.Source = source
	f.Harm = harm
	f.Entity = c.resolve(f.Entity, f.Caller)

	if f.Caller != "" {
		f.Caller = c.resolve(f.Caller, "")
	}

	if source != fact.State && f.Replica != "" && c.hasOtherInstance(f.Entity, f.Replica) {
		f.Confined = f.Entity
	} else {
		f.Replica = ""
	}

	c.Facts = append(c.Facts, &f)

	return &f
}

// newFact returns a clear fact about an entity or, if peer is set, about its calls. A pool belongs to its user.
func newFact(symptom fact.Symptom, entity, peer string) fact.Fact {
	if peer == "" || symptom == fact.PoolWait {
		return fact.Fact{Symptom: symptom, Entity: entity, Strength: 1}
	}

	return fact.Fact{Symptom: symptom, Entity: peer, Caller: entity, Strength: 1}
}
