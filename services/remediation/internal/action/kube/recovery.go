package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	watched "github.com/triflow/triflow/pkg/kube"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

// maxReloads limits the workloads that one step restarts.
const maxReloads = 10

// recovery plans what the pods of a cause need beyond the revert of an object.
type recovery struct {
	revertObject
	action.Request
	objectRevert
	owner causeOwner
	// all has the workloads in the namespace of the cause.
	all  []*workload
	step *remediationv1.Step
}

// planReloads checks that the cluster relates an object to the cause, as far as it can, and that the evidence is newer than
// the changes to both. It adds the restarts and evictions that the recovery needs to step.
func (a revertObject) planReloads(ctx context.Context, r action.Request, owner causeOwner, v objectRevert, step *remediationv1.Step) ([]reloadSnapshot, error) {
	all, err := a.workloads(ctx, owner.namespace)
	if err != nil {
		return nil, err
	}

	p := recovery{revertObject: a, Request: r, objectRevert: v, owner: owner, all: all, step: step}
	if err := p.checkRemovals(); err != nil {
		return nil, err
	}

	switch {
	case v.at.isWorkload():
		return p.forWorkload(ctx)
	case v.at.Kind == kindService:
		return p.forService(ctx)
	case v.at.Kind == kindConfigMap:
		return p.forConfigMap(ctx)
	}

	w, err := p.observe(ctx, filter(all, owner.includes))
	switch {
	case err != nil, w == nil:
		return nil, err
	case watched.IsAdmission(v.at.Kind):
		return p.forAdmission(ctx, w)
	}
	return p.evictCrashLoops(ctx, w)
}

// checkRemovals returns an error if a workload requires an object or a key that the step removes.
func (p recovery) checkRemovals() error {
	if p.current == nil {
		return nil
	}

	for _, w := range p.all {
		for _, r := range referencesOf(w, w.Spec.Template) {
			if r.optional || r.kind != p.at.Kind || r.name != p.at.Name {
				continue
			}

			removesKey := r.key != "" && hasKey(p.current.raw, r.key) && !hasKey(p.manifest, r.key)
			if p.isRemoval() || removesKey {
				return refused("new pods of %s could not start: the revert removes %s", w.ref(), r)
			}
		}
	}
	return nil
}

// observe returns the current state of the workload of the cause among some candidates, or nil if there is none. The step then
// runs under the lease of that workload.
func (p recovery) observe(ctx context.Context, candidates []*workload) (*workload, error) {
	if len(candidates) == 0 {
		return nil, nil
	}

	w := candidates[0]
	if reported, ok := first(candidates, func(w *workload) bool { return w.ref() == p.owner.reported }); ok {
		w = reported
	}

	w, err := p.observedWorkload(ctx, w.ref(), w.UID)
	if err != nil {
		return nil, err
	}

	p.step.Target = p.at.target(w.ref())

	// The state of the pods shows whether a revert by someone else still needs a restart.
	if p.isReverted {
		return w, nil
	}

	// checkEvidence finds the writes to a workload, and to the keys that it reads.
	if p.current == nil || p.at.isWorkload() || p.at.Kind == kindConfigMap {
		return w, p.checkEvidence(ctx, p.Request, w)
	}
	return w, p.checkEvidence(ctx, p.Request, w, change{object: p.at.ref, time: lastWrite(p.current.ManagedFields)})
}

func (p recovery) forWorkload(ctx context.Context) ([]reloadSnapshot, error) {
	s := reloadSnapshot{Workload: p.at.ref, RollsOut: true}

	switch {
	case p.isRemoval():
		return nil, nil
	case !p.isUpdate():
		return []reloadSnapshot{s}, nil
	}

	w, err := p.observe(ctx, filter(p.all, func(w *workload) bool { return w.ref() == p.at.ref && p.owner.includes(w) }))
	if err != nil {
		return nil, err
	}
	if w == nil {
		return nil, refused("nothing confirms that %s runs service %q", p.at.ref, p.Cause.GetService())
	}

	template, _, _ := unstructured.NestedMap(p.manifest, "spec", "template")

	warnings, err := p.checkReferences(ctx, w, template)
	if err != nil {
		return nil, err
	}

	p.step.Warnings = append(p.step.Warnings, warnings...)

	if p.step.BlastRadius, err = rollout(p.revertObject).revertRadius(ctx, w); err != nil {
		return nil, err
	}

	var blocking workloadSnapshot

	err = rollout(p.revertObject).planEvictions(ctx, w, p.step, &blocking)
	s.Evict = blocking.Evict

	return []reloadSnapshot{s}, err
}

// forService checks that the previous spec of a Service selects a workload of the cause.
func (p recovery) forService(ctx context.Context) ([]reloadSnapshot, error) {
	if p.isReverted {
		return nil, nil
	}

	spec, _ := p.manifest["spec"].(map[string]any)
	owner := p.owner

	// Nothing in the cluster shows the workloads behind a Service without a selector.
	if p.isRemoval() || p.at.Name == owner.name && spec["selector"] == nil {
		return nil, nil
	}

	// The previous selector is a claim, so it may identify the workload only if nothing else does.
	if p.at.Name == owner.name {
		owner.service = nil
		if !slices.ContainsFunc(p.all, owner.includes) {
			owner.service = spec
		}
	}

	w, err := p.observe(ctx, filter(p.all, func(w *workload) bool { return owner.includes(w) && selects(spec, w) }))
	if w == nil && err == nil {
		err = refused("the previous selector of %s matches no workload of service %q", p.at.ref, owner.name)
	}
	return nil, err
}

// forConfigMap checks that a workload of the cause reads the edited keys.
func (p recovery) forConfigMap(ctx context.Context) ([]reloadSnapshot, error) {
	if p.isReverted {
		return nil, nil
	}

	keys := p.changedKeys()
	readers := filter(p.all, func(w *workload) bool { return w.Spec.Template.usageOf(p.at.Name, keys) != unused })

	w, err := p.observe(ctx, filter(readers, p.owner.includes))
	if err != nil {
		return nil, err
	}
	if w == nil {
		return nil, refused("no workload of service %q reads the changed keys of %s", p.Cause.GetService(), p.at.ref)
	}

	if others := filter(readers, func(other *workload) bool { return other.UID != w.UID }); len(others) > 0 {
		p.warn("Other workloads read these keys and are not restarted: %d, including %s.", len(others), others[0].ref())
	}

	pods, err := p.activePods(ctx, w)
	if err != nil {
		return nil, err
	}

	// A process that has started since the edit may have read a mounted file only then.
	edited := p.edit.GetTime().AsTime()
	mayKeepValues := w.Spec.Template.usageOf(p.at.Name, keys) == readAtStart || slices.ContainsFunc(pods, func(p pod) bool { return p.startedSince(edited) })

	if mayKeepValues && needsRestart(pods, edited) {
		s, err := p.planRestart(ctx, w)
		return []reloadSnapshot{p.withRestartAfterUndo(s)}, err
	}

	reloads, err := p.evictCrashLoops(ctx, w)
	if err == nil {
		reloads[0].Propagation = mountDelay
	}
	return reloads, err
}

// needsRestart reports whether pods may keep the values of an edit. If some fail to start, and the others
// started before the edit, none does.
func needsRestart(pods []pod, edited time.Time) bool {
	working := filter(pods, func(p pod) bool { return p.startFailure() == "" })
	if len(working) == len(pods) {
		return len(pods) > 0
	}
	return slices.ContainsFunc(working, func(p pod) bool { return p.startedSince(edited) })
}

// forAdmission restarts the workload of the cause if its pods keep the defaults of the edit. It also restarts each workload
// that lacks pods, because a controller waits up to 16 minutes before it tries again to create them.
func (p recovery) forAdmission(ctx context.Context, own *workload) (reloads []reloadSnapshot, err error) {
	pods, err := p.activePods(ctx, own)
	if err != nil {
		return nil, err
	}

	hasNewPods := slices.ContainsFunc(pods, func(next pod) bool { return next.createdSince(p.edit.GetTime().AsTime()) })

	// After a revert by someone else, nothing shows which pods were created before it.
	keepsDefaults := hasNewPods && watched.SetsDefaults(p.at.Kind) && !p.isReverted

	others := filter(p.all, func(w *workload) bool { return w.UID != own.UID })

	for _, w := range append([]*workload{own}, others...) {
		awaitsRetry, err := p.awaitsRetry(ctx, w)
		if err != nil {
			return nil, err
		}

		if needsRestart := awaitsRetry || w == own && keepsDefaults; !needsRestart || len(reloads) == maxReloads {
			continue
		}

		// The revert helps without the restart, although later.
		switch s, err := p.planRestart(ctx, w); {
		case errors.Is(err, action.ErrRefused):
			p.warn("%s is not restarted, and may recover only later (%v).", w.ref(), err)
		case err != nil:
			return nil, err
		default:
			reloads = append(reloads, s)
		}
	}
	return reloads, nil
}

// awaitsRetry reports whether the controller of w has failed to create the pods of its current template.
func (p recovery) awaitsRetry(ctx context.Context, w *workload) (bool, error) {
	hasFailed := findCondition(w.Status.Conditions, "ReplicaFailure").Status == "True"
	if n := w.replicas(); !hasFailed && (w.Kind == kindDeployment || n.current >= n.desired) {
		return false, nil
	}

	s, err := p.stateOf(ctx, w)
	if err != nil {
		return false, err
	}

	// Someone who has reverted the edit may have restarted the workload too.
	if p.isReverted && s.now.Sub(s.current().created) < action.SymptomDelay {
		return false, nil
	}

	// The condition of a Deployment can come from an old ReplicaSet. The other kinds have none.
	if w.Kind == kindDeployment {
		return findCondition(s.current().conditions, "ReplicaFailure").Status == "True", nil
	}
	return !slices.ContainsFunc(s.pods, func(next pod) bool { return next.Status.Phase == "Pending" }), nil
}

func (p recovery) evictCrashLoops(ctx context.Context, w *workload) ([]reloadSnapshot, error) {
	pods, err := p.activePods(ctx, w)
	if err != nil {
		return nil, err
	}

	s := reloadSnapshot{Workload: w.ref(), Evict: map[string]types.UID{}}
	for _, next := range filter(pods, pod.crashLooping) {
		s.Evict[next.Metadata.Name] = next.Metadata.UID
		p.step.Diff = append(p.step.Diff, evictionDiff(next))
	}

	if len(s.Evict) > 0 {
		p.warn("The pods in a crash loop are evicted to skip their back-off, unless a PodDisruptionBudget prevents it.")
	}
	return []reloadSnapshot{s}, nil
}

func (p recovery) planRestart(ctx context.Context, w *workload) (reloadSnapshot, error) {
	// The edited object may be absent, or lack a key, until the revert.
	refs := filter(referencesOf(w, w.Spec.Template), func(r reference) bool { return r.kind != p.at.Kind || r.name != p.at.Name })

	objects, err := p.getReferents(ctx, w.Namespace, refs)
	if err != nil {
		return reloadSnapshot{}, err
	}
	if reason := objects.missing(refs); reason != "" {
		return reloadSnapshot{}, refused("the restarted pods of %s could not start: %s", w.ref(), reason)
	}

	restart, err := p.restartAction().plan(ctx, planInput{p.Request, w})
	if err != nil {
		return reloadSnapshot{}, err
	}

	if p.step.GetDryRun() == "" {
		p.step.DryRun = fmt.Sprintf("Restart %s", w.ref())
	} else {
		p.step.DryRun += fmt.Sprintf(" and restart %s", w.ref())
	}

	if p.step.GetBlastRadius().GetTotalReplicas() == 0 {
		p.step.BlastRadius = restart.GetBlastRadius()
		p.step.Diff = append(p.step.Diff, restart.GetDiff()...)
	}

	for _, warning := range restart.GetWarnings() {
		p.warn("%s", warning)
	}
	return reloadSnapshot{Workload: w.ref(), ManagedBy: restart.GetManagedBy(), Restart: restart.GetSnapshot()}, nil
}

// withRestartAfterUndo makes the undo reach the pods too, unless they could not start without the restored object.
func (p recovery) withRestartAfterUndo(s reloadSnapshot) reloadSnapshot {
	if p.current != nil {
		s.UndoRestartedAt = time.Now().Add(time.Second).UTC().Format(time.RFC3339Nano)
		p.step.Undo = fmt.Sprintf("%s, and restart %s again.", strings.TrimSuffix(p.step.GetUndo(), "."), s.Workload)
	}
	return s
}

func (p recovery) activePods(ctx context.Context, w *workload) ([]pod, error) {
	pods, err := p.podsOf(ctx, w)
	return filter(pods, pod.active), err
}

// warn adds a warning to the step, unless it is there.
func (p recovery) warn(format string, args ...any) {
	if warning := fmt.Sprintf(format, args...); !slices.Contains(p.step.GetWarnings(), warning) {
		p.step.Warnings = append(p.step.Warnings, warning)
	}
}
