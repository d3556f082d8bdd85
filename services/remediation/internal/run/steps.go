package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/plan"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

const (
	stepPending    = remediationv1.StepState_STEP_STATE_PENDING
	stepStarted    = remediationv1.StepState_STEP_STATE_STARTED
	stepApplied    = remediationv1.StepState_STEP_STATE_APPLIED
	stepFailed     = remediationv1.StepState_STEP_STATE_FAILED
	stepUndone     = remediationv1.StepState_STEP_STATE_UNDONE
	stepUndoFailed = remediationv1.StepState_STEP_STATE_UNDO_FAILED
)

// improvedSuffix explains why a change remains although the incident has not recovered.
const improvedSuffix = "; the incident has improved, so nothing was undone"

func (e *execution) start(ctx context.Context) error {
	// Waiters are served in order, so plans with a slow preflight cannot starve the others.
	if err := e.starting.Acquire(ctx, 1); err != nil {
		return errWaiting
	}
	defer e.starting.Release(1)

	err := e.acquire(ctx)
	if err == nil {
		err = e.Preflight(ctx, e.plan)
	}
	if err != nil {
		e.release(ctx)
		return err
	}
	return e.update(store.Event{Detail: e.plan.GetTitle()}, func(p *remediationv1.Remediation) { p.State, p.StartTime = plan.Executing, timestamppb.New(e.Now()) })
}

// execute applies the next step, or leaves the executing state.
func (e *execution) execute(ctx context.Context) error {
	steps := e.plan.GetSteps()
	verification := e.plan.GetVerification()
	i := firstUnapplied(steps)
	switch {
	case i < 0 && verification == nil:
		return e.setState(plan.Completed, "all steps were applied")
	case i < 0:
		return e.update(store.Event{Detail: verification.GetDescription()}, func(p *remediationv1.Remediation) {
			p.State = plan.Verifying
			p.Verification.StartTime = timestamppb.New(e.Now())
		})
	case steps[i].GetError() != "":
		return e.abort(ctx, i)
	}

	timeout := e.StepTimeout
	if i > 0 && steps[i].GetState() == stepPending { // waiting for a rollout
		timeout = max(timeout, verification.GetTimeout().AsDuration())
	}
	// The timeout includes downtime, so an old decision is not executed after a long outage.
	if e.Now().Sub(e.plan.GetUpdateTime().AsTime()) > timeout {
		cause := e.stepErr
		if cause == nil {
			cause = errors.New("the service was interrupted")
		}
		return e.failStep(i, fmt.Errorf("timed out after %v: %w", timeout, cause))
	}

	e.stepErr = e.apply(ctx, i)
	return e.stepErr
}

// firstUnapplied returns the index of the first step that is not applied, or -1.
func firstUnapplied(steps []*remediationv1.Step) int {
	for i, s := range steps {
		if s.GetState() != stepApplied {
			return i
		}
	}
	return -1
}

func (e *execution) apply(ctx context.Context, i int) error {
	step := e.plan.GetSteps()[i]
	if step.GetState() == stepPending {
		if err := e.checkMayChange(ctx); err != nil {
			return err
		}

		_, err := e.checkProgress(ctx, i)
		if failure, ok := errors.AsType[startError](err); ok {
			return e.failStart(ctx, failure)
		}
		if action.IsPermanent(err) {
			return e.failStep(i, err)
		}
		if err != nil {
			return err
		}

		e.reportAction(ctx)
		if err := e.setStep(i, "step_started", stepStarted, "", nil); err != nil {
			return err
		}
	}
	if err := e.checkMayChange(ctx); err != nil {
		return err
	}

	result, err := e.Actions[step.GetKind()].Apply(ctx, action.Call{Plan: e.plan, Index: i})
	switch {
	case err == nil:
		return e.setStep(i, "step_applied", stepApplied, result, nil)
	case action.IsPermanent(err):
		return e.failStep(i, err)
	}
	return err
}

// reportAction asks diagnosis not to mistake the change for a cause. A failure does not stop the fix.
func (e *execution) reportAction(ctx context.Context) {
	if e.plan.GetVerification() == nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()

	in := &diagnosisv1.ReportActionRequest{IncidentId: e.plan.GetIncidentId(), RemediationId: e.plan.GetId(), Title: e.plan.GetTitle()}
	if _, err := e.Diagnosis.ReportAction(ctx, in); err != nil {
		e.Log.Warn("failed to report an action to diagnosis", "plan", e.plan.GetId(), "error", err)
	}
}

// checkProgress returns a nil error if the first n steps are done, and the longest time that one of them
// may need to reach its target.
func (e *execution) checkProgress(ctx context.Context, n int) (propagation time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout/3)
	defer cancel()

	for i, step := range e.plan.GetSteps()[:n] {
		progress, err := e.Actions[step.GetKind()].Progress(ctx, action.Call{Plan: e.plan, Index: i})
		if errors.Is(err, action.ErrCannotStart) {
			return 0, startError{err, i}
		}
		if err != nil {
			return 0, fmt.Errorf("step %d: %w", i+1, err)
		}
		if !progress.Done {
			return 0, fmt.Errorf("%w for step %d: %s", errWaiting, i+1, progress.Detail)
		}

		propagation = max(propagation, progress.Propagation)
	}
	return propagation, nil
}

// startError is the action.ErrCannotStart of the applied step with the given index.
type startError struct {
	error
	index int
}

// failStart fails an applied step whose pods cannot start, and starts the undo. The change remains if it has
// helped nevertheless, as when it has removed faulty pods.
func (e *execution) failStart(ctx context.Context, failure startError) error {
	state := plan.Undoing
	reason := fmt.Sprintf("step %d failed: %v", failure.index+1, failure)
	if kept, err := e.keepChange(ctx, reason); kept || err != nil {
		return err
	}

	if e.plan.GetVerification() != nil {
		out, _ := e.checkRecovery(ctx, e.plan.GetStartTime()) // without signals, nothing shows that it has helped
		if out.GetImproved() || out.GetRecovery() == diagnosisv1.Recovery_RECOVERY_RECOVERED {
			state = plan.Inconclusive
			reason += improvedSuffix
		}
	}

	return e.update(store.Event{Detail: reason}, func(p *remediationv1.Remediation) {
		p.Steps[failure.index].Error = failure.Error()
		p.State = state
		p.Reason = reason
	})
}

// failStep records an error. If an earlier attempt may have made the change, the step remains started
// and can therefore be undone.
func (e *execution) failStep(i int, err error) error {
	if e.plan.GetSteps()[i].GetState() == stepStarted {
		return e.setStep(i, "step_failed", stepStarted, "", fmt.Errorf("%w; the change may have been applied", err))
	}
	return e.setStep(i, "step_failed", stepFailed, "", err)
}

// abort ends the execution after step i has failed. If its outcome is unknown, the step may have fixed
// the fault, and an undo would then bring the fault back.
func (e *execution) abort(ctx context.Context, i int) error {
	step := e.plan.GetSteps()[i]
	reason := fmt.Sprintf("step %d failed: %s", i+1, step.GetError())
	if step.GetState() != stepStarted || e.plan.GetVerification() == nil {
		return e.setState(plan.Undoing, reason)
	}

	_ = e.acquire(ctx) // as in verify
	out, err := e.checkRecovery(ctx, e.plan.GetStartTime())
	switch {
	case out.GetImproved():
		return e.setState(plan.Inconclusive, reason+improvedSuffix)
	case out.GetRecovery() == diagnosisv1.Recovery_RECOVERY_RECOVERED:
		return e.setState(plan.Inconclusive, reason+"; the signals have recovered, so nothing was undone")
	case out.GetRecovery() != diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED && e.mayRetry():
		if err != nil {
			return err
		}
		return errWaiting
	}

	if kept, err := e.keepChange(ctx, reason); kept || err != nil {
		return err
	}
	return e.setState(plan.Undoing, reason)
}

func (e *execution) setStep(i int, event string, state remediationv1.StepState, result string, failure error) error {
	message := ""
	if failure != nil {
		message = failure.Error()
	}

	summary := cmp.Or(message, result, e.plan.GetSteps()[i].GetDryRun())
	detail := fmt.Sprintf("step %d: %s", i+1, summary)

	return e.update(store.Event{Name: event, Detail: detail}, func(p *remediationv1.Remediation) {
		s := p.GetSteps()[i]
		s.State = state
		if result != "" {
			s.Result = result
		}
		if message != "" {
			s.Error = message
		}
	})
}

// undo reverts the last step that may still be applied, or ends the run.
func (e *execution) undo(ctx context.Context) error {
	state, reason := plan.NotRecovered, e.plan.GetReason()
	for i, step := range slices.Backward(e.plan.GetSteps()) {
		applied := step.GetState() == stepApplied || step.GetState() == stepStarted
		switch {
		case applied && step.GetUndoable():
			return e.undoStep(ctx, i)
		case applied:
			reason += fmt.Sprintf("; step %d has no undo", i+1)
		case step.GetState() == stepUndoFailed:
			reason += fmt.Sprintf("; the undo of step %d failed", i+1)
		}
		if step.GetError() != "" {
			state = plan.Failed
		}
	}
	return e.setState(state, reason)
}

func (e *execution) undoStep(ctx context.Context, i int) error {
	if err := e.checkMayChange(ctx); err != nil {
		return err
	}

	result, err := e.Actions[e.plan.GetSteps()[i].GetKind()].Undo(ctx, action.Call{Plan: e.plan, Index: i})
	switch {
	case err == nil:
		return e.setStep(i, "step_undone", stepUndone, result, nil)
	case !action.IsPermanent(err) && e.mayRetry():
		return err
	}
	return e.setStep(i, "undo_failed", stepUndoFailed, "", err)
}
