// Package explain finds the cause of some harm, and describes it.
//
// It has package cause rank the facts of package diff together with the changes, and adds the cohort and the Kubernetes object.
// All functions are deterministic, and do not modify their arguments.
package explain

import (
	"cmp"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
)

// inquiry holds the state of one call of Explain.
type inquiry struct {
	cause.Input
	Story
	// scene has the entities, changes and example traces.
	scene *evidence.Snapshot
	base  *knowledge.Base
	// measured is set if metrics show the harm. It has the entities whose requests have metrics.
	measured map[string]bool
	// onPath is set if spans show the harm. It has the entities that the harmed operations may reach.
	onPath map[string]bool

	changes []assessedChange
	// replicaNames has the name in findings of each instance ID.
	replicaNames map[string]string
}

// newInquiry returns an inquiry with the facts of a comparison, and with its entities and the entities of the scene.
func newInquiry(story Story, compared *Comparison, scene *evidence.Snapshot, m cause.Model) *inquiry {
	c := &inquiry{Story: story.resolved(compared), scene: scene, base: cmp.Or(m.Knowledge, knowledge.Default()), replicaNames: map[string]string{}}
	c.Facts = slices.Clone(compared.Facts)
	c.Entities = map[string]cause.Entity{}

	for name, instance := range compared.Instances {
		c.replicaNames[instance] = name
	}

	for id, e := range compared.Entities {
		e.Dependencies = slices.Clone(e.Dependencies)
		c.Entities[id] = e
	}

	c.addScene()
	c.addHarmedCalls()
	c.addSharedNodes()

	switch {
	case c.hasCharges():
		c.onPath = map[string]bool{}

		for _, id := range c.Affected {
			c.addWithDependencies(c.onPath, id)
		}
	case slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool { return f.Harm > 0 && f.Series != nil }):
		c.measured = compared.Measured
	}

	return c
}

func (c *inquiry) addScene() {
	for _, e := range c.scene.Entities {
		c.addEntity(e.ID, cause.Entity{Kind: e.Kind, Namespace: e.Namespace})

		for _, i := range e.Instances {
			if _, isKnown := c.Entities[i.Host]; !isKnown && i.Host != "" {
				c.addEntity(i.Host, cause.Entity{Kind: evidence.Host})
			}

			c.addDependency(e.ID, i.Host)
		}
	}

	for _, p := range c.scene.Problems {
		c.addEntity(p.Entity, cause.Entity{Namespace: p.Object.Namespace})
	}

	for _, e := range c.scene.Edges {
		c.addDependency(e.Caller, e.Callee)

		if e.Async && c.Entities[e.Caller].Kind == evidence.Queue {
			c.addDependency(e.Callee, e.Caller)
		}
	}
}

// addHarmedCalls adds the entities and the calls that only the harm shows, such as the backends of a proxy without client spans.
func (c *inquiry) addHarmedCalls() {
	for _, f := range c.Facts {
		if f.Harm == 0 && f.Source != fact.State {
			continue
		}

		c.addEntity(f.Entity, cause.Entity{Kind: evidence.Service})
		c.addDependency(f.Caller, f.Entity)

		if f.Entry == "" {
			continue
		}

		// A direct link would hide the services in between.
		reached := map[string]bool{}
		c.addWithDependencies(reached, f.Entry)

		if id := cmp.Or(f.Caller, f.Entity); !reached[id] {
			c.addDependency(f.Entry, id)
		}
	}
}

// addWithDependencies adds an entity and all that it uses, directly or not, to a set.
func (c *inquiry) addWithDependencies(set map[string]bool, id string) {
	if set[id] {
		return
	}

	set[id] = true

	for _, used := range c.Entities[id].Dependencies {
		c.addWithDependencies(set, used)
	}
}

// addEntity adds an entity, or completes its description.
func (c *inquiry) addEntity(id string, known cause.Entity) {
	e := c.Entities[id]
	e.Namespace = cmp.Or(e.Namespace, known.Namespace)
	e.IsTraced = e.IsTraced || known.IsTraced
	e.IsUnnamed = e.IsUnnamed || known.IsUnnamed

	if e.Kind == "" || e.Kind == evidence.Service {
		e.Kind = cmp.Or(known.Kind, e.Kind)
	}

	c.Entities[id] = e
}

// addDependency records that an entity uses another one. It ignores empty IDs.
func (c *inquiry) addDependency(user, id string) {
	if e := c.Entities[user]; user != "" && id != "" && user != id && !slices.Contains(e.Dependencies, id) {
		e.Dependencies = append(e.Dependencies, id)
		c.Entities[user] = e
	}
}

// addSharedNodes adds a fact for each entity whose only faulty replica runs on the node of the faulty replica of another.
func (c *inquiry) addSharedNodes() {
	byNode := map[string][]string{}

	for _, f := range c.Facts {
		node := SuspectHost(c.scene, f.Confined, f.Replica)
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

// instancesOf returns the instances of an entity.
func instancesOf(s *evidence.Snapshot, id string) []evidence.Instance {
	for _, e := range s.Entities {
		if e.ID == id {
			return e.Instances
		}
	}

	return nil
}

// SuspectHost returns the host of the only faulty instance of an entity. It returns "" if the host is unknown, or if a healthy
// instance runs there too, because the host then does not explain the difference.
func SuspectHost(s *evidence.Snapshot, id, faulty string) string {
	instances := instancesOf(s, id)

	n := slices.IndexFunc(instances, func(i evidence.Instance) bool { return i.ID == faulty })
	if n < 0 {
		return ""
	}

	host := instances[n].Host
	if slices.ContainsFunc(instances, func(i evidence.Instance) bool { return i.ID != faulty && i.Host == host }) {
		return ""
	}

	return host
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}

	return 0
}

func (c *inquiry) hasCharges() bool {
	return slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool { return f.Source == fact.Charges && f.IsClear() && !f.IsMinor })
}

// sortedIDs returns the distinct IDs that are not empty.
func sortedIDs(ids []string) []string {
	sorted := slices.Compact(slices.Sorted(slices.Values(ids)))
	return slices.DeleteFunc(sorted, func(id string) bool { return id == "" })
}
