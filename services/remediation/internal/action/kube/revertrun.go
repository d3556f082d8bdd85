package kube

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
	watched "github.com/triflow/triflow/pkg/kube"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/action/kube/seal"
)

// admissionDelay is the time after which the API server applies a changed policy. It reads its policies every second.
const admissionDelay = 2 * time.Second

// objectCall is a step of revertObject.
type objectCall struct {
	action.Call
	objectSnapshot
	at address
}

func decodeObjectCall(call action.Call) (objectCall, error) {
	s, err := decodeSnapshot[objectSnapshot](call)
	if err == nil && s.APIVersion == "" {
		err = changed("the snapshot of step %s does not identify %s", call.Key(), targetOf(call))
	}
	return objectCall{Call: call, objectSnapshot: s, at: address{ref: targetOf(call), APIVersion: s.APIVersion}}, err
}

func (a revertObject) Check(ctx context.Context, call action.Call) (*remediationv1.BlastRadius, error) {
	c, err := decodeObjectCall(call)
	if err != nil {
		return nil, err
	}

	if _, err := a.unseal(c.Write); err != nil {
		return nil, err
	}

	o, err := a.findObject(ctx, c.at)
	if err != nil {
		return nil, err
	}
	return a.precondition(ctx, c, o)
}

// precondition checks that the step can be applied to o, which is nil if the object does not exist.
func (a revertObject) precondition(ctx context.Context, c objectCall, o *liveObject) (*remediationv1.BlastRadius, error) {
	if c.stateOf(o) != c.Before || o.writers() != c.Writers {
		return nil, changed("%s was modified after the dry run", c.at.ref)
	}

	total := &remediationv1.BlastRadius{}

	for _, reload := range c.Reloads {
		radius, err := a.checkReload(ctx, c.Call, reload)
		if err != nil {
			return nil, err
		}

		// The first reload is for the cause. The others restart only workloads that lack pods.
		if total.GetTotalReplicas() == 0 && radius != nil {
			total = radius
		}
	}
	return total, nil
}

func (a revertObject) Apply(ctx context.Context, call action.Call) (string, error) {
	c, err := decodeObjectCall(call)
	if err != nil {
		return "", err
	}

	hasWritten, err := a.move(ctx, c, c.Before, c.After, c.Write, func(o *liveObject) error {
		_, err := a.precondition(ctx, c, o)
		return err
	})
	if err != nil {
		return "", err
	}

	result := "Updated " + c.at.ref.String()

	switch {
	case c.Before == c.After:
		result = "Restarted " + c.Reloads[0].Workload.String()
	case c.Before == "":
		result = "Created " + c.at.ref.String()
	case c.After == "":
		result = "Deleted " + c.at.ref.String()
	}
	return result, a.finish(ctx, c, c.Write, hasWritten, a.reload)
}

func (a revertObject) Undo(ctx context.Context, call action.Call) (string, error) {
	c, err := decodeObjectCall(call)
	if err != nil || !call.Step().GetUndoable() {
		return "", err
	}

	hasWritten, err := a.move(ctx, c, c.After, c.Before, c.Undo, func(*liveObject) error { return nil })
	if err != nil {
		return "", err
	}

	result := "Restored the previous state of " + c.at.ref.String()
	if !hasWritten {
		result = nothingToRestore(c.at.ref)
	}
	return result, a.finish(ctx, c, c.Undo, hasWritten, a.reloadAfterUndo)
}

// move brings the object of a step from one state to another, unless it is already there. check can prevent the write.
func (a revertObject) move(ctx context.Context, c objectCall, from, to string, s seal.Value, check func(*liveObject) error) (hasWritten bool, err error) {
	err = retryOnConflict(func() error {
		o, err := a.findObject(ctx, c.at)
		if err != nil || c.stateOf(o) == to {
			return err
		}

		w, err := a.unseal(s)
		if err != nil {
			return err
		}

		switch isHalfReplaced := c.stateOf(o) == "" && from != "" && w.Manifest != nil; {
		case isHalfReplaced:
		case c.stateOf(o) != from:
			return changed("%s was modified by another client", c.at.ref)
		default:
			if err := check(o); err != nil {
				return err
			}
		}

		_, err = a.write(ctx, persist, c.at, o, w)
		hasWritten = err == nil

		// The object may have been removed before its creation was refused, and a permanent error means that nothing has changed.
		if isReplacement := from != "" && w.Manifest != nil; isReplacement && action.IsPermanent(err) {
			return fmt.Errorf("replace %s: %s", c.at.ref, err.Error())
		}
		return err
	})
	return hasWritten, err
}

// finish makes the idempotent changes that follow a write.
func (a revertObject) finish(ctx context.Context, c objectCall, s seal.Value, hasWritten bool, reload func(context.Context, action.Call, reloadSnapshot) error) error {
	err := a.release(ctx, c, s)

	if err == nil && hasWritten && watched.IsAdmission(c.at.Kind) && slices.ContainsFunc(c.Reloads, reloadSnapshot.restarts) {
		err = ctxtime.Sleep(ctx, admissionDelay)
	}

	for _, next := range c.Reloads {
		if err == nil {
			err = reload(ctx, c.Call, next)
		}
	}

	if err != nil {
		// The error is not wrapped, because a permanent error means that nothing has changed.
		return fmt.Errorf("complete the change to %s: %s", c.at.ref, err.Error())
	}
	return nil
}

// release gives up the ownership of the fields that a write has set. A created object gets the managers that it had.
func (a revertObject) release(ctx context.Context, c objectCall, s seal.Value) error {
	w, _ := a.unseal(s) // without the managers, the fields are released as after an update

	return retryOnConflict(func() error {
		o, err := a.findObject(ctx, c.at)
		if err != nil || c.stateOf(o) == "" || c.at.Kind == kindPod {
			return err
		}

		managers := slices.DeleteFunc(slices.Clone(w.Managers), isOwnEntry)
		if len(managers) > 0 && slices.ContainsFunc(o.ManagedFields, isOwnEntry) {
			return a.setManagers(ctx, c.at, o.ResourceVersion, managers)
		}
		return a.releaseFields(ctx, c.at, &o.ObjectMeta, c.Deployer)
	})
}

func (a revertObject) Progress(ctx context.Context, call action.Call) (action.Progress, error) {
	c, err := decodeObjectCall(call)
	if err != nil {
		return action.Progress{}, err
	}

	o, err := a.findObject(ctx, c.at)

	switch {
	case err != nil:
		return action.Progress{}, err
	case c.stateOf(o) != c.After && o == nil:
		return action.Progress{}, changed("%s was deleted during the run", c.at.ref)
	case c.stateOf(o) != c.After:
		return action.Progress{}, changedDuringRun(call, c.at.ref, o)
	case o != nil && c.After == "":
		return action.Progress{Detail: fmt.Sprintf("%s waits for its finalizers", c.at.ref)}, nil
	}

	done := action.Progress{Done: true}

	for _, reload := range c.Reloads {
		progress, err := a.reloadProgress(ctx, call, reload)
		if err != nil || !progress.Done {
			return progress, err
		}

		done.Propagation = max(done.Propagation, progress.Propagation)
	}
	return done, nil
}
