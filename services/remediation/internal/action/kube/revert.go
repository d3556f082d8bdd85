package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	watched "github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

const (
	dataPath     = "data."
	metadataPath = "metadata."
	replicasPath = "spec.replicas"
	restartPath  = watched.TemplatePath + "metadata.annotations." + restartedAt

	unconfirmedValues    = "only telemetry reports the previous values"
	unconfirmedCluster   = "the telemetry of the cause does not name its cluster"
	includesLaterChanges = "the revert includes later changes"
)

// errNoRevision marks the refusal of a revert whose edit is not the difference between two revisions.
var errNoRevision = errors.New("no revision to restore")

// revertAction restores what the implicated edit of an incident has changed. The edit is telemetry, so the
// cluster must confirm it.
type revertAction struct{ *cluster }

func refOf(o *diagnosisv1.KubernetesObject) ref {
	return ref{o.GetKind(), o.GetNamespace(), o.GetName()}
}

func (a revertAction) DryRun(ctx context.Context, r action.Request) (*remediationv1.Step, error) {
	e := r.Edit()
	if e == nil {
		return nil, notApplicable("no edit of a Kubernetes object is implicated")
	}

	target, isUpdate := refOf(e.GetObject()), e.GetOperation() == string(watched.Updated)

	switch {
	case e.GetOperation() == string(watched.Restarted):
		return nil, notApplicable("Triflow does not read or change Secrets")
	case e.GetManager() == watched.RemediationManager || r.IsOwnEdit:
		return nil, refused("the edit of %s was made by a plan or its undo", target)
	case isUpdate && len(e.GetFields()) == 0:
		return nil, refused("the changed fields of %s are unknown", target)
	}

	owner, err := a.locate(ctx, r)
	if err != nil {
		return nil, err
	}

	var step *remediationv1.Step
	err = retryOnConflict(func() (err error) {
		switch {
		case target.isWorkload() && isUpdate:
			step, err = a.planWorkload(ctx, r, owner)
		case e.GetReplaces() != "":
			step, err = a.planReplacement(ctx, r, owner)
		default:
			step, err = revertObject(a).plan(ctx, r, owner)
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	if !owner.inKnownCluster {
		step.ApprovalReason = cmp.Or(step.GetApprovalReason(), unconfirmedCluster)
		step.Warnings = append(step.Warnings, fmt.Sprintf("Check that the incident is in cluster %q: %s.", a.cfg.Cluster, unconfirmedCluster))
	}
	return step, nil
}

func (a revertAction) planWorkload(ctx context.Context, r action.Request, owner causeOwner) (*remediationv1.Step, error) {
	target, guilty := refOf(r.Edit().GetObject()), r.Edit().GetFields()[0].GetPath()
	if guilty != replicasPath && !strings.HasPrefix(guilty, watched.TemplatePath) {
		return revertObject(a).plan(ctx, r, owner)
	}

	w := new(workload)
	if err := a.getEdited(ctx, target, w); err != nil {
		return nil, err
	}
	if !owner.includes(w) {
		return nil, refused("nothing confirms that %s runs service %q", target, r.Cause.GetService())
	}

	w, err := a.observedWorkload(ctx, target, w.UID)
	if err != nil {
		return nil, err
	}
	if err := a.checkEvidence(ctx, r, w); err != nil {
		return nil, err
	}

	step, err := a.forField(guilty).plan(ctx, planInput{r, w})

	// A patch keeps the later edits of other fields, and does not need the revision history.
	isInexact := errors.Is(err, errNoRevision) || err == nil && step.GetApprovalReason() == includesLaterChanges
	if isInexact {
		if _, rolloutErr := rollout(a).check(ctx, w, ""); rolloutErr != nil {
			return nil, rolloutErr
		}
		if patch, patchErr := revertObject(a).plan(ctx, r, owner); !action.IsPermanent(patchErr) {
			return patch, patchErr
		}
	}

	if err != nil {
		return nil, err
	}

	reverted := watched.TemplatePath
	if guilty == replicasPath {
		reverted = replicasPath
	}

	for _, f := range r.Edit().GetFields() {
		if !strings.HasPrefix(f.GetPath(), reverted) && !strings.HasPrefix(f.GetPath(), metadataPath) {
			step.Warnings = append(step.Warnings, fmt.Sprintf("The edit also changed other fields, such as %s, which are not reverted.", f.GetPath()))
			break
		}
	}
	return step, nil
}

// forField returns the action that reverts a field of a workload.
func (a revertAction) forField(path string) workloadAction {
	if path == replicasPath {
		return workloadAction{a.cluster, revertReplicas{scale(a)}}
	}
	return workloadAction{a.cluster, revertTemplate{rollback{rollout(a)}}}
}

// executor is the part of action.Action that follows the dry run.
type executor interface {
	Check(context.Context, action.Call) (*remediationv1.BlastRadius, error)
	Apply(context.Context, action.Call) (string, error)
	Progress(context.Context, action.Call) (action.Progress, error)
	Undo(context.Context, action.Call) (string, error)
}

func (a revertAction) executor(call action.Call) executor {
	if s, _ := decodeSnapshot[objectSnapshot](call); s.APIVersion != "" || !targetOf(call).isWorkload() {
		return revertObject(a)
	}
	return a.forField(call.Step().GetDiff()[0].GetPath()) // a step without a change is refused
}

func (a revertAction) Check(ctx context.Context, call action.Call) (*remediationv1.BlastRadius, error) {
	return a.executor(call).Check(ctx, call)
}

func (a revertAction) Apply(ctx context.Context, call action.Call) (string, error) {
	return a.executor(call).Apply(ctx, call)
}

func (a revertAction) Progress(ctx context.Context, call action.Call) (action.Progress, error) {
	return a.executor(call).Progress(ctx, call)
}

func (a revertAction) Undo(ctx context.Context, call action.Call) (string, error) {
	return a.executor(call).Undo(ctx, call)
}

func isTemplateField(f *diagnosisv1.FieldChange) bool {
	return strings.HasPrefix(f.GetPath(), watched.TemplatePath)
}

// revertTemplate is a rollback to the revision that preceded an edit.
type revertTemplate struct{ rollback }

func (r revertTemplate) plan(ctx context.Context, in planInput, s *workloadSnapshot) (*remediationv1.Step, error) {
	w, e := in.workload, in.Edit()
	history, err := r.revisions(ctx, w)
	if err != nil {
		return nil, err
	}

	previous, mismatch := revisionBefore(e, w, w.Spec.Template, history)

	// The revisions from during the incident may be attempts to fix it. checkEvidence has shown that they failed.
	t := timeline{history: history}
	attemptsStart := in.Incident.GetStartTime().AsTime().Add(action.MaxTriggerDelay)
	skipped := 0
	for mismatch != nil && skipped+1 < len(history) && t.created(history[skipped].template).After(attemptsStart) {
		skipped++
		if earlier, err := revisionBefore(e, w, history[skipped].template, history[skipped:]); err == nil {
			previous = earlier
			mismatch = nil
		}
	}
	if mismatch != nil {
		return nil, fmt.Errorf("%w (%w)", mismatch, errNoRevision)
	}

	step, err := r.planRevision(ctx, w, history, previous, s)
	if err != nil {
		return nil, err
	}

	step.Kind = remediationv1.ActionKind_ACTION_KIND_REVERT
	step.DryRun = fmt.Sprintf("Revert %s to revision %d", w.ref(), previous.number)
	if skipped > 0 {
		step.ApprovalReason = includesLaterChanges
		step.Warnings = append(step.Warnings, "The pod template was changed again during the incident, and the symptoms continued. Those changes are reverted too.")
	}
	return step, nil
}

// revisionBefore returns the revision that precedes a template of w, if the difference between them is e.
// history begins with the revision of that template.
func revisionBefore(e *diagnosisv1.Change, w *workload, edited podTemplate, history []revision) (revision, error) {
	previous, ok := first(history, func(rev revision) bool { return !rev.template.equivalent(edited) })
	if !ok {
		return revision{}, refused("the revision history of %s has no earlier pod template", w.ref())
	}

	actual := objectdiff.Diff("spec.template", previous.template, edited)
	reported := filter(e.GetFields(), isTemplateField)
	if len(e.GetFields()) >= watched.MaxFields { // the report omits the last paths
		last := slices.MaxFunc(reported, func(a, b *diagnosisv1.FieldChange) int { return cmp.Compare(a.GetPath(), b.GetPath()) })
		actual = filter(actual, func(f watched.FieldChange) bool { return f.Path <= last.GetPath() })
	}
	if path := firstMismatch(actual, reported); path != "" {
		return revision{}, refused("the latest change of %s, from revision %d, is not the reported edit: they differ in %s", w.ref(), previous.number, path)
	}

	// Masked values would not reveal a later edit of the same fields.
	isMasked := slices.ContainsFunc(reported, (*diagnosisv1.FieldChange).GetRedacted)
	created := timeline{history: history}.created(edited)
	if isMasked && created.After(e.GetTime().AsTime().Add(action.StartTolerance)) {
		return revision{}, refused("the pod template of %s is newer than the reported edit", w.ref())
	}
	return previous, nil
}

func (r revertTemplate) check(ctx context.Context, w *workload, value string) (*remediationv1.BlastRadius, error) {
	if _, err := r.rollback.check(ctx, w, value); err != nil {
		return nil, err
	}
	return r.checkRevert(ctx, w)
}

// firstMismatch returns a path in which a diff differs from a reported one, or "". It ignores restarts, empty
// maps and redacted values.
func firstMismatch(actual []watched.FieldChange, reported []*diagnosisv1.FieldChange) string {
	isIgnored := func(path, before, after string) bool { return path == restartPath || before+after == "{}" }

	unmatched := map[string]watched.FieldChange{}
	for _, f := range actual {
		unmatched[f.Path] = f
	}

	for _, f := range reported {
		found, ok := unmatched[f.GetPath()]
		hasSameValues := f.GetRedacted() || found.Before == f.GetBefore() && found.After == f.GetAfter()
		matches := ok && hasSameValues
		if !matches && !isIgnored(f.GetPath(), f.GetBefore(), f.GetAfter()) {
			return f.GetPath()
		}

		delete(unmatched, f.GetPath())
	}

	for _, f := range actual {
		if _, ok := unmatched[f.Path]; ok && !isIgnored(f.Path, f.Before, f.After) {
			return f.Path
		}
	}
	return ""
}

// revertReplicas restores the replica count that an edit reports as the previous one.
type revertReplicas struct{ scale }

func (revertReplicas) plan(_ context.Context, in planInput, s *workloadSnapshot) (*remediationv1.Step, error) {
	w, e := in.workload, in.Edit()
	f := e.GetFields()[0]
	if err := confirmValue(w.ref(), f, objectdiff.Flatten("spec", w.Spec.raw)); err != nil {
		return nil, err
	}
	if err := confirmManager(e, fieldOwners(w, "f:spec", "f:replicas")); err != nil {
		return nil, err
	}

	replicas, err := strconv.ParseInt(f.GetBefore(), 10, 32)
	if err != nil || replicas < 1 {
		return nil, refused("the previous value of %s must be at least 1, got %q", replicasPath, f.GetBefore())
	}

	step := planReplicas(w, int32(replicas), s)
	step.Kind = remediationv1.ActionKind_ACTION_KIND_REVERT
	requireReview(step)
	return step, nil
}

func (r revertReplicas) check(ctx context.Context, w *workload, value string) (*remediationv1.BlastRadius, error) {
	radius, err := r.checkReplicas(ctx, w, value)
	if err == nil {
		radius.Stalled = !w.progress().Done
	}
	return radius, err
}

// requireReview marks a step that writes values from telemetry.
func requireReview(step *remediationv1.Step) {
	step.ApprovalReason = unconfirmedValues
	step.Warnings = append(step.Warnings, "Check the values that this step writes: "+unconfirmedValues+".")
}

// confirmValue checks that a field has exactly the reported new value. leaves holds the current values by path.
func confirmValue(r ref, f *diagnosisv1.FieldChange, leaves map[string]string) error {
	if f.GetRedacted() {
		return refused("the values of %s in %s are masked, shortened or unknown, so they cannot be restored", f.GetPath(), r)
	}
	if leaves[f.GetPath()] != f.GetAfter() {
		return refused("%s of %s does not have the value that the edit reports; it may have been changed again", f.GetPath(), r)
	}
	return nil
}
