package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
	"k8s.io/apimachinery/pkg/types"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/action/kube/deployer"
	"github.com/triflow/triflow/services/remediation/internal/action/kube/stepdiff"
)

// edit is a change to one field in the spec of a workload. Values of the field are represented as
// strings that contain no secrets.
type edit interface {
	// check returns the blast radius of setting the field, or an error if that is not safe now.
	check(ctx context.Context, w *workload, value string) (*remediationv1.BlastRadius, error)
	// plan describes the step and sets s.Requested.
	plan(ctx context.Context, in planInput, s *workloadSnapshot) (*remediationv1.Step, error)
	// value returns the current value of the field.
	value(w *workload) string
	// fields returns the patch that sets the field.
	fields(ctx context.Context, w *workload, value string) (map[string]any, error)
	// sequence returns a number that increases with each change to the field.
	sequence(ctx context.Context, w *workload) (int64, error)
}

type planInput struct {
	action.Request
	workload *workload
}

// workloadSnapshot is the state that the dry run of an edit saves.
type workloadSnapshot struct {
	UID types.UID
	// The digests of the spec before and after the step.
	SpecDigest, ResultDigest string
	// ConfigDigest is the result of configDigest before the step.
	ConfigDigest string
	// Autoscaled excludes the replica count from the digests.
	Autoscaled bool
	Sequence   int64
	// Values of the field. After is Requested with defaulting and admission applied.
	Before, Requested, After string
	// Deployer is the argument of releaseFields.
	Deployer string
	// Evict holds the pods that would block the rollout, by name.
	Evict map[string]types.UID
	Fault fault
}

// fault has the parts of a diagnosis that select a workload.
type fault struct {
	Start                       time.Time
	Service, ServiceID, Version string
	Instances                   []string
}

func faultOf(r action.Request) fault {
	c := r.Cause
	return fault{r.Incident.GetStartTime().AsTime(), c.GetService(), c.GetServiceId(), c.GetVersion(), c.GetInstances()}
}

func (f fault) request() action.Request {
	return action.Request{
		Incident: &diagnosisv1.Incident{StartTime: timestamppb.New(f.Start)},
		Cause:    &diagnosisv1.Cause{Service: f.Service, ServiceId: f.ServiceID, Version: f.Version, Instances: f.Instances},
	}
}

// specDigest identifies the spec of w, without the replica count if an autoscaler sets it.
func specDigest(w *workload, autoscaled bool) string {
	spec := maps.Clone(w.Spec.raw)
	if autoscaled {
		delete(spec, "replicas")
	}
	return digest(spec)
}

// workloadAction implements action.Action for an edit. It relies on the rule that a playbook has only
// one step that changes a workload.
type workloadAction struct {
	*cluster
	edit edit
}

func (a workloadAction) DryRun(ctx context.Context, r action.Request) (*remediationv1.Step, error) {
	reports, err := a.serviceReports(ctx, r, lookback)
	if err != nil {
		return nil, err
	}

	target, err := a.resolveWorkload(ctx, reports, r.Cause)
	if err != nil {
		return nil, err
	}
	var step *remediationv1.Step
	err = retryOnConflict(func() error {
		w, err := a.observedWorkload(ctx, target.ref(), target.UID)
		if err == nil {
			err = a.checkEvidence(ctx, r, w)
		}
		if err == nil {
			step, err = a.plan(ctx, planInput{r, w})
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	step.BlastRadius.OtherReplicas = otherReplicas(reports, target.ref())
	return step, nil
}

func (a workloadAction) plan(ctx context.Context, in planInput) (*remediationv1.Step, error) {
	w := in.workload
	if in.SilenceOnly() && w.allReady() {
		return nil, refuseReady(w.ref())
	}

	autoscaler, err := a.autoscalerOf(ctx, w)
	if err != nil {
		return nil, err
	}

	s := workloadSnapshot{UID: w.UID, Autoscaled: autoscaler != "", Before: a.edit.value(w), Fault: faultOf(in.Request)}
	step, err := a.edit.plan(ctx, in, &s)
	if err != nil {
		return nil, err
	}
	if step.BlastRadius, err = a.edit.check(ctx, w, s.Requested); err != nil {
		return nil, err
	}
	if s.Sequence, err = a.edit.sequence(ctx, w); err != nil {
		return nil, err
	}
	if s.ConfigDigest, err = a.configDigest(ctx, w); err != nil {
		return nil, err
	}

	result, err := a.write(ctx, dryRun, w, s.Requested)
	if err != nil {
		return nil, err
	}

	s.SpecDigest = specDigest(w, s.Autoscaled)
	s.ResultDigest = specDigest(result, s.Autoscaled)
	s.After = a.edit.value(result)
	if s.After == s.Before {
		return nil, refused("the step would not change %s", w.ref())
	}

	step.Parameters, step.Target = in.Parameters, w.ref().target(w.ref())
	step.Diff = append(stepdiff.Fields("spec", w.Spec.raw, result.Spec.raw), step.Diff...)
	deployer.Of(w).Describe(step, w.ref())
	if usesServerSideApply(w) {
		step.Warnings = append(step.Warnings, conflictWarning)
	}

	step.Snapshot, err = json.Marshal(s)
	return step, err
}

func (a workloadAction) write(ctx context.Context, mode writeMode, w *workload, value string) (*workload, error) {
	fields, err := a.edit.fields(ctx, w, value)
	if err != nil {
		return nil, err
	}

	result := new(workload)
	return result, a.patch(ctx, mode, w.ref(), w.ResourceVersion, fields, result)
}

func (a workloadAction) Check(ctx context.Context, call action.Call) (*remediationv1.BlastRadius, error) {
	s, err := decodeSnapshot[workloadSnapshot](call)
	if err != nil {
		return nil, err
	}

	w, err := a.observedWorkload(ctx, targetOf(call), s.UID)
	if err != nil {
		return nil, err
	}

	radius, err := a.precondition(ctx, call, w, s)
	if err != nil {
		return nil, err
	}
	return radius, a.checkConfig(ctx, w, s.ConfigDigest)
}

// precondition checks that the step can be applied to w.
func (a workloadAction) precondition(ctx context.Context, call action.Call, w *workload, s workloadSnapshot) (*remediationv1.BlastRadius, error) {
	if specDigest(w, s.Autoscaled) != s.SpecDigest {
		return nil, changed("the spec of %s was modified after the dry run", w.ref())
	}
	if err := a.expect(ctx, w, s.Before, s.Sequence); err != nil {
		return nil, err
	}
	if err := checkManager(call, w); err != nil {
		return nil, err
	}
	if call.Plan.GetSilenceOnly() && w.allReady() {
		return nil, refuseReady(w.ref())
	}
	// The target of a revert is the edited object, whatever happens to its pods.
	if call.Step().GetKind() != remediationv1.ActionKind_ACTION_KIND_REVERT {
		if err := a.checkTarget(ctx, s.Fault.request(), w); err != nil {
			return nil, err
		}
	}
	if err := a.evictBlockingPods(ctx, dryRun, w, s); err != nil {
		return nil, err
	}
	return a.edit.check(ctx, w, s.Requested)
}

// checkTarget checks that the current pods and telemetry still select w.
func (a workloadAction) checkTarget(ctx context.Context, r action.Request, w *workload) error {
	reports, err := a.serviceReports(ctx, r, lookback)
	if err != nil {
		return err
	}

	target, err := a.resolveWorkload(ctx, reports, r.Cause)
	if err != nil {
		return err
	}
	if target.UID != w.UID {
		return changed("the cause now belongs to %s", target.ref())
	}
	if edit, ok := a.edit.(rollback); ok {
		_, err = edit.faultyTimeline(ctx, planInput{r, w})
	}
	return err
}

// expect checks that the field has had the given value since sequence. The value alone would not
// reveal an earlier attempt that someone else has reverted, which takes two changes.
func (a workloadAction) expect(ctx context.Context, w *workload, value string, sequence int64) error {
	current, err := a.edit.sequence(ctx, w)
	if err != nil {
		return err
	}
	if a.edit.value(w) != value || current >= sequence+2 {
		return changed("%s was modified by another client", w.ref())
	}
	return nil
}

func (a workloadAction) Apply(ctx context.Context, call action.Call) (string, error) {
	s, err := decodeSnapshot[workloadSnapshot](call)
	if err != nil {
		return "", err
	}

	err = a.update(ctx, targetOf(call), s, func(w *workload) error {
		if a.edit.value(w) == s.After {
			return nil
		}

		_, err := a.precondition(ctx, call, w, s)
		if err == nil {
			_, err = a.write(ctx, persist, w, s.Requested)
		}
		return err
	})
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("Updated %s", targetOf(call)), a.finish(ctx, targetOf(call), s)
}

func (a workloadAction) Undo(ctx context.Context, call action.Call) (string, error) {
	s, err := decodeSnapshot[workloadSnapshot](call)
	if err != nil || !call.Step().GetUndoable() {
		return "", err
	}
	var result string
	err = a.update(ctx, targetOf(call), s, func(w *workload) error {
		if a.edit.value(w) == s.Before {
			result = nothingToRestore(w.ref())
			return nil
		}

		result = fmt.Sprintf("Restored %s", w.ref())
		err := a.expect(ctx, w, s.After, s.Sequence+1)
		if err == nil {
			_, err = a.write(ctx, persist, w, s.Before)
		}
		return err
	})
	if err != nil {
		return "", err
	}

	s.Evict = nil
	return result, a.finish(ctx, targetOf(call), s)
}

// update calls change with the current workload until there is no conflict.
func (a workloadAction) update(ctx context.Context, r ref, s workloadSnapshot, change func(*workload) error) error {
	return retryOnConflict(func() error {
		w, err := a.observedWorkload(ctx, r, s.UID)
		if err != nil {
			return err
		}
		return change(w)
	})
}

// finish makes the idempotent changes that follow a write to the spec.
func (a workloadAction) finish(ctx context.Context, r ref, s workloadSnapshot) error {
	err := a.update(ctx, r, s, func(w *workload) error {
		if err := a.releaseFields(ctx, r.address(), &w.ObjectMeta, s.Deployer); err != nil {
			return err
		}
		return a.evictBlockingPods(ctx, persist, w, s)
	})
	if err != nil {
		// The error is not wrapped, because a permanent error means that nothing has changed.
		return fmt.Errorf("complete the change to %s: %s", r, err.Error())
	}
	return nil
}

func (a workloadAction) Progress(ctx context.Context, call action.Call) (action.Progress, error) {
	s, err := decodeSnapshot[workloadSnapshot](call)
	if err != nil {
		return action.Progress{}, err
	}

	w := new(workload)
	if err := a.getSame(ctx, targetOf(call), s.UID, w); err != nil {
		return action.Progress{}, err
	}

	// Plans from earlier releases have no ResultDigest.
	hasOtherSpec := s.ResultDigest != "" && specDigest(w, s.Autoscaled) != s.ResultDigest
	if hasOtherSpec || a.edit.value(w) != s.After {
		return action.Progress{}, changedDuringRun(call, w.ref(), w, "f:spec")
	}

	progress := w.progress()
	if progress.Done {
		return progress, nil
	}
	return progress, a.checkStart(ctx, call, w)
}

// checkManager returns an error if the manager of w has changed since the dry run, because it
// determines whether the plan requires approval.
func checkManager(call action.Call, w *workload) error {
	if deployer.Of(w).Name != call.Step().GetManagedBy() {
		return changed("the tool that manages %s has changed since the dry run", targetOf(call))
	}
	return nil
}
