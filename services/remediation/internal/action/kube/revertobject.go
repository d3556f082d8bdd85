package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	watched "github.com/triflow/triflow/pkg/kube"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/action/kube/deployer"
	"github.com/triflow/triflow/services/remediation/internal/action/kube/seal"
	"github.com/triflow/triflow/services/remediation/internal/action/kube/stepdiff"
)

// maxSnapshotBytes limits what a plan stores of an object.
const maxSnapshotBytes = 1 << 20

// revertObject reverts an edit of any kind of object: it undoes an update, restores a deleted object, or removes a created
// one. This file plans the step, and revertrun.go runs it.
type revertObject struct{ *cluster }

type objectSnapshot struct {
	APIVersion string
	// Before and After are the results of liveObject.state before and after the step. They are equal if someone else has
	// reverted the edit, and only the reloads remain.
	Before, After string
	// HasRoutingAnnotations is false in the stored steps whose states omit the annotations of an Ingress or a Service.
	HasRoutingAnnotations bool `json:",omitempty"`
	// Writers is the result of liveObject.writers before the step.
	Writers     string
	Write, Undo seal.Value
	// Deployer is the argument of releaseFields.
	Deployer string
	Reloads  []reloadSnapshot
}

// objectRevert has the states between which a step moves an object.
type objectRevert struct {
	at   address
	edit *diagnosisv1.Change
	// current is nil if the object does not exist.
	current *liveObject
	previous
	// isReverted is true if someone else has reverted the edit.
	isReverted bool
}

func (v objectRevert) isUpdate() bool { return v.edit.GetOperation() == string(watched.Updated) }

func (v objectRevert) isRemoval() bool { return v.current != nil && v.manifest == nil }

func (v objectRevert) writes() (write, undo objectWrite) {
	if v.isUpdate() {
		return patchWrite(v.current.manifest(), v.manifest), patchWrite(v.manifest, v.current.manifest())
	}

	var managers []metav1.ManagedFieldsEntry
	if v.current != nil {
		managers = v.current.ManagedFields
	}
	return replacingWrite(v.manifest, v.managers), replacingWrite(v.current.manifest(), managers)
}

func (a revertObject) plan(ctx context.Context, r action.Request, owner causeOwner) (*remediationv1.Step, error) {
	e := r.Edit()
	if e.GetRevert() == nil {
		return nil, refused("the watcher has not reported how to revert the edit of %s", refOf(e.GetObject()))
	}

	v := objectRevert{at: address{ref: refOf(e.GetObject()), APIVersion: e.GetRevert().GetApiVersion()}, edit: e}

	step, s, err := a.planWrite(ctx, &v)
	if err != nil {
		return nil, explainForbidden(err, v)
	}

	if s.Reloads, err = a.planReloads(ctx, r, owner, v, step); err != nil {
		return nil, err
	}

	// Someone who has just reverted the edit may be about to restart the workloads.
	isInProgress := time.Since(r.LastVoid) < action.SymptomDelay
	if v.isReverted && (isInProgress || !slices.ContainsFunc(s.Reloads, reloadSnapshot.restarts)) {
		return nil, fmt.Errorf("%w: the edit of %s has already been reverted", action.ErrAwaitingEvidence, v.at.ref)
	}

	if step.Snapshot, err = json.Marshal(s); len(step.GetSnapshot()) > maxSnapshotBytes {
		return nil, refused("the revert of %s exceeds the limit of %d KiB", v.at.ref, maxSnapshotBytes>>10)
	}
	return step, err
}

// planWrite completes v, and validates the write to its object.
func (a revertObject) planWrite(ctx context.Context, v *objectRevert) (step *remediationv1.Step, s objectSnapshot, err error) {
	if v.current, err = a.findObject(ctx, v.at); err != nil {
		return nil, s, err
	}
	if v.previous, err = a.previousState(ctx, v.at, v.edit, v.current); err != nil {
		return nil, s, err
	}

	s = objectSnapshot{APIVersion: v.at.APIVersion, Before: v.current.state(), After: v.current.state(), Writers: v.current.writers()}
	s.HasRoutingAnnotations = watched.HasRoutingAnnotations(v.at.Kind)
	write, undo := v.writes()
	result := v.current

	// An object that exists again was created by someone else, whatever its state.
	isRestored := v.edit.GetOperation() == string(watched.Deleted) && v.current != nil
	v.isReverted = isRestored || v.isUpdate() && !write.isUpdate() || v.current == nil && v.manifest == nil

	if v.isReverted {
		v.manifest = v.current.manifest()
	} else if result, err = a.write(ctx, dryRun, v.at, v.current, write); err != nil {
		return nil, s, err
	}

	s.After = result.state()
	if s.After == s.Before && !v.isReverted {
		return nil, s, refused("the step would not change %s", v.at.ref)
	}

	s.Deployer = deployerOf(v.current, v.edit.GetManager())

	if s.Write, err = a.seal(write); err != nil {
		return nil, s, err
	}
	if s.Undo, err = a.seal(undo); err != nil {
		return nil, s, err
	}
	return v.describe(result, s), s, nil
}

// deployerOf returns the manager of an edit if that uses server-side apply, or else "". o may be nil.
func deployerOf(o *liveObject, manager string) string {
	isApplier := func(e metav1.ManagedFieldsEntry) bool {
		return e.Manager == manager && e.Operation == metav1.ManagedFieldsOperationApply
	}

	if o != nil && slices.ContainsFunc(o.ManagedFields, isApplier) {
		return manager
	}
	return ""
}

// describe returns the step without its reloads. result is the object after the dry run, or nil.
func (v objectRevert) describe(result *liveObject, s objectSnapshot) *remediationv1.Step {
	target := v.at.ref

	step := &remediationv1.Step{
		Kind: remediationv1.ActionKind_ACTION_KIND_REVERT, Target: target.target(target), BlastRadius: &remediationv1.BlastRadius{},
		ApprovalReason: v.approvalReason(), Undoable: true,
	}

	for _, c := range stepdiff.Manifests(v.current.manifest(), result.manifest()) {
		step.Diff = append(step.Diff, stepdiff.ByLine(c)...)
	}

	switch {
	case v.isReverted:
		step.Undoable = false
		step.Undo = "A restart cannot be undone."
		return step
	case v.isUpdate():
		step.DryRun = "Revert " + target.String()
		step.Undo = "Restore the current values."
	case v.current == nil:
		step.DryRun = "Restore " + target.String()
		step.Undo = "Delete it again."
	case v.isRemoval():
		step.DryRun = "Remove " + target.String()
		step.Undo = "Create it again."
	default:
		step.DryRun = "Replace " + target.String() + " with its previous version"
		step.Undo = "Replace it with the current version."
	}

	v.addWarnings(step, s)

	if object := cmp.Or(v.current, result); object != nil {
		deployer.Of(object).Describe(step, target)
	}
	return step
}

func (v objectRevert) addWarnings(step *remediationv1.Step, s objectSnapshot) {
	warn := func(text string) { step.Warnings = append(step.Warnings, text) }

	if v.isReported {
		warn("Check the values that this step writes: " + unconfirmedValues + ".")
	}

	switch {
	case v.isUpdate():
	case v.at.Kind == kindClaim && v.current == nil:
		step.Undoable = false
		step.Undo = "The claim is kept, because it may have data by then."
		warn("The restored claim gets a new volume, without the previous data.")
	case v.at.Kind == kindClaim:
		step.Undoable = false
		step.Undo = "The removal of a volume cannot be undone."
		warn("The volume of the claim is deleted with its data, unless its reclaim policy is Retain.")
	case v.at.Kind == "Job" && v.isRemoval():
		step.Undoable = false
		step.Undo = "The Job is not created again, because it would repeat its work."
	case v.at.Kind == "Job":
		warn("The restored Job repeats its work from the start.")
	case v.at.Kind == kindStatefulSet:
		warn("Depending on its retention policy, the volume claims of a StatefulSet are deleted with it.")
	}

	if s.Write.Encrypted != nil || s.Undo.Encrypted != nil {
		warn("The step writes credentials, which Triflow keeps only in memory. After a restart of Triflow, the step can be neither started nor undone.")
	}
	if v.isUpdate() && usesServerSideApply(v.current) {
		warn(conflictWarning)
	}
}

// approvalReason returns the main reason why a step is never automatic.
func (v objectRevert) approvalReason() string {
	switch kind := v.at.Kind; {
	case watched.IsPermission(kind):
		return "the step changes permissions"
	case watched.IsAdmission(kind):
		return "the step changes an admission policy"
	case watched.HoldsData(kind) && !v.isUpdate():
		return "the step creates or removes an object that holds data"
	case v.isReported:
		return unconfirmedValues
	}
	return "only telemetry relates the edit to the incident"
}

// deniedByRole matches the errors of the RBAC authorizer, as opposed to the errors of admission.
var deniedByRole = regexp.MustCompile(`cannot \w+ resource|attempting to grant RBAC permissions`)

// explainForbidden replaces an error of RBAC with one that names the missing right.
func explainForbidden(err error, v objectRevert) error {
	if !apierrors.IsForbidden(err) || !deniedByRole.MatchString(err.Error()) {
		return err
	}

	var right string

	switch kind := v.at.Kind; {
	case watched.IsPermission(kind):
		right = "permissions"
	case watched.IsAdmission(kind), kind == "StorageClass":
		right = "admission"
	case watched.HoldsData(kind):
		right = "data"
	default:
		return refused("the role of Triflow does not allow changing %s", v.at.ref)
	}

	if v.at.Namespace == "" && v.at.Kind != "Namespace" {
		right += " and remediation.rights.cluster"
	}
	return refused("the role of Triflow does not allow changing %s; the chart grants that with remediation.rights.%s", v.at.ref, right)
}

// changedKeys returns the keys of a ConfigMap that the step changes.
func (v objectRevert) changedKeys() (keys []string) {
	for _, f := range stepdiff.Manifests(v.current.manifest(), v.manifest) {
		if root, key, _ := strings.Cut(f.GetPath(), "."); root == "data" || root == "binaryData" {
			keys = append(keys, key)
		}
	}
	return keys
}
