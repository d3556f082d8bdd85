// Package action defines the interface between plans and the systems that they change. Its
// subpackages implement the actions.
package action

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// These errors are permanent and mean that the call changed nothing. After any other error the
// outcome is unknown, and the caller repeats the call.
var (
	// ErrNotApplicable reports that the action is not configured or the cause has no such target.
	ErrNotApplicable = errors.New("not applicable")
	// ErrRefused reports that the action would be unsafe or have no effect.
	ErrRefused = errors.New("refused")
	// ErrTargetChanged reports that someone else has changed the target since the dry run.
	ErrTargetChanged = errors.New("target has changed")
	// ErrCannotStart reports that an applied change cannot take effect, because its pods cannot start.
	ErrCannotStart = errors.New("pods cannot start")
)

// ErrAwaitingEvidence is the result of a dry run whose target was changed during the incident. The change may be
// a fix, so no plan may be created until symptoms show otherwise.
var ErrAwaitingEvidence = errors.New("waiting for new evidence")

// IsPermanent reports whether err is one of the permanent errors.
func IsPermanent(err error) bool {
	for _, permanent := range []error{ErrNotApplicable, ErrRefused, ErrTargetChanged, ErrCannotStart} {
		if errors.Is(err, permanent) {
			return true
		}
	}
	return false
}

// Action is one kind of step. Implementations keep no state between calls and are safe for
// concurrent use. The context carries the tenant and a deadline.
type Action interface {
	// DryRun returns the step that would be executed. It has no side effects.
	DryRun(ctx context.Context, r Request) (*remediationv1.Step, error)
	// Check returns the current blast radius of a step that has not started, without the traffic
	// share. It returns ErrTargetChanged or ErrRefused if the dry run is no longer valid.
	Check(ctx context.Context, c Call) (*remediationv1.BlastRadius, error)
	// Apply makes the change and describes the result. A repeated call succeeds without making the
	// change again.
	Apply(ctx context.Context, c Call) (string, error)
	// Progress reports whether an applied change has taken effect. It returns ErrTargetChanged if
	// someone else has changed the target since, and ErrCannotStart if waiting would not help.
	Progress(ctx context.Context, c Call) (Progress, error)
	// Undo reverts an undoable step, and succeeds if there is nothing to revert. It returns
	// ErrTargetChanged instead of overwriting a later change.
	Undo(ctx context.Context, c Call) (string, error)
}

// Set maps each kind of step to its implementation.
type Set map[remediationv1.ActionKind]Action

// Request is the input of a dry run.
type Request struct {
	Incident *diagnosisv1.Incident
	Cause    *diagnosisv1.Cause
	// Parameters come from the playbook, after template expansion.
	Parameters map[string]string
	// Signals is optional.
	Signals Signals
	// LastVoid is the latest time at which a plan of the incident became void, or zero.
	LastVoid time.Time
	// IsOwnEdit is true if a plan or its undo has made the edit of the cause.
	IsOwnEdit bool
}

// Signals measures the harm of an incident.
type Signals interface {
	// Contradict reports whether the incident has signals, and they show no continuing harm since a given time.
	// It returns false if they are unavailable.
	Contradict(ctx context.Context, since time.Time) bool
}

// SymptomDelay is how long after the exit of a process its requests can still appear as symptoms: the
// timeouts of their callers, and the width of a point.
const SymptomDelay = 10*time.Second + eventtime.Step

// HasHarmSince reports whether the incident shows harm that arose after t. Its latest symptom alone does not
// suffice, because a bad state is reported for some time after its end.
func (r Request) HasHarmSince(ctx context.Context, t time.Time) bool {
	if !r.Incident.GetLastTime().AsTime().After(t.Add(SymptomDelay)) {
		return false
	}
	return r.Signals == nil || !r.Signals.Contradict(ctx, t)
}

// Edit returns the edit of a Kubernetes object that is implicated in the cause, or nil.
func (r Request) Edit() *diagnosisv1.Change { return playbook.EditOf(r.Incident, r.Cause) }

// SilenceOnly reports whether the cause is down according to the diagnosis although most calls to it
// do not fail, and no edit explains that. A broken exporter has the same symptoms.
func (r Request) SilenceOnly() bool {
	const down = diagnosisv1.CauseKind_CAUSE_KIND_DOWN
	if r.Cause.GetKind() != down && r.Cause.GetMechanism() != down {
		return false
	}
	if r.Edit() != nil {
		return false
	}

	minRatio := 0.5
	if len(r.Cause.GetInstances()) > 0 {
		minRatio = 0 // the other instances answer most calls
	}

	for _, e := range r.Cause.GetEvidence() {
		if e.GetFailureRatio() > minRatio || e.GetSymptom() == "unreachable" {
			return false
		}
	}
	return true
}

// Call identifies a step of a plan. The plan is read-only.
type Call struct {
	Plan  *remediationv1.Remediation
	Index int
}

// Step returns the step.
func (c Call) Step() *remediationv1.Step { return c.Plan.GetSteps()[c.Index] }

// Key returns the idempotency key of the step.
func (c Call) Key() string { return fmt.Sprintf("%s/%d", c.Plan.GetId(), c.Index+1) }

// Progress is the state of a change that takes effect asynchronously, such as a rollout.
type Progress struct {
	Done bool
	// Detail describes what is outstanding, such as "2 of 3 replicas are updated".
	Detail string
	// Propagation is how long a change that is done may need to reach the processes of the target, if
	// that cannot be observed.
	Propagation time.Duration
}
