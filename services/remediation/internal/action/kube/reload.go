package kube

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

// reloadSnapshot describes how the revert of an object reaches the pods of a workload.
type reloadSnapshot struct {
	Workload  ref
	ManagedBy string
	// Restart is the snapshot of a rolling restart, if one is needed.
	Restart json.RawMessage `json:",omitempty"`
	// UndoRestartedAt is the annotation of the restart that follows an undo. It is empty if the pods need none.
	UndoRestartedAt string
	// Evict holds the pods that are in a crash loop or would block a rollout, by name, if there is no restart.
	Evict map[string]types.UID
	// RollsOut is true if the revert itself creates the workload or changes its pod template.
	RollsOut bool `json:",omitempty"`
	// Propagation is as in action.Progress, if there is no restart.
	Propagation time.Duration `json:",omitempty"`
}

func (s reloadSnapshot) restarts() bool { return s.Restart != nil }

// call returns the restart as a step of its own.
func (s reloadSnapshot) call(parent action.Call) action.Call {
	step := &remediationv1.Step{
		Kind: remediationv1.ActionKind_ACTION_KIND_REVERT, Target: s.Workload.target(s.Workload), ManagedBy: s.ManagedBy, Snapshot: s.Restart,
	}
	return action.Call{Plan: &remediationv1.Remediation{Id: parent.Plan.GetId(), StartTime: parent.Plan.GetStartTime(), Steps: []*remediationv1.Step{step}}}
}

// reloadRestart is the restart that follows the revert of another object.
type reloadRestart struct{ rollingRestart }

func (r reloadRestart) check(ctx context.Context, w *workload, _ string) (*remediationv1.BlastRadius, error) {
	return r.checkRevert(ctx, w)
}

func (a revertObject) restartAction() workloadAction {
	return workloadAction{a.cluster, reloadRestart{rollingRestart{rollout(a)}}}
}

// checkReload returns the blast radius of a reload, or nil if it replaces no ready pod.
func (a revertObject) checkReload(ctx context.Context, call action.Call, s reloadSnapshot) (*remediationv1.BlastRadius, error) {
	if s.restarts() {
		return a.restartAction().Check(ctx, s.call(call))
	}
	if !s.RollsOut {
		return nil, nil
	}

	w := new(workload)

	err := a.get(ctx, s.Workload, w)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return rollout(a).revertRadius(ctx, w)
}

// reload restarts the workload, or evicts the planned pods that still do not work.
func (a revertObject) reload(ctx context.Context, call action.Call, s reloadSnapshot) error {
	if s.restarts() {
		_, err := a.restartAction().Apply(ctx, s.call(call))
		return err
	}

	for name, uid := range s.Evict {
		p, err := a.findPod(ctx, ref{kindPod, s.Workload.Namespace, name}, uid)
		if p != nil && (p.crashLooping() || !p.ready()) {
			err = a.evict(ctx, persist, *p)
		}
		// A pod that cannot be evicted reads the values after its back-off.
		if err != nil && !errors.Is(err, action.ErrRefused) {
			return err
		}
	}
	return nil
}

// reloadProgress is like action.Action.Progress for a reload.
func (a revertObject) reloadProgress(ctx context.Context, call action.Call, s reloadSnapshot) (action.Progress, error) {
	if s.restarts() {
		return a.restartAction().Progress(ctx, s.call(call))
	}
	if !s.RollsOut {
		return action.Progress{Done: true, Propagation: s.Propagation}, nil
	}

	w := new(workload)
	if err := a.get(ctx, s.Workload, w); err != nil {
		return action.Progress{}, err
	}

	progress := w.progress()
	if progress.Done {
		return progress, nil
	}
	return progress, a.checkStart(ctx, call, w)
}

// reloadAfterUndo restarts the workload again if the step has restarted it.
func (a revertObject) reloadAfterUndo(ctx context.Context, call action.Call, s reloadSnapshot) error {
	if s.UndoRestartedAt == "" {
		return nil
	}

	snapshot, err := decodeSnapshot[workloadSnapshot](s.call(call))
	if err != nil {
		return err
	}

	restart := a.restartAction()
	err = restart.update(ctx, s.Workload, snapshot, func(w *workload) error {
		if restart.edit.value(w) != snapshot.After {
			return nil
		}

		_, err := restart.write(ctx, persist, w, s.UndoRestartedAt)
		return err
	})
	if err != nil {
		return err
	}

	snapshot.Evict = nil
	return restart.finish(ctx, s.Workload, snapshot)
}
