package kube

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// rollout has the methods shared by edits of the pod template.
type rollout struct{ *cluster }

func (rollout) check(_ context.Context, w *workload, _ string) (*remediationv1.BlastRadius, error) {
	n := w.replicas()
	// The API server accepts the change in each of these cases.
	switch {
	case w.Spec.Paused:
		return nil, refused("%s is paused, so no pod would be replaced", w.ref())
	case w.Spec.UpdateStrategy.Type == "OnDelete":
		return nil, refused("%s has the OnDelete update strategy, so no pod would be replaced", w.ref())
	case w.Spec.UpdateStrategy.RollingUpdate.Partition > 0:
		return nil, refused("%s has an update partition, so only some pods would be replaced", w.ref())
	case n.desired == 0 && w.Kind != kindDaemonSet: // the template of a DaemonSet selects its nodes
		return nil, refused("%s has no replicas", w.ref())
	}
	return rolloutRadius(w), nil
}

func rolloutRadius(w *workload) *remediationv1.BlastRadius {
	n := w.replicas()

	return &remediationv1.BlastRadius{
		AffectedReplicas: n.desired, TotalReplicas: n.desired, ReadyReplicas: min(n.ready, n.desired),
		MinReadyReplicas: min(n.ready, max(0, n.desired-maxUnavailable(w))),
	}
}

// maxUnavailable returns the number of replicas that a rollout may take down at once. Rollouts ignore
// PodDisruptionBudgets.
func maxUnavailable(w *workload) int32 {
	desired := w.replicas().desired
	s := cmp.Or(w.Spec.Strategy, w.Spec.UpdateStrategy)
	if s.Type == "Recreate" {
		return desired
	}
	// The API server has validated both values, and an absent one yields 0.
	surge, _ := intstr.GetScaledValueFromIntOrPercent(s.RollingUpdate.MaxSurge, int(desired), true)
	unavailable, _ := intstr.GetScaledValueFromIntOrPercent(s.RollingUpdate.MaxUnavailable, int(desired), w.Kind == kindDaemonSet)
	if surge == 0 && unavailable == 0 {
		return 1
	}
	return int32(unavailable)
}

// sequence returns the latest revision number. Unlike the generation, autoscaling does not change it.
func (r rollout) sequence(ctx context.Context, w *workload) (int64, error) {
	history, err := r.revisions(ctx, w)
	if len(history) == 0 {
		return 0, err
	}
	return history[0].number, nil
}

// planEvictions adds the unready pods of an OrderedReady StatefulSet to the step. The controller
// replaces no pod until they are ready or deleted.
func (r rollout) planEvictions(ctx context.Context, w *workload, step *remediationv1.Step, s *workloadSnapshot) error {
	if w.Spec.PodManagementPolicy != "OrderedReady" {
		return nil
	}

	pods, err := r.podsOf(ctx, w)
	if err != nil {
		return err
	}

	s.Evict = map[string]types.UID{}
	for _, p := range pods {
		if !p.ready() && !p.terminating() && p.Metadata.controller() == w.ref() {
			s.Evict[p.Metadata.Name] = p.Metadata.UID
			step.Diff = append(step.Diff, evictionDiff(p))
			step.Warnings = append(step.Warnings, fmt.Sprintf("%s is evicted, because it is not ready and would block the rollout.", p.ref()))
		}
	}
	return r.evictBlockingPods(ctx, dryRun, w, *s)
}

// evictBlockingPods evicts the pods in s.Evict that are still not ready.
func (c *cluster) evictBlockingPods(ctx context.Context, mode writeMode, w *workload, s workloadSnapshot) error {
	for name, uid := range s.Evict {
		p, err := c.findPod(ctx, ref{kindPod, w.Namespace, name}, uid)
		if p != nil && !p.ready() {
			err = c.evict(ctx, mode, *p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRevert is like check for a step that reverts an edit.
func (r rollout) checkRevert(ctx context.Context, w *workload) (*remediationv1.BlastRadius, error) {
	if _, err := r.check(ctx, w, ""); err != nil {
		return nil, err
	}
	return r.revertRadius(ctx, w)
}

// revertRadius returns the blast radius of a rollout that reverts an edit.
func (r rollout) revertRadius(ctx context.Context, w *workload) (*remediationv1.BlastRadius, error) {
	failure, err := r.startFailure(ctx, w)

	radius := rolloutRadius(w)
	radius.Stalled = failure != "" || !w.progress().Done

	return radius, err
}

// rollingRestart sets the same annotation as "kubectl rollout restart".
type rollingRestart struct{ rollout }

func (r rollingRestart) plan(ctx context.Context, in planInput, s *workloadSnapshot) (*remediationv1.Step, error) {
	w := in.workload
	history, err := r.revisions(ctx, w)
	if err != nil {
		return nil, err
	}

	s.Requested = time.Now().UTC().Format(time.RFC3339Nano)
	step := &remediationv1.Step{
		Kind:   remediationv1.ActionKind_ACTION_KIND_RESTART,
		DryRun: fmt.Sprintf("Restart %s", w.ref()),
		Undo:   "A restart cannot be undone.",
	}

	retained := history[:min(len(history), int(w.Spec.RevisionHistoryLimit))]
	canRollBackNow := !allEquivalent(history, w.Spec.Template)
	canRollBackAfter := !allEquivalent(retained, w.Spec.Template)
	if canRollBackNow && !canRollBackAfter {
		step.Warnings = append(step.Warnings, fmt.Sprintf(
			"With a revisionHistoryLimit of %d, the restart deletes the last revision that a rollback could restore.", w.Spec.RevisionHistoryLimit))
	}
	return step, r.planEvictions(ctx, w, step, s)
}

func (rollingRestart) value(w *workload) string {
	return w.Spec.Template.metadata("annotations")[restartedAt]
}

func (rollingRestart) fields(_ context.Context, w *workload, value string) (map[string]any, error) {
	annotations := w.Spec.Template.metadata("annotations")
	annotations[restartedAt] = value
	return map[string]any{"/spec/template/metadata/annotations": annotations}, nil
}
