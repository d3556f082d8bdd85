package change

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
)

// support is the evidence that connects a changed field with a fault. A greater value is stronger.
type support int

const (
	// cleared means that the order of events or the problem rules the field out.
	cleared support = iota
	// possible means that nothing rules the field out, but that it seldom leads to such a fault or has no known
	// relation to the cause. No other cause is confirmed beside it, unless that is an edit with direct evidence.
	possible
	// coincident means that the field can cause such a fault, and the fault began when the edit took effect.
	coincident
	// compared means that the instances with the edit were found faulty.
	compared
	// direct means that a problem, an error or the failed spans show the field or its value.
	direct
)

// assessment is the part that one field of an edit has in a fault.
type assessment struct {
	edit *evidence.Edit
	// field has no path if the edit has no fields.
	field    kube.FieldChange
	relation relation
	support  support
	fit      fit
	reason   string
}

// compare orders assessments from the weakest to the strongest.
func (x assessment) compare(y assessment) int {
	// Instances differ in all fields of an edit, so their comparison says less about one field than its fit.
	level := func(s support) support {
		if s == compared {
			return coincident
		}
		return s
	}

	if x.support == direct && y.support == direct {
		return 0
	}
	return cmp.Or(cmp.Compare(level(x.support), level(y.support)), cmp.Compare(x.fit, y.fit))
}

// assessEdits assesses each field of the recent edits that can reach the cause, in the order of the edits. An edit that
// affects several entities is assessed for each.
func (a *analysis) assessEdits(reach map[string]bool) (all []assessment) {
	end := max(a.diagnosis.Window.Fault.End, a.onset.Add(evidence.Propagation))

	for i := range a.snapshot.Edits {
		e := &a.snapshot.Edits[i]
		if !reach[e.Entity] || e.At() > end && e.UndoneRevert.IsZero() {
			continue
		}

		isOld := a.onset.Sub(e.At()) > Lookback
		isRoutine := e.Operation == kube.Created && !e.ReplacesObject() || e.Operation == kube.Restarted

		for _, next := range a.assess(e) {
			if next.support > possible || !isRoutine && (next.support > cleared || !isOld) {
				all = append(all, next)
			}
		}
	}
	return all
}

// assess returns an assessment for each field of e.
func (a *analysis) assess(e *evidence.Edit) (all []assessment) {
	named, isNamed := a.fieldOfProblem(e)
	t, r := a.timingOf(e), a.relationOf(e)

	fields := fieldsOf(e.Edit)
	if isNamed && !slices.Contains(fields, named) {
		fields = append(slices.Clip(fields), named)
	}

	for _, f := range fields {
		next := assessment{edit: e, field: f, relation: r, fit: a.fitOf(e, f, r)}

		switch {
		case e.At().Sub(a.onset) > 2*evidence.Resolution:
			next.reason = fmt.Sprintf("The fault began %s before this change.", e.At().Sub(a.onset).Round(time.Second))
		case a.isOverwritten(e, f):
			next.reason = "A later change replaced this one before the fault began."
		case isNamed && f == named:
			next.support = direct
			next.reason = a.problem.Message
		default:
			next.support, next.reason = a.supportOf(next, t)
		}

		all = append(all, next)
	}
	return all
}

// timing relates the time at which an edit took effect to the onset of the fault.
type timing struct {
	// objection is set if the edit was not in effect at the onset.
	objection string
	// isLate is true if the entity had no symptoms for some time with the edit.
	isLate bool
	// comparison is set if the diagnosis implicates the instances with the edit.
	comparison string
}

func (a *analysis) timingOf(e *evidence.Edit) timing {
	if comparison := a.comparison(e); comparison != "" {
		return timing{comparison: comparison}
	}

	switch effects, isInEffect := a.firstEffects(e); {
	case !isInEffect:
		return timing{objection: "No container has started since this change, so it is not in effect."}
	case a.onset <= effects.Start:
		return timing{objection: "The fault began before this change took effect."}
	default:
		return timing{isLate: a.onset > effects.End}
	}
}

// supportOf returns the support of a field that the problem does not name, with its reason.
func (a *analysis) supportOf(s assessment, t timing) (support, string) {
	e, p := s.edit, a.problem
	name := entity.ServiceName(e.Entity)

	isOwn := s.relation >= addressed
	isClient := p == nil && slices.Contains(a.cause.Path, e.Entity)
	isRefused := effectOf(e.Edit, s.field) == access && s.fit > unusual

	var trace string

	switch {
	case e.Operation == kube.Deleted && e.Object.Kind == "Service" && a.failsLookupOf(e.Object):
		trace = "The lookup of its name fails."
	case isOwn, isClient && effectOf(e.Edit, s.field) == behavior:
		trace = a.traceOf(e, s.field, t)
	case a.calls(a.cause.Entity, e.Entity) && !t.isLate && namesSetting(s.field, a.errors):
		trace = quotedSetting
	case s.relation == forwarding && !t.isLate && namesHeader(s.field, a.errors):
		trace = quotedSetting
	}

	isRelated := s.relation > forwarding || isRefused || trace != ""
	hasFixedFields := p != nil && !dependsOnProcess(p.Reason) && (p.Field != "" || p.Reason != kube.RejectedPod && p.Reason != kube.Unschedulable)

	switch {
	case hasFixedFields && isProcessSetting(e.Edit, s.field):
		return cleared, "The problem of " + p.Object.String() + " does not concern the changed fields."
	case t.objection != "":
		return cleared, t.objection
	case trace != "" && !hasFixedFields:
		return direct, trace
	case t.isLate && !isRelated:
		return cleared, fmt.Sprintf("The fault does not arise in %s, and began %s after this change.", name, a.onset.Sub(e.At()).Round(time.Second))
	case t.isLate:
		return cleared, fmt.Sprintf("%s had no symptoms for %s after this change.", name, a.onset.Sub(e.At()).Round(time.Second))
	case !isRelated && s.relation == forwarding:
		return possible, fmt.Sprintf("The failed calls pass through %s, and the fault began when this change took effect.", name)
	case !isRelated:
		return possible, fmt.Sprintf("This change took effect when the fault began, but the fault does not arise in %s.", name)
	case s.fit == unusual, hasFixedFields:
		return possible, "This change took effect when the fault began, but its fields seldom lead to such a fault."
	case s.relation == competing && !isRefused:
		return coincident, fmt.Sprintf("%s is a client of %s, whose fault began when this change took effect.", name, entity.ServiceName(a.cause.Entity))
	case s.relation == migrating:
		return coincident, fmt.Sprintf("%s uses the same database, and the statement began to fail when it ran.", name)
	case s.relation == preceding:
		return coincident, "The calls began to time out when this change of their resolver took effect."
	case e.Workload.Target.Joined != "":
		return coincident, fmt.Sprintf("The Service %s selects its pods too, and the fault began when they started.", e.Workload.Target.Joined)
	case effectOf(e.Edit, s.field) == noReplicas:
		return direct, "No pod is left to answer."
	case e.Operation == kube.Restarted:
		return coincident, "Credentials have been refused since then."
	case t.comparison != "":
		return compared, t.comparison
	case s.relation == addressed && !e.Resolver:
		return coincident, fmt.Sprintf("The affected calls go to the address of %s, and the fault began when this change took effect.", name)
	}
	return coincident, "The fault began when this change took effect."
}

// isOverwritten reports whether a field of e was edited again before the fault began, or its ConfigMap is a part of a
// replacement that another edit describes.
func (a *analysis) isOverwritten(e *evidence.Edit, f kube.FieldChange) bool {
	for i := range a.snapshot.Edits {
		other := &a.snapshot.Edits[i]
		if other.Entity != e.Entity {
			continue
		}
		if other != e && describesReplacement(other, e, f) {
			return true
		}

		if other.Object != e.Object || !other.Time.After(e.Time) || other.At() > a.onset {
			continue
		}

		if e.Operation == kube.Deleted && other.ReplacesObject() {
			return true
		}

		for _, later := range fieldsOf(other.Edit) {
			if later.Path == f.Path && (later.Line == f.Line || later.Line == 0 || f.Line == 0) {
				return true
			}
		}
	}
	return false
}

// describesReplacement reports whether r compares two ConfigMaps, and a field of e only creates, deletes or selects one.
func describesReplacement(r, e *evidence.Edit, f kube.FieldChange) bool {
	switch {
	case r.Replaces == "":
		return false
	case e.Object.Kind != "ConfigMap":
		return f.Before == r.Replaces && f.After == r.Object.Name
	case e.Operation == kube.Created:
		return e.Object == r.Object
	}
	return e.Operation == kube.Deleted && e.Object.Name == r.Replaces
}

// comparison returns the assessment with which the diagnosis implicates the instances that have e, or "".
func (a *analysis) comparison(e *evidence.Edit) string {
	start := firstStart(a.snapshot, e)

	for _, c := range a.diagnosis.Changes {
		if !c.Implicated || c.Entity != e.Entity || e.Entity != a.cause.Entity {
			continue
		}

		isRollout := c.Kind == evidence.Deploy && rolloutOf(a.snapshot, c.Change) == e

		// A new instance has all edits that waited for its start.
		isSameStart := needsStart(e) && start != nil && c.Time == start.Time && (e.AtStart || rolloutOf(a.snapshot, *start) == e)

		if c.Edit == e || isRollout || isSameStart {
			return c.Assessment
		}
	}
	return ""
}

// mostSupported returns the fields of one change that have the most support and that the evidence does not distinguish,
// the more specific ones first. Of equal changes, it selects the last before the fault. It returns nil if no field is
// at least coincident.
func (a *analysis) mostSupported(all []assessment) (suspects []assessment) {
	var best assessment
	for _, next := range all {
		order := cmp.Or(next.compare(best), cmp.Compare(next.support, best.support))
		if next.support >= coincident && (order > 0 || order == 0 && a.precedesFault(next.edit)) {
			best = next
		}
	}

	if best.edit == nil {
		return nil
	}

	for _, next := range all {
		// An object that several workloads use is assessed for each.
		isOtherWorkload := next.relation != best.relation && next.relation != unrelated && next.edit.Object != best.edit.Object
		isDistinct := next.edit.Entity == best.edit.Entity || isOtherWorkload && best.support != direct

		if next.compare(best) == 0 && isDistinct && isSameChange(next.edit, best.edit) {
			suspects = append(suspects, next)
		}
	}

	// The fields that a problem names lead to each other, as a claim and the volume that uses it do.
	if best.support == direct && a.problem != nil && best.reason == a.problem.Message {
		return []assessment{best}
	}

	slices.SortStableFunc(suspects, func(x, y assessment) int {
		return cmp.Or(cmp.Compare(y.relation, x.relation), cmp.Compare(effectOf(x.edit.Edit, x.field), effectOf(y.edit.Edit, y.field)))
	})
	return suspects
}

// precedesFault reports whether e was made before the end of the window in which the harm began.
func (a *analysis) precedesFault(e *evidence.Edit) bool {
	return e.At().Sub(a.onset) <= evidence.Resolution
}

// origins replaces each suspect that a controller has written by the fields of the edit to which it reacted. It keeps the
// suspect if that edit is unknown.
func (a *analysis) origins(suspects []assessment) (all []assessment) {
	for _, s := range suspects {
		for _, origin := range a.originsOf(s) {
			if !slices.ContainsFunc(all, func(o assessment) bool { return o.edit == origin.edit && o.field == origin.field }) {
				all = append(all, origin)
			}
		}
	}
	return all
}

func (a *analysis) originsOf(s assessment) []assessment {
	var origin *evidence.Edit
	for i := range a.snapshot.Edits {
		if e := &a.snapshot.Edits[i]; e.Entity == s.edit.Entity && e.Operation == kube.Updated && reactsTo(s.edit, e) {
			origin = e
		}
	}

	if origin == nil {
		return []assessment{s}
	}

	// The controller has usually copied the new value.
	var copied, all []assessment

	for _, f := range fieldsOf(origin.Edit) {
		next := s
		next.edit = origin
		next.field = f
		all = append(all, next)

		if f.After != "" && strings.Contains(s.field.After, f.After) && (f.After == s.field.After || !strings.Contains(s.field.Before, f.After)) {
			copied = append(copied, next)
		}
	}

	if len(copied) > 0 {
		return copied
	}
	return all
}
