package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"strconv"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// scale sets the replica count. Its values are decimal integers.
type scale struct{ *cluster }

func (scale) plan(_ context.Context, in planInput, s *workloadSnapshot) (*remediationv1.Step, error) {
	w := in.workload
	if w.Kind == kindDaemonSet {
		return nil, notApplicable("%s cannot be scaled", w.ref())
	}
	if problem := in.Cause.GetProblem(); problem != "" {
		return nil, refused("more replicas would not solve the problem %s of %s", problem, refOf(in.Cause.GetObject()))
	}

	replicas, err := desiredReplicas(w.Spec.Replicas, in.Parameters)
	if err != nil {
		return nil, err
	}
	return planReplicas(w, replicas, s), nil
}

// planReplicas describes the step that sets the replica count.
func planReplicas(w *workload, replicas int32, s *workloadSnapshot) *remediationv1.Step {
	s.Requested = strconv.Itoa(int(replicas))
	step := &remediationv1.Step{
		Kind:     remediationv1.ActionKind_ACTION_KIND_SCALE,
		DryRun:   fmt.Sprintf("Scale %s from %d to %d replicas", w.ref(), w.Spec.Replicas, replicas),
		Undoable: true,
		Undo:     fmt.Sprintf("Restore the replica count of %d.", w.Spec.Replicas),
	}
	if w.Spec.PersistentVolumeClaimRetentionPolicy.WhenScaled == "Delete" {
		step.Warnings = append(step.Warnings, "Scaling down, including by an undo, deletes the volumes of the removed replicas.")
	}
	return step
}

// desiredReplicas evaluates the parameters of a scale step. It rounds up.
func desiredReplicas(current int32, parameters map[string]string) (int32, error) {
	n := map[string]float64{"replicas": float64(current), "factor": 1, "add": 0, "max_replicas": math.MaxInt32}
	for name, text := range parameters {
		value, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(value) || math.Abs(value) > math.MaxInt32 {
			return 0, refused("parameter %s must be a number of at most %d, got %q", name, math.MaxInt32, text)
		}

		n[name] = value
	}
	const roundingError = 1e-9 // 50 * 1.1 is slightly more than 55
	desired := math.Ceil(n["replicas"]*n["factor"] + n["add"] - roundingError)
	if desired > float64(current) && float64(current) >= n["max_replicas"] {
		return 0, refused("the workload already has %d replicas, and max_replicas is %.0f", current, n["max_replicas"])
	}

	desired = min(desired, n["max_replicas"])
	if desired < 1 {
		return 0, refused("the resulting replica count must be at least 1")
	}
	return int32(desired), nil
}

func (s scale) check(ctx context.Context, w *workload, value string) (*remediationv1.BlastRadius, error) {
	radius, err := s.checkReplicas(ctx, w, value)
	if err != nil {
		return nil, err
	}

	n := w.replicas()
	switch {
	case n.desired == 0:
		return nil, refused("%s has been scaled to zero", w.ref())
	case n.updated < n.current:
		return nil, refused("%s has an unfinished rollout, so scaling could add replicas of either version", w.ref())
	}

	failure, err := s.startFailure(ctx, w)
	replicas, _ := strconv.Atoi(value) // checkReplicas has parsed it
	if failure != "" && replicas > int(n.desired) {
		return nil, refused("new replicas would not start: %s", failure)
	}
	return radius, err
}

// checkReplicas returns the blast radius of a replica count, or an error if w has an autoscaler.
func (s scale) checkReplicas(ctx context.Context, w *workload, value string) (*remediationv1.BlastRadius, error) {
	autoscaler, err := s.autoscalerOf(ctx, w)
	if err != nil {
		return nil, err
	}
	if autoscaler != "" {
		return nil, refused("HorizontalPodAutoscaler %s would override the replica count of %s; change its limits instead", autoscaler, w.ref())
	}

	n := w.replicas()
	replicas, err := strconv.ParseInt(value, 10, 32)
	removed := n.desired - int32(replicas)
	return &remediationv1.BlastRadius{
		AffectedReplicas: max(removed, -removed), TotalReplicas: n.desired,
		ReadyReplicas: n.ready, MinReadyReplicas: max(0, n.ready-max(0, removed)),
	}, err
}

func (scale) value(w *workload) string { return strconv.Itoa(int(w.Spec.Replicas)) }

func (scale) fields(_ context.Context, _ *workload, value string) (map[string]any, error) {
	return map[string]any{"/spec/replicas": json.Number(value)}, nil
}

func (scale) sequence(_ context.Context, w *workload) (int64, error) { return w.Generation, nil }

// autoscalerOf returns the name of the HorizontalPodAutoscaler that targets w, or "".
func (c *cluster) autoscalerOf(ctx context.Context, w *workload) (string, error) {
	type autoscaler struct {
		Metadata metadata
		Spec     struct{ ScaleTargetRef ref }
	}
	all, err := list[autoscaler](ctx, c, kindAutoscaler, w.Namespace, nil)
	for _, a := range all {
		if a.Spec.ScaleTargetRef == (ref{Kind: w.Kind, Name: w.Name}) {
			return a.Metadata.Name, nil
		}
	}
	return "", err
}
