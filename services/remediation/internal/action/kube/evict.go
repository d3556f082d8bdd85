package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/rest"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/action/kube/deployer"
)

// evictAction replaces one pod through the Eviction API, which respects PodDisruptionBudgets.
type evictAction struct{ *cluster }

type evictSnapshot struct {
	UID, OwnerUID types.UID
	Owner         ref
	// Ready is the number of ready replicas once the pod has been replaced.
	Ready int32
	// The digests and Autoscaled describe the owner, as in workloadSnapshot.
	SpecDigest, ConfigDigest string
	Autoscaled               bool
}

// hasOtherSpec reports whether the spec of the owner has changed. Plans from earlier releases have no digest.
func (s evictSnapshot) hasOtherSpec(owner *workload) bool {
	return s.SpecDigest != "" && specDigest(owner, s.Autoscaled) != s.SpecDigest
}

func (a evictAction) DryRun(ctx context.Context, r action.Request) (*remediationv1.Step, error) {
	p, err := a.resolvePod(ctx, r)
	if err != nil {
		return nil, err
	}
	if r.SilenceOnly() && p.ready() {
		return nil, refuseReady(p.ref())
	}

	w, err := a.soleWorkload(ctx, sets.New(p.Metadata.controller()))
	if err != nil {
		return nil, err
	}
	if w, err = a.observedWorkload(ctx, w.ref(), w.UID); err != nil {
		return nil, err
	}
	if err := a.checkEvidence(ctx, r, w); err != nil {
		return nil, err
	}

	radius, err := a.check(ctx, p, w)
	if err != nil {
		return nil, err
	}

	autoscaler, err := a.autoscalerOf(ctx, w)
	if err != nil {
		return nil, err
	}

	s := evictSnapshot{UID: p.Metadata.UID, Owner: w.ref(), OwnerUID: w.UID, Ready: radius.GetMinReadyReplicas() + 1, Autoscaled: autoscaler != ""}
	s.SpecDigest = specDigest(w, s.Autoscaled)
	if s.ConfigDigest, err = a.configDigest(ctx, w); err != nil {
		return nil, err
	}

	snapshot, err := json.Marshal(s)
	return &remediationv1.Step{
		Kind:        remediationv1.ActionKind_ACTION_KIND_EVICT_POD,
		DryRun:      fmt.Sprintf("Evict %s", p.ref()),
		Target:      p.ref().target(w.ref()),
		Diff:        []*remediationv1.FieldChange{evictionDiff(p)},
		BlastRadius: radius,
		Undo:        fmt.Sprintf("An eviction cannot be undone. %s creates a new pod.", w.ref()),
		Snapshot:    snapshot,
		ManagedBy:   deployer.Of(w).Name,
	}, err
}

func evictionDiff(p pod) *remediationv1.FieldChange {
	return &remediationv1.FieldChange{Path: "pods[" + p.Metadata.Name + "]", Before: string(p.Metadata.UID)}
}

func (a evictAction) resolvePod(ctx context.Context, r action.Request) (pod, error) {
	if len(r.Cause.GetInstances()) == 0 {
		return pod{}, notApplicable("the cause is not confined to an instance")
	}

	reports, err := a.serviceReports(ctx, r, lookback)
	if err != nil {
		return pod{}, err
	}
	if reports, err = a.inCluster(ofInstances(reports, r.Cause)); err != nil {
		return pod{}, err
	}

	pods, err := a.existingPods(ctx, reports)
	switch {
	case err != nil:
		return pod{}, err
	case len(pods) > 1:
		// Separate dry runs would not show whether a budget allows all of the evictions.
		return pod{}, refused("the target is ambiguous: the cause has %d pods, and a step evicts only one", len(pods))
	case len(pods) == 0 || pods[0].terminating():
		return pod{}, refused("the pod of instance %q was deleted or replaced", reports[0].instance)
	}
	return pods[0].pod, nil
}

func (a evictAction) check(ctx context.Context, p pod, w *workload) (*remediationv1.BlastRadius, error) {
	others, err := a.readyExcept(ctx, w, p.Metadata.UID)
	if err != nil {
		return nil, err
	}

	radius := &remediationv1.BlastRadius{AffectedReplicas: 1, TotalReplicas: w.replicas().desired, ReadyReplicas: others, MinReadyReplicas: others}
	if p.ready() {
		radius.ReadyReplicas++
	}
	return radius, a.evict(ctx, dryRun, p)
}

// readyExcept counts the other ready pods of w. The status of w may still include an evicted pod.
func (a evictAction) readyExcept(ctx context.Context, w *workload, uid types.UID) (int32, error) {
	pods, err := a.podsOf(ctx, w)
	return int32(len(filter(pods, func(p pod) bool { return p.ready() && p.Metadata.UID != uid }))), err
}

// load returns the snapshot and the pod, which is nil if it no longer exists.
func (a evictAction) load(ctx context.Context, call action.Call) (evictSnapshot, *pod, error) {
	s, err := decodeSnapshot[evictSnapshot](call)
	if err != nil {
		return s, nil, err
	}

	p, err := a.findPod(ctx, targetOf(call), s.UID)
	return s, p, err
}

func (a evictAction) Check(ctx context.Context, call action.Call) (*remediationv1.BlastRadius, error) {
	s, p, err := a.load(ctx, call)
	if err != nil {
		return nil, err
	}
	if p == nil || p.terminating() {
		return nil, changed("%s was deleted or replaced", targetOf(call))
	}

	w, err := a.precondition(ctx, call, s, *p)
	if err != nil {
		return nil, err
	}
	if err := a.checkConfig(ctx, w, s.ConfigDigest); err != nil {
		return nil, err
	}
	return a.check(ctx, *p, w)
}

// precondition checks that p still fits the diagnosis, and returns its workload.
func (a evictAction) precondition(ctx context.Context, call action.Call, s evictSnapshot, p pod) (*workload, error) {
	if call.Plan.GetSilenceOnly() && p.ready() {
		return nil, refuseReady(p.ref())
	}

	w := new(workload)
	if err := a.getSame(ctx, s.Owner, s.OwnerUID, w); err != nil {
		return nil, err
	}
	if s.hasOtherSpec(w) {
		return nil, changed("the spec of %s was modified after the dry run", w.ref())
	}
	return w, checkManager(call, w)
}

func (a evictAction) Apply(ctx context.Context, call action.Call) (string, error) {
	s, p, err := a.load(ctx, call)
	if p != nil && !p.terminating() {
		_, err = a.precondition(ctx, call, s, *p)
	}
	if p != nil && err == nil {
		err = a.evict(ctx, persist, *p)
	}
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("Evicted %s", targetOf(call)), nil
}

func (a evictAction) Progress(ctx context.Context, call action.Call) (action.Progress, error) {
	s, p, err := a.load(ctx, call)
	if err != nil {
		return action.Progress{}, err
	}

	w := new(workload)
	if err := a.getSame(ctx, s.Owner, s.OwnerUID, w); err != nil {
		return action.Progress{}, err
	}
	if s.hasOtherSpec(w) {
		return action.Progress{}, changedDuringRun(call, w.ref(), w, "f:spec")
	}
	if p != nil {
		return action.Progress{Detail: fmt.Sprintf("%s is terminating", p.ref())}, nil
	}

	ready, err := a.readyExcept(ctx, w, s.UID)
	if err != nil {
		return action.Progress{}, err
	}
	if desired := w.replicas().desired; ready < min(s.Ready, desired) {
		return action.Progress{Detail: fmt.Sprintf("%d of %d replicas are ready", ready, desired)}, a.checkStart(ctx, call, w)
	}
	return action.Progress{Done: true}, nil
}

func (evictAction) Undo(context.Context, action.Call) (string, error) { return "", nil }

// findPod returns the pod with the given name and UID, or nil.
func (c *cluster) findPod(ctx context.Context, r ref, uid types.UID) (*pod, error) {
	p := new(pod)
	if err := c.get(ctx, r, p); err != nil && !apierrors.IsNotFound(err) {
		return nil, err
	}
	if p.Metadata.UID != uid {
		return nil, nil
	}
	return p, nil
}

// evict evicts a pod unless it is terminating. The pod must have just been read, because a failed UID
// precondition consumes the disruption budget for two minutes.
func (c *cluster) evict(ctx context.Context, mode writeMode, p pod) error {
	if p.terminating() {
		return nil
	}

	options := metav1.NewPreconditionDeleteOptions(string(p.Metadata.UID))
	if mode == dryRun {
		options.DryRun = []string{metav1.DryRunAll}
	}

	body, err := json.Marshal(map[string]any{
		"apiVersion": "policy/v1", "kind": "Eviction", "metadata": metav1.ObjectMeta{Name: p.Metadata.Name}, "deleteOptions": options,
	})
	if err != nil {
		return err
	}

	err = c.do(ctx, http.MethodPost, p.ref(), nil, func(req *rest.Request) {
		req.SubResource("eviction").SetHeader("Content-Type", runtime.ContentTypeJSON).Body(body)
	})
	_, temporary := apierrors.SuggestsClientDelay(err) // the controller has not yet processed the budget
	if cause, ok := apierrors.StatusCause(err, "DisruptionBudget"); ok && !temporary {
		return refused("a PodDisruptionBudget prevents the eviction of %s: %s", p.ref(), cause.Message)
	}
	if apierrors.IsInternalError(err) && strings.Contains(err.Error(), "more than one PodDisruptionBudget") {
		return refused("%s has more than one PodDisruptionBudget, so it cannot be evicted", p.ref())
	}
	return err
}
