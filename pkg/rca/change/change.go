// Package change answers the fifth question of a diagnosis: what changed?
//
// It lists the changes that can reach the cause, each rollout once. On Kubernetes it also names the object and the
// field at fault: those of a problem that the watcher reports, or of the edit that led to the harm. It may go
// deeper than the earlier answers, but the harm, the owner and the mechanism stay as they are. All functions are
// deterministic and safe for concurrent use.
package change

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/result"
)

// maxProblemLead is how long before a fault a problem may begin and still explain it.
const maxProblemLead = 15 * time.Minute

// support is the evidence that connects an edit with a fault. A greater value is stronger.
type support int

const (
	cleared support = iota
	// coincident means that the field can cause such a fault, and the fault began when the edit took effect.
	coincident
	// compared means that the instances with the edit were found faulty.
	compared
	// direct means that the field is the one that a problem or an error names.
	direct
)

// assessment is the part that an edit has in a fault.
type assessment struct {
	edit    *evidence.Edit
	support support
	// field is the one that explains the fault best. It has no path for an object that was created or deleted.
	field  kube.FieldChange
	reason string
}

// analysis holds the state of one call to Explain.
type analysis struct {
	snapshot  *evidence.Snapshot
	senders   *baseline.Senders
	diagnosis result.Diagnosis
	cause     result.Cause
	// problem is the one that explains the fault of the cause, or nil.
	problem *evidence.Problem
	// errors has the error messages in the evidence of the cause, one per line.
	errors string
	// onset is the first sign of the fault.
	onset evidence.Time
}

// Explain returns d with the answer for its first cause. s is the result of WithEdits from which d was computed.
// It does not modify its arguments.
func Explain(s *evidence.Snapshot, d result.Diagnosis) result.Diagnosis {
	if len(d.Causes) == 0 {
		d.Changes = nearest(withoutRepeats(d.Changes), d.Window.Fault.Start)
		return d
	}

	a := &analysis{snapshot: s, diagnosis: d, cause: d.Causes[0], errors: errorsOf(d.Causes[0]), onset: d.Window.Fault.Start}
	if len(s.Edits) > 0 {
		a.senders = baseline.NewSenders(s)
	}

	a.problem = a.findProblem()
	if a.problem != nil {
		a.onset = min(a.onset, a.problem.Range.Start)
	}

	reach := a.reach()
	assessed := a.assessEdits(reach)
	guilty := a.mostSupported(assessed)

	d.Changes = a.list(reach, assessed, guilty)
	if guilty == nil && a.problem == nil {
		return d
	}

	d.Causes = slices.Clone(d.Causes)
	d.Causes[0] = a.tell(guilty, assessed)
	return d.Reassessed()
}

func errorsOf(c result.Cause) string {
	texts := []string{c.ErrorText}
	for _, o := range c.Evidence {
		texts = append(texts, o.ErrorText)
	}
	return strings.Join(texts, "\n")
}

// findProblem returns the problem that explains the mechanism of the cause, or nil. Of several, an established
// one is preferred, and then the one that began nearest to the fault.
func (a *analysis) findProblem() (best *evidence.Problem) {
	fault := a.diagnosis.Window.Fault
	distance := func(p *evidence.Problem) time.Duration { return p.Range.Start.Sub(fault.Start).Abs() }

	for i := range a.snapshot.Problems {
		p := &a.snapshot.Problems[i]
		isCurrent := p.Range.Overlaps(fault) && fault.Start.Sub(p.Range.Start) <= maxProblemLead
		if p.Entity != a.cause.Entity || !isCurrent || !isOutage(a.cause.Mechanism) {
			continue
		}

		// Pods that do not start are normal for some time, and harm no requests while others run.
		isPending := !p.Established && !stopsTraffic(p.Reason) && distance(p) > baseline.WarmUp
		if isPending {
			continue
		}

		if best == nil || p.Established && !best.Established || p.Established == best.Established && distance(p) < distance(best) {
			best = p
		}
	}
	return best
}

// reach returns the entities whose changes can reach the cause: itself, its hosts, its callers and its dependencies.
func (a *analysis) reach() map[string]bool {
	id := entity.Identified(a.cause.Entity)
	reach := map[string]bool{id: true, a.cause.Node: true}

	for _, onPath := range a.cause.Path {
		reach[onPath] = true
	}

	for _, e := range a.snapshot.Edges {
		if e.Caller == id || e.Callee == id {
			reach[e.Caller] = true
			reach[e.Callee] = true
		}
	}

	for _, e := range a.snapshot.Entities {
		// Without a call graph, any entity may depend on any other.
		reach[e.ID] = reach[e.ID] || len(a.snapshot.Edges) == 0 && slices.Contains(a.cause.Affected, e.ID)

		for _, i := range e.Instances {
			reach[i.Host] = reach[i.Host] || e.ID == id
		}
	}
	return reach
}

// assessEdits assesses each recent edit that can reach the cause once, for the entity where it has most support.
func (a *analysis) assessEdits(reach map[string]bool) (all []assessment) {
	for i := range a.snapshot.Edits {
		e := &a.snapshot.Edits[i]
		if !reach[e.Entity] || e.At() > max(a.diagnosis.Window.Fault.End, a.onset.Add(baseline.Propagation)) {
			continue
		}

		next := a.assess(e)
		if next.support == cleared && a.onset.Sub(e.At()) > faulttype.ChangeLookback {
			continue
		}

		same := slices.IndexFunc(all, func(o assessment) bool { return o.edit.Object == e.Object && o.edit.Time.Equal(e.Time) })
		if same < 0 {
			all = append(all, next)
		} else if next.support > all[same].support || e.Entity == a.cause.Entity && next.support == all[same].support {
			all[same] = next
		}
	}
	return all
}

func (a *analysis) assess(e *evidence.Edit) assessment {
	out := assessment{edit: e}
	isOwn := e.Entity == a.cause.Entity

	if e.At().Sub(a.onset) > 2*baseline.Resolution {
		out.reason = fmt.Sprintf("The fault began %s before this change.", e.At().Sub(a.onset).Round(time.Second))
		return out
	}
	if a.isOverwritten(e) {
		out.reason = "A later change replaced this one before the fault began."
		return out
	}

	if field, ok := a.fieldOfProblem(e); ok && isOwn {
		return assessment{edit: e, support: direct, field: field, reason: a.problem.Message}
	}

	field, canCause := a.suspectField(e)
	effects, isInEffect := a.firstEffects(e)
	out.field = field

	switch comparison := a.comparison(e); {
	case isOwn && comparison != "":
		out.support = compared
		out.reason = comparison
	case !isOwn && !a.isQuotedClient(e, field):
		out.reason = "The harm does not arise in " + entity.ServiceName(e.Entity) + "."
	case !canCause, a.problem != nil && !dependsOnProcess(a.problem.Reason):
		out.reason = "The changed fields do not lead to such a fault."
	case !isInEffect:
		out.reason = "No container has started since this change, so it is not in effect."
	case a.onset <= effects.Start:
		out.reason = "The fault began before this change took effect."
	case a.onset > effects.End && !isQuoted(field, a.errors):
		out.reason = fmt.Sprintf("%s had no symptoms for %s after this change.", entity.ServiceName(e.Entity), a.onset.Sub(e.At()).Round(time.Second))
	case isQuoted(field, a.errors):
		out.support = direct
		out.reason = "The error quotes the changed setting."
	case effectOf(e.Edit, field) == noReplicas:
		out.support = direct
		out.reason = "No pod is left to answer."
	default:
		out.support = coincident
		out.reason = "The fault began when this change took effect."
	}
	return out
}

// isOverwritten reports whether each field of e was edited again before the fault began.
func (a *analysis) isOverwritten(e *evidence.Edit) bool {
	rewritten := map[string]bool{}
	for _, later := range a.snapshot.Edits {
		if later.Object != e.Object || !later.Time.After(e.Time) || later.At() > a.onset {
			continue
		}

		for _, f := range fieldsOf(later.Edit) {
			rewritten[f.Path] = true
		}
	}
	return !slices.ContainsFunc(fieldsOf(e.Edit), func(f kube.FieldChange) bool { return !rewritten[f.Path] })
}

// fieldOfProblem returns the field of e that the problem of the cause names.
func (a *analysis) fieldOfProblem(e *evidence.Edit) (kube.FieldChange, bool) {
	p := a.problem
	if p == nil {
		return kube.FieldChange{}, false
	}

	// A new object explains only the problems that it has had from the start.
	if e.Operation == kube.Created {
		return kube.FieldChange{}, e.Object == p.Object && p.Range.Start.Sub(e.At()) <= baseline.Propagation
	}

	var concerned []kube.FieldChange
	for _, f := range fieldsOf(e.Edit) {
		if concerns(p, e.Edit, f) {
			concerned = append(concerned, f)
		}
	}
	if len(concerned) == 0 {
		return kube.FieldChange{}, false
	}

	// A new probe or reference has several fields.
	exact := slices.IndexFunc(concerned, func(f kube.FieldChange) bool { return f.Path == p.Field })
	named := slices.IndexFunc(concerned, func(f kube.FieldChange) bool { return strings.Contains(p.Message, `"`+f.After+`"`) })
	if exact >= 0 {
		return concerned[exact], true
	}
	return concerned[max(named, 0)], true
}

// suspectField returns the field of e that is most likely to have caused the fault, and whether it can have.
func (a *analysis) suspectField(e *evidence.Edit) (suspect kube.FieldChange, canCause bool) {
	// A specific effect that fits the mechanism says more than one that fits any, except for new code.
	preference := []effect{behavior, routing, fewerReplicas, lessMemory, lessCPU, noReplicas, code}

	best := -1
	for _, f := range fieldsOf(e.Edit) {
		effect := effectOf(e.Edit, f)
		if effect != none && isQuoted(f, a.errors) {
			return f, true
		}

		if order := slices.Index(preference, effect); effect.canCause(a.cause.Mechanism) && order > best {
			suspect = f
			best = order
		}
	}
	if best < 0 {
		return fieldsOf(e.Edit)[0], false
	}
	return suspect, true
}

// comparison returns the assessment with which the diagnosis implicates the instances of a rollout, or "".
func (a *analysis) comparison(e *evidence.Edit) string {
	for _, c := range a.diagnosis.Changes {
		if c.Implicated && (c.Edit == e || c.Kind == evidence.Deploy && rolloutOf(a.snapshot, c.Change) == e) {
			return c.Assessment
		}
	}
	return ""
}

// isQuotedClient reports whether e is an edit of the client of the cause whose new value the error quotes. The
// client then calls the wrong address, or with the wrong settings.
func (a *analysis) isQuotedClient(e *evidence.Edit, field kube.FieldChange) bool {
	isClient := len(a.cause.Path) > 1 && a.cause.Path[1] == e.Entity
	return isClient && a.problem == nil && effectOf(e.Edit, field) == behavior && isQuoted(field, a.errors)
}

// mostSupported returns the edit with the most support and, among those, the last before the fault. It returns nil if
// all are cleared.
func (a *analysis) mostSupported(all []assessment) (best *assessment) {
	for i := range all {
		next := &all[i]
		if next.support == cleared {
			continue
		}

		if best == nil || next.support > best.support || next.support == best.support && a.precedesFault(next.edit) {
			best = next
		}
	}
	return best
}

// precedesFault reports whether e was made before the end of the window in which the harm began.
func (a *analysis) precedesFault(e *evidence.Edit) bool {
	return e.At().Sub(a.onset) <= baseline.Resolution
}

// list returns the changes that can reach the cause, by time.
func (a *analysis) list(reach map[string]bool, assessed []assessment, guilty *assessment) (changes []result.Change) {
	for _, c := range withoutRepeats(a.diagnosis.Changes) {
		isStep := c.Edit != nil || rolloutOf(a.snapshot, c.Change) != nil
		isSignOfProblem := c.Kind == evidence.Event && a.problem != nil && c.Entity == a.problem.Entity && !c.Implicated
		if !isStep && !isSignOfProblem && (reach[c.Entity] || c.Implicated) {
			changes = append(changes, c)
		}
	}

	for i := range assessed {
		e := &assessed[i]
		if e.support == cleared && e.edit.Operation == kube.Created {
			continue
		}

		c := result.Change{Change: a.changeOf(e), Implicated: e == guilty, Assessment: e.reason}
		if e.support > cleared && e != guilty {
			c.Assessment = "This change is also close in time."
		}

		changes = append(changes, c)
	}
	return nearest(changes, a.diagnosis.Window.Fault.Start)
}

// changeOf returns an edit as a change whose first field is the suspect one.
func (a *analysis) changeOf(assessed *assessment) evidence.Change {
	e := *assessed.edit
	e.Fields = slices.Clone(e.Fields)
	if i := slices.Index(e.Fields, assessed.field); i > 0 {
		e.Fields = slices.Insert(slices.Delete(e.Fields, i, i+1), 0, assessed.field)
	}

	c := evidence.Change{Time: e.At(), Kind: kindOf(e.Edit), Entity: e.Entity, Description: e.String(), Edit: &e}
	for _, step := range a.snapshot.Changes {
		if step.Kind == evidence.Deploy && c.Kind == evidence.Deploy && rolloutOf(a.snapshot, step) == assessed.edit {
			c.Version = step.Version
			c.Previous = step.Previous
			c.URL = step.URL
			c.CompareURL = step.CompareURL
			break
		}
	}
	return c
}

func kindOf(e kube.Edit) evidence.ChangeKind {
	first := fieldsOf(e)[0].Path

	switch {
	case strongestEffect(e) == code:
		return evidence.Deploy
	case len(e.Fields) == 1 && first == "spec.replicas":
		return evidence.Scale
	case len(e.Fields) == 1 && first == kube.TemplatePath+"metadata.annotations.kubectl.kubernetes.io/restartedAt":
		return evidence.Restart
	}
	return evidence.Config
}

// withoutRepeats keeps the first instance of each deploy in telemetry, and the first of the events that Kubernetes
// repeats for an entity.
func withoutRepeats(changes []result.Change) (distinct []result.Change) {
	for _, c := range changes {
		isRepeat := func(earlier result.Change) bool {
			isSame := earlier.Entity == c.Entity && earlier.Kind == c.Kind && earlier.Reason == c.Reason
			hasSameVersions := earlier.Version == c.Version && earlier.Previous == c.Previous
			isRepeatable := c.Kind == evidence.Deploy && c.Instance != "" && earlier.Instance != "" || c.Kind == evidence.Event
			return isSame && hasSameVersions && isRepeatable && earlier.Implicated == c.Implicated && c.Time.Sub(earlier.Time) <= baseline.MaxRollout
		}

		if !slices.ContainsFunc(distinct, isRepeat) {
			distinct = append(distinct, c)
		}
	}
	return distinct
}

// nearest returns the implicated changes and those nearest to an onset, by time.
func nearest(changes []result.Change, onset evidence.Time) []result.Change {
	const maxChanges = 20

	distance := func(c result.Change) time.Duration {
		if c.Implicated {
			return -1
		}
		return c.Time.Sub(onset).Abs()
	}

	slices.SortStableFunc(changes, func(x, y result.Change) int { return cmp.Compare(distance(x), distance(y)) })
	changes = changes[:min(len(changes), maxChanges)]
	slices.SortStableFunc(changes, func(x, y result.Change) int { return cmp.Compare(x.Time, y.Time) })
	return changes
}
