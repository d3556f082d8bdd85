package rca

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/state"
)

// maxStateLead is how long before a fault a bad state may begin and still explain it. Large systems
// always have some chronic states.
const maxStateLead = 15 * time.Minute

// states is the result of state.Find.
type states []state.Period

func findStates(s *evidence.Snapshot, m Model) states {
	return state.Find(s, m.knowledge())
}

// in returns the bad states that overlap r.
func (all states) in(r evidence.Range) states {
	return slices.DeleteFunc(slices.Clone(all), func(p state.Period) bool { return p.Severity == "" || !p.Range.Overlaps(r) })
}

// leadingTo returns the bad states that overlap a fault and did not begin long before it.
func (all states) leadingTo(fault evidence.Range) (recent states) {
	for _, p := range all.in(fault) {
		if fault.Start.Sub(p.Range.Start) <= maxStateLead {
			recent = append(recent, p)
		}
	}
	return recent
}

// stateGroup is a run that consists of bad states. It has no baseline.
type stateGroup struct {
	incident.Incident
	own states // those of the entity that has the fault
	// maxPause is the time after its end in which another state continues the group.
	maxPause time.Duration
}

// interrupts reports whether the entity of g is the cause of an incident, and its containers run only briefly. Each
// crash is then harm of its own.
func (g *stateGroup) interrupts(i Incident) bool {
	restarts := slices.ContainsFunc(g.own, func(p state.Period) bool { return state.Restarts(p.Symptom) })

	return restarts && g.belongsTo(i) && causeOf(i) == g.own[0].Entity
}

// group joins the bad states of an entity that overlap or follow each other closely. The states of
// the services on a node that is not ready belong to that node.
func (all states) group(s *evidence.Snapshot) (groups []*stateGroup) {
	latest := map[string]*stateGroup{}
	bad := all.in(evidence.Range{End: s.Range.End})
	for _, p := range bad {
		if followsStop(p.Symptom) && all.wasStopped(s, p.Entity, p.Range) {
			continue
		}

		owner := cmp.Or(bad.failedNode(s, p), p.Entity)
		g := latest[owner]
		if g == nil || p.Range.Start.Sub(g.Window.Fault.End) > g.maxPause {
			g = &stateGroup{}
			g.Window.Fault = p.Range
			latest[owner] = g
			groups = append(groups, g)
		}
		if p.Entity == owner {
			g.own = append(g.own, p)
		}

		g.maxPause = state.MaxPause
		if p.Resolved {
			g.maxPause = baseline.Propagation
		}

		g.Window.Fault.End = max(g.Window.Fault.End, p.Range.End)
		g.Ongoing = g.Ongoing || p.Ongoing
		g.Severity = incident.MaxSeverity(g.Severity, incident.Severity(p.Severity))
		g.Episodes = append(g.Episodes, incident.Episode{Kind: p.Symptom, Entity: p.Entity, Range: p.Range, Ongoing: p.Ongoing})
		g.Impact.Add(p.Entity)
	}
	return slices.DeleteFunc(groups, func(g *stateGroup) bool { return len(g.own) == 0 })
}

// followsStop reports whether a state is expected of a stopped entity. A drained node may be shut down,
// a finished pod answers no scrapes, and a suspended CronJob does not run again.
func followsStop(kind fact.Symptom) bool {
	return slices.Contains([]fact.Symptom{fact.NodeNotReady, fact.FailedScrapes, fact.FailedJob, fact.MissedJob}, kind)
}

// wasStopped reports whether a state or an event shows that an entity was stopped on purpose in r or
// shortly before.
func (all states) wasStopped(s *evidence.Snapshot, entity string, r evidence.Range) bool {
	const maxDrain = 10 * time.Minute
	r.Start = r.Start.Add(-maxDrain)
	if change.WasDeleted(s, entity, r) {
		return true
	}

	return all.has(entity, fact.Stopped, r) || slices.ContainsFunc(s.Changes, func(c evidence.Change) bool {
		grows := strings.HasPrefix(c.Description, "Scaled up") || strings.HasSuffix(c.Description, "above target")
		return c.Entity == entity && c.Kind == evidence.Scale && c.Reason != "" && !grows && r.Contains(c.Time)
	})
}

func (all states) has(entity string, kind fact.Symptom, r evidence.Range) bool {
	return slices.ContainsFunc(all, func(p state.Period) bool { return p.Entity == entity && p.Symptom == kind && p.Range.Overlaps(r) })
}

// failedNode returns a node of the entity of p that was not ready when p began, or "".
func (all states) failedNode(s *evidence.Snapshot, p state.Period) string {
	onset := evidence.Range{Start: p.Range.Start, End: p.Range.Start.Add(time.Minute)}
	for _, e := range s.Entities {
		for _, i := range e.Instances {
			if e.ID == p.Entity && all.has(i.Host, fact.NodeNotReady, onset) {
				return i.Host
			}
		}
	}
	return ""
}

// belongsTo reports whether the first cause of i has the states of g or explains them.
func (g *stateGroup) belongsTo(i Incident) bool {
	if len(i.Diagnosis.Causes) == 0 || !i.Window.Fault.Overlaps(g.Window.Fault) {
		return false
	}

	cause, lead := i.Diagnosis.Causes[0], i.Window.Fault.Start.Sub(g.Window.Fault.Start)
	if cause.Entity == g.own[0].Entity {
		lacksResource := cause.Mechanism == knowledge.Disk || cause.Mechanism == knowledge.Memory
		isDown := g.own[0].Symptom == fact.FailedScrapes && lead <= time.Minute
		return lead <= maxStateLead && (g.Severity != incident.Info || lacksResource || isDown)
	}
	// A state that outlasts the incident is a fault of its own.
	return lead <= time.Minute && slices.Contains(cause.Affected, g.own[0].Entity) && (i.Ongoing || !g.Ongoing)
}
