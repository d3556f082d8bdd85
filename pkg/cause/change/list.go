package change

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/kube"
)

// maxOtherEdits limits the edits that one change lists besides its first.
const maxOtherEdits = 20

// list returns the changes that can reach the cause, by time. Each is represented by its field with the most support.
func (a *analysis) list(reach map[string]bool, assessed, suspects []assessment) (changes []result.Change) {
	for _, c := range withoutRepeats(a.diagnosis.Changes) {
		isStep := c.Edit != nil || rolloutOf(a.snapshot, c.Change) != nil
		isSignOfProblem := c.Kind == evidence.Event && a.problem != nil && c.Entity == a.problem.Entity && !c.Implicated
		if !isStep && !isSignOfProblem && (reach[c.Entity] || c.Implicated) {
			changes = append(changes, c)
		}
	}

	var listed []*evidence.Edit

	for i, s := range slices.Concat(suspects, a.bySupport(assessed)) {
		if slices.ContainsFunc(listed, func(e *evidence.Edit) bool { return isSameChange(e, s.edit) }) {
			continue
		}

		c := a.changeOf(s)
		c.Implicated = i < len(suspects)

		if !c.Implicated || !isRevertible(suspects) {
			removeReverts(&c)
		}

		switch {
		case c.Implicated:
		case !s.edit.UndoneRevert.IsZero():
			c.Assessment = describeUndoing(s.edit)
		case s.support > possible:
			c.Assessment = "This change is also close in time."
		}

		listed = append(listed, s.edit)
		changes = append(changes, c)
	}
	return nearest(changes, a.diagnosis.Window.Fault.Start)
}

// removeReverts keeps plans from reverting a change, whose edits must be copies.
func removeReverts(c *result.Change) {
	c.Edit.Revert = nil

	for i := range c.OtherEdits {
		c.OtherEdits[i].Revert = nil
	}
}

// bySupport returns assessments with the strongest first, and among equals those of the cause.
func (a *analysis) bySupport(assessed []assessment) []assessment {
	isOther := func(s assessment) int {
		if s.edit.Entity == a.cause.Entity {
			return 0
		}
		return 1
	}

	sorted := slices.Clone(assessed)
	slices.SortStableFunc(sorted, func(x, y assessment) int {
		return cmp.Or(cmp.Compare(y.support, x.support), cmp.Compare(isOther(x), isOther(y)), cmp.Compare(y.fit, x.fit))
	})
	return sorted
}

// changeOf returns the change to which an assessed field belongs, with that field first.
func (a *analysis) changeOf(s assessment) result.Change {
	lead := withFieldFirst(*s.edit, s.field)
	c := result.Change{Change: evidence.Change{Time: lead.At(), Kind: kindOf(lead.Edit), Entity: lead.Entity, Edit: &lead}, Assessment: s.reason}

	for i := range a.snapshot.Edits {
		e := &a.snapshot.Edits[i]
		if !isSameChange(s.edit, e) {
			continue
		}

		if e.Entity == lead.Entity {
			a.addDeploy(&c.Change, e)
		}

		// An object that a release creates has no previous revision.
		if e.Source.Revision == lead.Source.Revision {
			lead.Source.PreviousRevision = cmp.Or(lead.Source.PreviousRevision, e.Source.PreviousRevision)
		}

		isSameEdit := func(other evidence.Edit) bool { return other.Object == e.Object && other.Time.Equal(e.Time) }
		if !isSameEdit(lead) && !slices.ContainsFunc(c.OtherEdits, isSameEdit) && len(c.OtherEdits) < maxOtherEdits {
			c.OtherEdits = append(c.OtherEdits, withFieldFirst(*e, kube.FieldChange{}))
		}
	}

	c.Description = summary(&lead, c.OtherEdits)
	return c
}

// addDeploy makes c a deploy if e changes an image, with the versions that telemetry shows for its rollout.
func (a *analysis) addDeploy(c *evidence.Change, e *evidence.Edit) {
	if kindOf(e.Edit) != evidence.Deploy {
		return
	}

	c.Kind = evidence.Deploy

	for _, step := range a.snapshot.Changes {
		if step.Kind == evidence.Deploy && rolloutOf(a.snapshot, step) == e {
			c.Version = step.Version
			c.Previous = step.Previous
			c.URL = step.URL
			c.CompareURL = step.CompareURL
			return
		}
	}
}

// withFieldFirst returns a copy of e whose fields begin with one of them, if it has that, and end with its markers.
func withFieldFirst(e evidence.Edit, first kube.FieldChange) evidence.Edit {
	position := func(f kube.FieldChange) int {
		switch {
		case f == first:
			return 0
		case f.IsMarker():
			return 2
		}
		return 1
	}

	e.Fields = slices.Clone(e.Fields)
	slices.SortStableFunc(e.Fields, func(x, y kube.FieldChange) int { return cmp.Compare(position(x), position(y)) })
	return e
}

func kindOf(e kube.Edit) evidence.ChangeKind {
	switch {
	case strongestEffect(e) == code:
		return evidence.Deploy
	case len(e.Fields) == 1 && e.Fields[0].Path == "spec.replicas":
		return evidence.Scale
	case e.Operation == kube.Restarted, e.ChangesTemplate() && len(e.Settings()) == 0:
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
			return isSame && hasSameVersions && isRepeatable && earlier.Implicated == c.Implicated && c.Time.Sub(earlier.Time) <= evidence.MaxRollout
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
