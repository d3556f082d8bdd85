package rca

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/change"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/group"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/owner"
	"github.com/triflow/triflow/pkg/rca/symptom"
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

func (d *Detection) follows(effect, cause *Run) string {
	switch {
	case effect.fault != nil && cause.fault != nil:
		return d.relations.Follows(effect.latest, cause.latest)
	case effect.uncharged != nil && cause.uncharged != nil:
		return d.uncharged.Follows(*effect.uncharged, *cause.uncharged)
	case effect.conditions != nil && cause.conditions == nil && cause.Detected == 0:
		return d.conditionFollows(effect, cause.undiagnosed())
	case effect.Detected != 0:
		return d.workFollows(effect, cause)
	}

	return ""
}

// conditionFollows links a condition, or a silence that may be lost telemetry.
func (d *Detection) conditionFollows(r *Run, cause Incident) string {
	explains := d.conditions.explains
	if r.TelemetryLost {
		explains = d.conditions.explainsSilence
	}

	for _, c := range r.conditions {
		if explains(cause, c) {
			return "the fault disturbs " + entity.ServiceName(c.Entity) + ", which calls connect with it"
		}
	}

	return ""
}

// workFollows links the harm to background work or to a replica, and a new error log.
func (d *Detection) workFollows(effect, cause *Run) string {
	start, fault := effect.Window.Fault.Start, cause.Window.Fault
	isMinor := effect.Severity == incident.Info

	// Metrics and states are sent once a minute by default.
	beganWith := func(onset evidence.Time) bool { return start.Sub(onset).Abs() <= baseline.Smoothing }
	isTogether := beganWith(fault.Start) || beganWith(cause.Returned)

	overlaps := effect.Window.Fault.End >= fault.Start && start.Sub(fault.End) <= baseline.Propagation
	if cause.Chronic || !overlaps || !isTogether && (!isMinor || start < fault.Start) {
		return ""
	}

	service := effect.Episodes[0].Entity

	for _, id := range cause.Impact.Entities {
		if relation := d.graph.Relation(service, id); relation != "" {
			return "the alerts overlap in time, and " + relation
		}
	}

	// A store or a job that only sends logs has no known calls.
	if isMinor && isTogether && !d.graph.Has(service) && incident.MayShareNamespace(service, cause.Episodes[0].Entity) {
		return "the alerts began at the same time, in the same namespace"
	}

	return ""
}

// IncidentFollows implements group.Evidence.
func (g *Grouping) IncidentFollows(effect, cause *group.Incident) string {
	a, b := g.Findings[effect], g.Findings[cause]
	if a == nil || b == nil || a.Chronic || b.Chronic {
		return ""
	}

	if a.lead != nil && a.lead.conditions != nil && b.lead.conditions == nil && len(b.Diagnosis.Causes) > 0 {
		if reason := g.detection.conditionFollows(a.lead, b.Incident); reason != "" {
			return reason
		}
	}

	if a.hasStateOf(b) || g.haveSameCause(effect, cause) {
		return "the diagnosis traces the harm to " + entity.ServiceName(causeOf(b.Incident))
	}

	if reason := g.detection.sharedPlace(a, b); reason != "" && beganTogether(effect, cause) {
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

// haveSameCause reports whether an incident is traced to the cause of a related one, or is tied with it. They must have begun
// together, unless the ledger charges them to different owners. Further harm of one owner is a new fault.
func (g *Grouping) haveSameCause(effect, cause *group.Incident) bool {
	a, b := g.Findings[effect], g.Findings[cause]

	id := causeOf(b.Incident)

	// Minor harm has few facts, so its ranking is less certain. It may be a part of other harm of its kind.
	isMinor := a.Severity == incident.Info && a.Episodes[0].Kind == b.Episodes[0].Kind
	isSuspect := func(c Cause) bool { return c.Entity == id && (c.Tied || isMinor) }
	isCandidate := causeOf(a.Incident) == id || slices.ContainsFunc(a.Diagnosis.Causes, isSuspect)

	if id == "" || !isCandidate || causeOf(a.Incident) != id && !g.detection.areRelated(a, b) {
		return false
	}

	first, second := b.charged(), a.charged()
	hasSpread := first != nil && second != nil && first.Owner != second.Owner && !first.IsBackgroundOf(second) && first.Reaches(second)

	return beganTogether(effect, cause) || hasSpread
}

// charged returns the fault of the leading run of f, or nil.
func (f *Finding) charged() *owner.Fault {
	if f.lead == nil {
		return nil
	}

	return f.lead.latest
}

func (d *Detection) areRelated(a, b *Finding) bool {
	return d.graph.Relation(a.Episodes[0].Entity, b.Episodes[0].Entity) != ""
}

// sharedPlace returns a clause if the calls of two findings fail to connect to one address, or if their only faulty replicas
// run on one node. Otherwise it returns "".
func (d *Detection) sharedPlace(a, b *Finding) string {
	if len(a.Diagnosis.Causes) == 0 || len(b.Diagnosis.Causes) == 0 {
		return ""
	}

	x, y := &a.Diagnosis.Causes[0], &b.Diagnosis.Causes[0]

	address, err := netip.ParseAddrPort(symptom.AddressIn(x.ErrorText))
	if err == nil && !address.Addr().IsLoopback() && address.String() == symptom.AddressIn(y.ErrorText) {
		return "the calls of both fail to connect to the same address"
	}

	if len(x.Instances) == 1 && len(y.Instances) == 1 {
		if node := hostOf(d.snapshot, x.Entity, x.Instances[0]); node != "" && node == hostOf(d.snapshot, y.Entity, y.Instances[0]) {
			return "the faulty replicas of both run on " + node
		}
	}

	return ""
}

// hides reports whether the owner of one finding may be charged in place of the owner of another, which lies behind it and
// has harm at the same time.
func (d *Detection) hides(front, behind *Finding) bool {
	a, b := front.charged(), behind.charged()
	if a == nil || b == nil || a.Owner == b.Owner {
		return false
	}

	other := behind.Diagnosis.Facts.Entities[b.Owner]

	isStore := other.Kind == evidence.Database && !other.IsTraced
	if isStore && front.Diagnosis.Facts.HasHiddenStore(a.Owner) && a.SharesNamespace(b) && owner.BeganTogether(a, b) {
		return true
	}

	if !a.LacksSpans(d.snapshot) || !d.graph.Reaches(a.Owner, b.Owner) {
		return false
	}

	return a.Reaches(b) && !a.IsBackgroundOf(b) || b.Reaches(a) && !b.IsBackgroundOf(a)
}

func beganTogether(a, b *group.Incident) bool {
	return a.Range().Overlaps(b.Range()) && a.Range().Start.Sub(b.Range().Start).Abs() <= baseline.Smoothing
}

// haveSameChange reports whether two incidents overlap and have one Kubernetes object at fault, such as a
// ConfigMap of several workloads, or one release.
func haveSameChange(later, earlier Incident) bool {
	if len(earlier.Diagnosis.Causes) == 0 || len(later.Diagnosis.Causes) == 0 || later.Window.Fault.Start < earlier.Window.Fault.Start {
		return false
	}

	a, b := earlier.Diagnosis.Causes[0], later.Diagnosis.Causes[0]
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
