package change

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/kube"
)

const (
	// applyTime is the time in which a client applies several objects, and releaseTime that in which a deployment tool does.
	applyTime, releaseTime = 2 * time.Second, 15 * time.Second
	// reactionTime is the time in which a controller acts on an edit. An autoscaler waits 5 minutes before it scales down.
	reactionTime = 6 * time.Minute
)

// isSameChange reports whether two edits were applied together, or one follows from the other.
func isSameChange(x, y *evidence.Edit) bool {
	if x.Object == y.Object {
		return x.Time.Equal(y.Time) || x.Operation != y.Operation && x.Time.Sub(y.Time).Abs() <= applyTime
	}

	gap := x.Time.Sub(y.Time).Abs()
	isSameManager := x.Manager == y.Manager || hidesManager(x) || hidesManager(y)

	switch {
	case x.Operation == kube.Restarted || y.Operation == kube.Restarted:
		return x.Operation == y.Operation && x.Entity == y.Entity && gap == 0
	case reactsTo(x, y), reactsTo(y, x), gap == 0 && x.Replaces+y.Replaces != "":
		return true
	case x.Source.Tool != y.Source.Tool || x.Source.Object != y.Source.Object || !isSameManager:
		return false
	case !x.Released && !y.Released:
		return gap <= applyTime && x.Object.Namespace == y.Object.Namespace
	}

	// The waves of one commit wait for each other. Several releases can have one chart version.
	hasCommit := x.Source.Kind == kube.KindApplication || x.Source.Kind == kube.KindKustomization
	if hasCommit && x.Source.Revision != "" && y.Source.Revision != "" {
		return x.Source.Revision == y.Source.Revision && x.UndoneRevert.IsZero() == y.UndoneRevert.IsZero() && gap <= evidence.MaxRollout
	}
	return gap <= releaseTime
}

// hidesManager reports whether any client may have made an edit. The API records no manager for a deletion or for the removal
// of fields. It does for a deployment tool that sets a value, so such an edit without a manager is from another client.
func hidesManager(e *evidence.Edit) bool {
	setsValue := slices.ContainsFunc(e.Fields, func(f kube.FieldChange) bool { return f.After != "" })
	return e.Manager == "" && (e.Operation != kube.Updated || !setsValue)
}

// withWholeReleases returns a copy of edits in which the deletions and the hooks of a release have its source. The API does
// not tell who has deleted an object, and Helm does not mark its hooks as a part of a release.
func withWholeReleases(edits []evidence.Edit) []evidence.Edit {
	out := slices.Clone(edits)

	for i := range out {
		e := &out[i]

		isDeletion := e.Operation == kube.Deleted && e.Source.Tool != ""
		mayBeHook := e.Operation == kube.Created && e.Object.Kind == "Job" && e.Source.Tool == ""

		if !isDeletion && !mayBeHook {
			continue
		}

		for j := range edits {
			other := &edits[j]
			if !other.Released || other.Time.Sub(e.Time).Abs() > releaseTime {
				continue
			}

			isHook := mayBeHook && other.Manager == e.Manager && other.Object.Namespace == e.Object.Namespace
			if isHook || other.Source.Object == e.Source.Object {
				path := e.Source.Path

				e.Released = true
				e.Manager = other.Manager
				e.Source = other.Source
				e.Source.Path = path
			}
		}
	}
	return out
}

// reactsTo reports whether a controller made e because of another edit. The watcher may see the two in either order.
func reactsTo(e, origin *evidence.Edit) bool {
	delay := e.Time.Sub(origin.Time)
	return e.Controller == origin.Object && -applyTime <= delay && delay <= reactionTime
}

// commitHash matches the hash of a commit, and its first digits as a group.
var commitHash = regexp.MustCompile(`\b([0-9a-f]{12})[0-9a-f]{28,}\b`)

func shortRevision(revision string) string { return commitHash.ReplaceAllString(revision, "$1") }

// describeRelease names a source with its revision, such as "Helm release shop/cart from cart-1.0.0 to cart-1.1.0".
func describeRelease(s kube.Source) string {
	switch {
	case s.Revision == "":
		return s.String()
	case s.PreviousRevision == "":
		return fmt.Sprintf("%s at %s", s, shortRevision(s.Revision))
	}
	return fmt.Sprintf("%s from %s to %s", s, shortRevision(s.PreviousRevision), shortRevision(s.Revision))
}

func describeUndoing(e *evidence.Edit) string {
	author := cmp.Or(e.Manager, "An unknown client")
	if e.Released {
		author = string(e.Source.Tool)
	}
	return fmt.Sprintf("%s undid the revert of %s after %s.", author, e.Object, e.Time.Sub(e.UndoneRevert).Round(time.Second))
}

// fix returns the step that ends the fault of some suspects for good.
func (a *analysis) fix(suspects []assessment) string {
	e := suspects[0].edit
	source := e.Source

	if creation := a.recreationOf(e); creation != nil {
		gap := creation.Time.Sub(e.Time).Round(time.Second)
		return fmt.Sprintf("Find out why %s was deleted. It was created again %s later.", e.Object, gap)
	}

	switch {
	case e.Operation == kube.Restarted:
		return fmt.Sprintf("Check whether %s has changed. If it has, restart its other readers, or restore it.", secretNames(suspects))
	case suspects[0].relation == migrating:
		return fmt.Sprintf("Check what %s has changed in the database. Neither its deletion nor a rollback undoes that.", e.Object)
	case e.Controller != kube.Object{}:
		return fmt.Sprintf("Correct %s. Its controller would undo a change of %s.", e.Controller, e.Object)
	case e.Released && source.Tool == kube.Helm:
		return a.helmFix(e)
	case e.Released:
		return repositoryFix(suspects)
	case e.Workload.Target.Joined != "":
		return fmt.Sprintf("Give the pods of %s labels that the Service %s does not select, or delete it.", e.Object, e.Workload.Target.Joined)
	case e.Object.Kind == "Pod":
		return fmt.Sprintf("Restore the previous value in %s, or delete the pod. Its successor has the values of the template.", e.Object)
	}

	step := undoStep(e.Edit)

	// A deployment tool leaves the fields alone that it has never set.
	isAdded := e.Operation == kube.Updated && suspects[0].field.Before == "" && suspects[0].field.Line == 0

	switch {
	case source.Tool == "":
	case e.Manager != "" && isAdded:
		step += fmt.Sprintf(" It was made outside the %s, whose next deployment may keep the added field.", source)
	case e.Manager != "":
		step += fmt.Sprintf(" It was made outside the %s, whose values this command applies again: %s", source, source.DeployCommand())
	default:
		step += fmt.Sprintf(" If the change came from the %s, revert it there", source)
		step += strings.TrimSuffix(": "+source.RollbackCommand(), ": ")
	}
	return step
}

// undoStep states the action that undoes an edit.
func undoStep(e kube.Edit) string {
	switch {
	case e.Operation == kube.Updated:
		return fmt.Sprintf("Revert the change of %s.", e.Object)
	case e.Operation == kube.Deleted:
		return fmt.Sprintf("Restore %s, unless it was deleted on purpose.", e.Object)
	case e.ReplacesObject():
		return fmt.Sprintf("Restore the previous %s, unless its new settings are intended.", e.Object)
	}
	return fmt.Sprintf("Remove %s, unless it was created on purpose.", e.Object)
}

// mayHaveLaterRelease reports whether the release of e may not be the latest one of its source.
func (a *analysis) mayHaveLaterRelease(e *evidence.Edit) bool {
	for i := range a.snapshot.Edits {
		later := &a.snapshot.Edits[i]

		if later.Released && later.Source.Object == e.Source.Object && later.Time.After(e.Time) && !isSameChange(later, e) {
			return true
		}
	}
	return a.snapshot.Range.Start.Sub(e.At()) > evidence.History
}

// helmFix returns the rollback of a release. Without a revision, Helm returns to the one before the latest.
func (a *analysis) helmFix(e *evidence.Edit) string {
	if a.mayHaveLaterRelease(e) {
		const format = "Find the last revision before %s with helm history, and roll back to it: %s REVISION"
		return fmt.Sprintf(format, e.Time.UTC().Format(time.RFC3339), e.Source.RollbackCommand())
	}
	return "Roll back the release, and correct its values before the next upgrade: " + e.Source.RollbackCommand()
}

// repositoryFix returns the revert in the repository of Argo CD or Flux.
func repositoryFix(suspects []assessment) string {
	e, f := suspects[0].edit, suspects[0].field
	source := e.Source

	place := cmp.Or(source.Repository, "the repository of the "+source.String())
	if source.Path != "" && source.Path != "." {
		place += ", under " + source.Path
	}
	if source.Kind == kube.KindHelmRelease {
		place = fmt.Sprintf("the values or the chart of HelmRelease %s (%s)", source.Name, place)
	}

	step := fmt.Sprintf("Revert the change in %s", place)
	if source.Revision != "" {
		step = fmt.Sprintf("Revert the change of %s in %s", shortRevision(source.Revision), place)
	}

	if len(suspects) == 1 && e.Operation == kube.Updated {
		step += fmt.Sprintf(": %s of %s %s", restoration(f), e.Object.Kind, e.Object.Name)
	}
	return fmt.Sprintf("%s. %s would undo a revert in the cluster. Then run: %s", step, source.Tool, source.DeployCommand())
}

// restoration states the edit that reverts f, such as "restore 3s in data.TIMEOUT".
func restoration(f kube.FieldChange) string {
	const maxBytes = 120

	place := shortPath(f.Path)
	if f.Line > 0 {
		place = fmt.Sprintf("line %d of %s", f.Line, strings.TrimPrefix(f.Path, "data."))
	}

	switch before := strings.TrimSpace(f.Before); {
	case f.Before == "":
		return "remove " + place
	case f.Redacted, len(before) > maxBytes, strings.Contains(before, "\n"):
		return "restore " + place
	default:
		return fmt.Sprintf("restore %q in %s", before, place)
	}
}

// summary describes a change with several edits in one line, without the edits that have only markers.
func summary(lead *evidence.Edit, others []evidence.Edit) string {
	const maxEdits = 3

	parts := []string{lead.String()}
	for _, e := range others {
		if e.Operation != kube.Updated || len(e.Settings()) > 0 {
			parts = append(parts, e.String())
		}
	}

	if more := len(parts) - maxEdits; more > 0 {
		parts = append(parts[:maxEdits], fmt.Sprintf("Other objects: %d", more))
	}

	text := strings.Join(parts, ". ")
	if !lead.Released {
		return text
	}
	return describeRelease(lead.Source) + ". " + strings.ReplaceAll(text, kube.TemplatePath+"spec.", "")
}
