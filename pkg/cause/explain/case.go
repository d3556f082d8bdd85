// Package explain finds the cause of a group of alerts, and describes it.
//
// It turns the alerts, the comparison of package diff and the changes into facts, has package cause rank these, and adds the
// cohort and the Kubernetes object. All functions are deterministic, and do not modify their arguments.
package explain

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/wordmatch"
	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
)

// Case collects the facts of one incident. It is not safe for concurrent use.
type Case struct {
	cause.Input
	// Scene has the entities, changes and example traces.
	Scene *evidence.Snapshot
	// Measured is set if metrics show the harm. It has the entities whose requests have metrics.
	Measured map[string]bool
	// OnPath is set if spans show the harm. It has the entities that the harmed operations may reach.
	OnPath map[string]bool
	// Blamed is as in Incident.
	Blamed []Version

	changes []assessedChange
	// replicaNames has the name in facts of each instance ID.
	replicaNames map[string]string
}

// NewCase returns a Case without entities and facts.
func NewCase(scene *evidence.Snapshot) *Case {
	return &Case{Scene: scene, Input: cause.Input{Entities: map[string]cause.Entity{}}}
}

// AddCompared adds copies of the facts of package diff. The facts of the alerts must have been added.
func (c *Case) AddCompared(compared []*fact.Fact) {
	for _, original := range compared {
		f := *original
		f.Mentions = slices.DeleteFunc(slices.Clone(f.Mentions), func(id string) bool { return id == f.Entity || id == f.Caller })

		if f.Caller == f.Entity {
			c.assignUnnamedCall(&f)
		}

		c.Facts = append(c.Facts, &f)
	}

	c.assignShortTimeouts()

	for _, f := range c.Facts {
		c.addNamedDependencies(f)
	}

	c.markIdleReplicas()
	c.weakenHarmlessSilences()
	c.addSharedNodes()
}

// The strengths of a silent replica of a service without harm. They are guesses.
const (
	// harmlessSilenceStrength makes the silence a hint instead of a symptom.
	harmlessSilenceStrength = 0.2
	// coincidentSilenceStrength applies if the harm of a caller began at the same time. The two services are then about tied.
	coincidentSilenceStrength = 0.5
)

// markIdleReplicas turns the pause in the spans of a replica into a lack of traffic, unless requests to its service get no answer.
// Only such a witness shows that the replica is down.
func (c *Case) markIdleReplicas() {
	for _, f := range c.Facts {
		isWitness := func(other *fact.Fact) bool {
			isUnanswered := other.Symptom == fact.Unanswered || fact.IsUnreachable(other.Quote) && other.Caller != ""
			return other.Entity == f.Entity && (isUnanswered || other.IsAlert() && other.Symptom == fact.Silence)
		}

		if f.MayBeIdle && !slices.ContainsFunc(c.Facts, isWitness) {
			f.Symptom = fact.TrafficDown
			f.Strength = min(f.Strength, harmlessSilenceStrength)
			f.Confined = ""
		}
	}
}

// weakenHarmlessSilences lowers the strength of a silent replica if its service continues without harm, as after a scale-down.
// The replicas of a store are not interchangeable.
func (c *Case) weakenHarmlessSilences() {
	for _, f := range c.Facts {
		isOfReplica := f.Source == fact.Metrics && f.Symptom == fact.Silence && f.Replica != ""

		switch {
		case !isOfReplica, c.Entities[f.Entity].Kind != evidence.Service, c.showsHarm(f.Entity):
		case c.coincidesWithHarmOfCaller(f):
			f.Strength = min(f.Strength, coincidentSilenceStrength)
		default:
			f.Strength = min(f.Strength, harmlessSilenceStrength)
		}
	}
}

// coincidesWithHarmOfCaller reports whether an alert of a caller began with a silence. Only spans would show whether its calls to
// the silent replica are harmed.
func (c *Case) coincidesWithHarmOfCaller(silence *fact.Fact) bool {
	return !c.Entities[silence.Entity].IsTraced && slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool {
		isOfCaller := slices.Contains(c.Entities[f.Entity].Dependencies, silence.Entity)
		return f.IsAlert() && isOfCaller && f.Onset.Sub(silence.Onset).Abs() <= evidence.MaxSpread
	})
}

// showsHarm reports whether the work of a service or the calls to it are harmed, it is in a bad state, or an error names it.
func (c *Case) showsHarm(id string) bool {
	return slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool {
		isAlert := f.Source == fact.Detector || f.Source == fact.State
		isHarm := (f.Harm > 0 || isAlert || f.Symptom == fact.Errors) && f.Symptom != fact.ErrorLogs

		return f.IsClear() && (f.Entity == id && isHarm || slices.Contains(f.Mentions, id))
	})
}

// AddEntity adds an entity, or completes its description.
func (c *Case) AddEntity(id string, known cause.Entity) {
	e := c.Entities[id]
	e.Namespace = cmp.Or(e.Namespace, known.Namespace)
	e.IsTraced = e.IsTraced || known.IsTraced
	e.IsUnnamed = e.IsUnnamed || known.IsUnnamed

	if e.Kind == "" || e.Kind == evidence.Service {
		e.Kind = cmp.Or(known.Kind, e.Kind)
	}

	c.Entities[id] = e
}

// AddDependency records that an entity uses another one. It ignores empty IDs.
func (c *Case) AddDependency(user, id string) {
	if e := c.Entities[user]; user != "" && id != "" && user != id && !slices.Contains(e.Dependencies, id) {
		e.Dependencies = append(e.Dependencies, id)
		c.Entities[user] = e
	}
}

// addNamedDependencies adds the dependencies of its author that the quote of a fact names, unless they work. Package diff finds only
// addresses, because the name of any entity would also match tables and users.
func (c *Case) addNamedDependencies(f *fact.Fact) {
	// Each line of an access log names the backend.
	if f.Quote == "" || fact.IsAccessLog(f.Quote) {
		return
	}

	author := cmp.Or(f.Caller, f.Entity)

	for _, id := range c.Entities[author].Dependencies {
		works := slices.ContainsFunc(c.Facts, func(w *fact.Fact) bool { return w.Symptom == fact.Working && w.Caller == author && w.Entity == id })

		if !works && id != f.Entity && !slices.Contains(f.Mentions, id) && c.names(f, id) {
			f.Mentions = append(f.Mentions, id)
		}
	}
}

// names reports whether the quote of a fact has the host or the product of an entity.
func (c *Case) names(f *fact.Fact, id string) bool {
	system, host, _ := strings.Cut(entity.ServiceName(id), "@")
	isBroker := func(other string) bool { return entity.ServiceName(other) == system }

	switch {
	case c.Entities[id].Kind == evidence.Host, system == entity.ServiceName(cmp.Or(f.Caller, f.Entity)):
		return false
	case host != "" && wordmatch.ContainsName(f.Quote, host):
		return true
	case f.Caller != "" && strings.HasPrefix(entity.ServiceName(f.Entity), system+"@"):
		return false // the error of a call names the product of its own target
	case c.Entities[id].Kind == evidence.Queue && slices.ContainsFunc(f.Mentions, isBroker):
		return false // the error is about the broker, and not about one of its queues
	}

	return wordmatch.ContainsName(f.Quote, system)
}

// assignUnnamedCall gives a call whose spans name no target to the entity that the ledger charges for it, or else to the caller.
func (c *Case) assignUnnamedCall(f *fact.Fact) {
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
func (c *Case) addSharedNodes() {
	byNode := map[string][]string{}

	for _, f := range c.Facts {
		node := SuspectHost(c.Scene, f.Confined, f.Replica)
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

// InstancesOf returns the instances of an entity.
func InstancesOf(s *evidence.Snapshot, id string) []evidence.Instance {
	for _, e := range s.Entities {
		if e.ID == id {
			return e.Instances
		}
	}

	return nil
}

// HasOtherInstance reports whether a service has an instance besides the given one.
func (c *Case) HasOtherInstance(id, instance string) bool {
	isOther := func(i evidence.Instance) bool { return i.ID != instance }
	return c.Entities[id].Kind == evidence.Service && slices.ContainsFunc(InstancesOf(c.Scene, id), isOther)
}

// SuspectHost returns the host of the only faulty instance of an entity. It returns "" if the host is unknown, or if a healthy
// instance runs there too, because the host then does not explain the difference.
func SuspectHost(s *evidence.Snapshot, id, faulty string) string {
	instances := InstancesOf(s, id)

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

func (c *Case) hasCharges() bool {
	return slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool { return f.Source == fact.Ledger })
}
