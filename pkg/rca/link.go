package rca

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/group"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// Explainer returns the result of Detection.Explain for the parts of an incident, or nil if that is not available.
type Explainer func(parts []Part, of *group.Incident) *Finding

// Grouping is the result of Detection.Group. It implements group.Evidence, and is not safe for concurrent use.
type Grouping struct {
	Incidents []*group.Incident
	// Findings lacks the incidents that have no observed alert or no explanation.
	Findings map[*group.Incident]*Finding

	detection *Detection
	links     map[[2]int]string
	// explained has the parts for which each incident was last explained.
	explained map[*group.Incident][]Part
}

// Group assigns new alerts to incidents, as group.Assign does, and explains each incident. It then merges the incidents
// that have not paged with those that their diagnoses link them to. The observations of all alerts must come from d.
func (d *Detection) Group(incidents []*group.Incident, added []*group.Member, explain Explainer) *Grouping {
	g := &Grouping{
		Findings: map[*group.Incident]*Finding{}, detection: d, links: map[[2]int]string{}, explained: map[*group.Incident][]Part{},
	}

	for _, i := range append([]*group.Incident{{Members: added}}, incidents...) {
		for _, m := range i.Members {
			if m.Observation != nil {
				m.Entities = d.Runs[m.Observation.Run].Impact.Entities
			}
		}
	}

	g.Incidents = group.Assign(incidents, added, g)
	g.Explain(explain)

	g.Incidents = group.Assign(g.Incidents, nil, g)
	g.Explain(explain)

	return g
}

// Explain updates the findings of the incidents whose alerts have changed. Those that have yet to page come first.
func (g *Grouping) Explain(explain Explainer) {
	incidents := slices.Clone(g.Incidents)
	slices.SortStableFunc(incidents, func(a, b *group.Incident) int { return cmp.Compare(oneIf(b.IsPageDue()), oneIf(a.IsPageDue())) })

	for _, i := range incidents {
		parts := PartsOf(i)
		if slices.Equal(parts, g.explained[i]) {
			continue
		}

		g.explained[i] = parts

		if len(parts) == 0 {
			delete(g.Findings, i)
		} else if found := explain(parts, i); found != nil {
			g.Findings[i] = found
			setObject(i, found)
		}
	}
}

// PartsOf returns the runs of the observed alerts of an incident, in their order.
func PartsOf(i *group.Incident) (parts []Part) {
	for _, m := range i.Members {
		if m.Observation == nil {
			continue
		}

		at := slices.IndexFunc(parts, func(p Part) bool { return p.Run == m.Observation.Run })
		if at < 0 {
			parts = append(parts, Part{Run: m.Observation.Run, Start: m.Range.Start})
		} else {
			parts[at].Start = min(parts[at].Start, m.Range.Start)
		}
	}

	slices.SortFunc(parts, func(a, b Part) int { return cmp.Compare(a.Run, b.Run) })

	return parts
}

func setObject(i *group.Incident, found *Finding) {
	if len(found.Diagnosis.Causes) == 0 {
		return
	}

	c := &found.Diagnosis.Causes[0]
	for _, m := range i.Members {
		m.Object = ProblemObject(c.Object, string(c.Problem), c.Cluster)
	}
}

// ProblemObject returns group.Member.Object for the fields of a cause.
func ProblemObject(o kube.Object, problem, cluster string) string {
	if problem == "" {
		return ""
	}

	return strings.TrimSpace(o.String() + " " + cluster)
}

// RunFollows implements group.Evidence.
func (g *Grouping) RunFollows(effect, cause int) string {
	key := [2]int{effect, cause}

	reason, isKnown := g.links[key]
	if !isKnown {
		reason = g.detection.follows(&g.detection.Runs[effect], &g.detection.Runs[cause])
		g.links[key] = reason
	}

	return reason
}

// IncidentFollows implements group.Evidence.
func (g *Grouping) IncidentFollows(effect, cause *group.Incident) string {
	a, b := g.Findings[effect], g.Findings[cause]
	if a == nil || b == nil || a.Chronic || b.Chronic {
		return ""
	}

	if a.hasStateOf(b) || a.isSymptomOf(b) || g.haveSameCause(effect, cause) {
		return "the diagnosis traces the harm to " + entity.ServiceName(causeOf(b.Incident))
	}

	if reason := g.detection.sharedPlace(a, b); reason != "" && g.beganTogether(effect, cause) {
		return reason
	}

	if g.detection.hides(a, b) || g.detection.hides(b, a) {
		return "the spans of the harmed requests end before they reach the owner of the other alert"
	}

	if haveSameChange(a.Incident, b.Incident) {
		return "the diagnosis traces the harm to the same change"
	}

	return ""
}

// hasStateOf reports whether f is a bad state that the cause of another finding has or explains.
func (f *Finding) hasStateOf(other *Finding) bool {
	if other.lead == nil || other.lead.states != nil && f.Window.Fault.Start < other.Window.Fault.Start {
		return false
	}

	return slices.ContainsFunc(f.states, func(g *stateGroup) bool {
		return g == f.lead.states && g.belongsTo(other.Incident) || g.interrupts(f.Incident) && g.interrupts(other.Incident)
	})
}

// isSymptomOf reports whether f is a minor signal on which the cause of another finding rests, as a crash does on a leak.
func (f *Finding) isSymptomOf(other *Finding) bool {
	if f.lead == nil || f.lead.signal == nil || f.Severity != incident.Info || len(other.Diagnosis.Causes) == 0 {
		return false
	}

	s, first := f.lead.signal, other.Diagnosis.Causes[0]
	isEvidence := slices.ContainsFunc(first.Evidence, func(o fact.Fact) bool { return o.Symptom == s.Kind && o.Entity == s.Entity })

	return first.Entity == s.Entity && isEvidence && other.Window.Fault.Start.Sub(s.Range.End) <= baseline.Smoothing && s.Range.Start < other.Window.Fault.End
}

// haveSameCause reports whether an incident is traced to the cause of a related one, or is tied with it. They must have begun
// together, unless the ledger charges them to different owners on one path. Further harm of one owner is a new fault.
func (g *Grouping) haveSameCause(effect, cause *group.Incident) bool {
	a, b := g.Findings[effect], g.Findings[cause]

	id := causeOf(b.Incident)

	isSuspect := func(c Cause) bool { return c.Entity == id && c.Tied }
	isCandidate := causeOf(a.Incident) == id || slices.ContainsFunc(a.Diagnosis.Causes, isSuspect)

	if id == "" || !isCandidate || causeOf(a.Incident) != id && !g.detection.areRelated(a, b) {
		return false
	}

	if g.beganTogether(effect, cause) {
		return true
	}
	if !a.isCharged() || !b.isCharged() {
		return false
	}

	// The ranking only guesses which stores a service without spans for them uses, so a later harm needs known calls.
	first, second, graph := b.lead.site(), a.lead.site(), g.detection.graph
	isOnPath := graph.Reaches(second.owner, id) || graph.Reaches(id, second.owner)

	return isOnPath && first.owner != second.owner && second.beganDuring(first)
}

// isCharged reports whether the ledger has the leading harm of f.
func (f *Finding) isCharged() bool { return f.lead != nil && f.lead.latest != nil }

func (d *Detection) areRelated(a, b *Finding) bool {
	return d.graph.Relation(a.Episodes[0].Entity, b.Episodes[0].Entity) != ""
}

// sharedPlace returns a clause if the calls of two findings fail at one address or resolver, or if their only faulty replicas
// run on one node. Otherwise it returns "".
func (d *Detection) sharedPlace(a, b *Finding) string {
	if len(a.Diagnosis.Causes) == 0 || len(b.Diagnosis.Causes) == 0 {
		return ""
	}

	x, y := &a.Diagnosis.Causes[0], &b.Diagnosis.Causes[0]

	addressIn := func(c *Cause) string { return cmp.Or(fact.ResolverIn(c.ErrorText), fact.AddressIn(c.ErrorText)) }

	address, err := netip.ParseAddrPort(addressIn(x))
	if err == nil && !address.Addr().IsLoopback() && addressIn(x) == addressIn(y) {
		return "the calls of both fail at the same address"
	}

	if len(x.Instances) == 1 && len(y.Instances) == 1 {
		if node := explain.HostOf(d.snapshot, x.Entity, x.Instances[0]); node != "" && node == explain.HostOf(d.snapshot, y.Entity, y.Instances[0]) {
			return "the faulty replicas of both run on " + node
		}
	}

	return ""
}

// hides reports whether the owner of one finding may be charged in place of the owner of another, because it lacks the spans
// that would lead there.
func (d *Detection) hides(front, behind *Finding) bool {
	if !front.isCharged() || !behind.isCharged() {
		return false
	}

	a, b := front.lead.site(), behind.lead.site()
	if a.owner == b.owner {
		return false
	}

	store := behind.Diagnosis.Facts.Entities[b.owner]
	if store.Kind == evidence.Database && !store.IsTraced && front.Diagnosis.Facts.HasHiddenStore(a.owner) {
		return a.beganWith(b) && incident.MayShareNamespace(a.owner, b.service)
	}

	worst := front.lead.latest.shares[0]
	isUnanswered := worst.Hanging || worst.Kind == harm.Unanswered || a.waits && worst.largestCharge().Part == evidence.PartDependency
	isProxy := a.owner == a.service && spanclass.LacksRoute(worst.Entry.Operation)

	// The spans of waiting requests arrive late, so either harm may seem to begin first.
	isConcurrent := a.beganDuring(b) || b.beganDuring(a)

	return (isUnanswered || isProxy) && isConcurrent && d.graph.Reaches(a.owner, b.owner)
}

// beganTogether reports whether two explained incidents began together, within the uncertainty of their times.
func (g *Grouping) beganTogether(a, b *group.Incident) bool {
	// Metrics and states are sent once a minute by default.
	tolerance := baseline.Smoothing
	if g.Findings[a].isCharged() && g.Findings[b].isCharged() {
		tolerance = baseline.Propagation
	}

	return a.Range().Overlaps(b.Range()) && a.Range().Start.Sub(b.Range().Start).Abs() <= tolerance
}

// haveSameChange reports whether two incidents overlap and have one Kubernetes object at fault, such as a
// ConfigMap of several workloads, or one release. A guess must not hide the page for another fault.
func haveSameChange(later, earlier Incident) bool {
	if len(earlier.Diagnosis.Causes) == 0 || len(later.Diagnosis.Causes) == 0 || later.Window.Fault.Start < earlier.Window.Fault.Start {
		return false
	}

	a, b := earlier.Diagnosis.Causes[0], later.Diagnosis.Causes[0]
	if a.IsObjectGuessed || b.IsObjectGuessed {
		return false
	}

	isSameField := a.Object != kube.Object{} && a.Object == b.Object && a.Field == b.Field
	isSameChange := isSameField || change.HaveSameRelease(earlier.Diagnosis, later.Diagnosis)

	return isSameChange && (earlier.Ongoing || earlier.Window.Fault.Overlaps(later.Window.Fault))
}

// CauseOf returns the index of another incident from which all harm of an incident follows, or -1. Two incidents that have
// paged stay apart even then. Of two effects of one cause, the later follows the earlier.
func (g *Grouping) CauseOf(i *group.Incident) int {
	own := slices.Index(g.Incidents, i)

	for n, other := range g.Incidents {
		isOutlasted := other.Resolved != 0 && i.Resolved == 0
		if n == own || other.Dismissed != 0 || !other.HasPaged || isOutlasted || !g.follows(i, other) {
			continue
		}

		if !g.follows(other, i) || cmp.Or(cmp.Compare(other.Range().Start, i.Range().Start), cmp.Compare(own, n)) < 0 {
			return n
		}
	}

	return -1
}

func (g *Grouping) follows(effect, cause *group.Incident) bool {
	if g.IncidentFollows(effect, cause) != "" {
		return true
	}

	causes := PartsOf(&group.Incident{Members: cause.Deciding()})
	effects := PartsOf(&group.Incident{Members: effect.Deciding()})

	for _, e := range effects {
		if !slices.ContainsFunc(causes, func(c Part) bool { return c.Run != e.Run && g.RunFollows(e.Run, c.Run) != "" }) {
			return false
		}
	}

	return len(effects) > 0
}
