package rca

import (
	"cmp"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

type (
	// Query selects a period and a scope of package diff.
	Query = explain.Query
	// Comparison is the result of package diff for a query.
	Comparison = explain.Comparison
)

// FactSource returns the facts for a query, or nil if there are none. It must be safe for concurrent use.
type FactSource func(Query) *Comparison

// collector builds the input of a ranking. Its entities have the IDs of the snapshot wherever that has them, because plans
// and changes refer to those.
type collector struct {
	*explain.Case
	comparison *Comparison
	inSnapshot map[string]bool
}

// newCollector returns a collector with the entities of the snapshot and of the comparison, which may be nil.
func newCollector(s *evidence.Snapshot, comparison *Comparison) *collector {
	c := &collector{Case: explain.NewCase(s), comparison: cmp.Or(comparison, &Comparison{}), inSnapshot: map[string]bool{}}

	for _, e := range s.Entities {
		c.inSnapshot[e.ID] = true
	}

	for _, id := range slices.Sorted(maps.Keys(c.comparison.Entities)) {
		e := c.comparison.Entities[id]
		c.AddEntity(c.fromTable(id), cause.Entity{Kind: e.Kind, IsTraced: e.IsTraced, IsUnnamed: e.IsUnnamed})

		for _, used := range e.Dependencies {
			c.AddDependency(c.fromTable(id), c.fromTable(used))
		}
	}

	c.addSnapshotEntities()

	return c
}

func (c *collector) addSnapshotEntities() {
	s := c.Scene

	for _, e := range s.Entities {
		c.AddEntity(c.resolve(e.ID, ""), cause.Entity{Kind: e.Kind, Namespace: e.Namespace})

		for _, i := range e.Instances {
			c.AddDependency(c.resolve(e.ID, ""), i.Host)
		}
	}

	for _, p := range s.Problems {
		c.AddEntity(c.resolve(p.Entity, ""), cause.Entity{Namespace: p.Object.Namespace})
	}

	for _, e := range s.Edges {
		caller, callee := c.resolve(e.Caller, ""), c.resolve(e.Callee, e.Caller)
		c.AddDependency(caller, callee)

		if e.Async && c.Entities[caller].Kind == evidence.Queue {
			c.AddDependency(callee, caller)
		}
	}

	for i := range s.Entries {
		for _, charge := range s.Entries[i].Charges {
			id := c.resolve(charge.Owner, charge.Client)
			c.AddEntity(id, cause.Entity{Kind: charge.OwnerKind, IsTraced: charge.Part == evidence.PartSelf, IsUnnamed: entity.Identified(id) != id})
			c.AddDependency(charge.Client, id)
		}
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

// addDetected adds and returns a copy of the fact of a detector. Its entities are those of the snapshot.
func (c *collector) addDetected(source fact.Source, f fact.Fact, harm float64) *fact.Fact {
	f.Source = source
	f.Harm = harm
	f.Entity = c.resolve(f.Entity, f.Caller)

	if f.Caller != "" {
		f.Caller = c.resolve(f.Caller, "")
	}

	if source != fact.State && f.Replica != "" && c.HasOtherInstance(f.Entity, f.Replica) {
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

// addCompared adds the facts of the comparison. The charges must have been added.
func (c *collector) addCompared() {
	var renamed []*fact.Fact

	for _, compared := range c.comparison.Facts {
		f := *compared
		f.Entity = c.fromTable(f.Entity)
		f.Caller = c.fromTable(f.Caller)
		f.Confined = c.fromTable(f.Confined)
		f.Mentions = nil

		for _, id := range compared.Mentions {
			f.Mentions = append(f.Mentions, c.fromTable(id))
		}

		renamed = append(renamed, &f)
	}

	c.AddCompared(renamed)
}
