package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

// reloadSnapshot describes how a workload receives the reverted values of a ConfigMap.
type reloadSnapshot struct {
	Workload  ref
	ManagedBy string
	// Restart is the snapshot of a rolling restart, if one is needed.
	Restart json.RawMessage `json:",omitempty"`
	// UndoRestartedAt is the annotation of the restart that follows an undo.
	UndoRestartedAt string
	// Evict holds the pods in a crash loop by name, if there is no restart.
	Evict map[string]types.UID
}

// call returns the restart as a step of its own.
func (s reloadSnapshot) call(parent action.Call) action.Call {
	step := &remediationv1.Step{
		Kind: remediationv1.ActionKind_ACTION_KIND_REVERT, Target: s.Workload.target(s.Workload), ManagedBy: s.ManagedBy, Snapshot: s.Restart,
	}
	return action.Call{Plan: &remediationv1.Remediation{Id: parent.Plan.GetId(), StartTime: parent.Plan.GetStartTime(), Steps: []*remediationv1.Step{step}}}
}

// reloadRestart is the restart that follows the revert of a ConfigMap.
type reloadRestart struct{ rollingRestart }

func (r reloadRestart) check(ctx context.Context, w *workload, _ string) (*remediationv1.BlastRadius, error) {
	return r.checkRevert(ctx, w)
}

func (a revertValues) restartAction() workloadAction {
	return workloadAction{a.cluster, reloadRestart{rollingRestart{rollout(a)}}}
}

// planReload checks that a workload of the cause reads the edited ConfigMap. It adds the restart or the
// evictions that the workload needs to step.
func (a revertValues) planReload(ctx context.Context, r action.Request, owner causeOwner, values valuesSnapshot, step *remediationv1.Step) (reloadSnapshot, error) {
	configMap, keys := refOf(r.Edit().GetObject()), dataKeys(r.Edit())
	all, err := a.workloads(ctx, configMap.Namespace)
	if err != nil {
		return reloadSnapshot{}, err
	}

	readers := filter(all, func(w *workload) bool { return w.Spec.Template.usageOf(configMap.Name, keys) != unused })
	own := filter(readers, owner.includes)
	if len(own) == 0 {
		return reloadSnapshot{}, refused("no workload of service %q reads the changed keys of %s", r.Cause.GetService(), configMap)
	}

	w := own[0]
	if reported, ok := first(own, func(w *workload) bool { return w.ref() == owner.reported }); ok {
		w = reported
	}

	if w, err = a.observedWorkload(ctx, w.ref(), w.UID); err != nil {
		return reloadSnapshot{}, err
	}
	if err := a.checkEvidence(ctx, r, w); err != nil {
		return reloadSnapshot{}, err
	}
	if err := checkRemovedKeys(configMap, values, readers); err != nil {
		return reloadSnapshot{}, err
	}

	if others := filter(readers, func(other *workload) bool { return other.UID != w.UID }); len(others) > 0 {
		step.Warnings = append(step.Warnings, fmt.Sprintf("Other workloads read these keys and are not restarted: %d, including %s.", len(others), others[0].ref()))
	}

	pods, err := a.podsOf(ctx, w)
	if err != nil {
		return reloadSnapshot{}, err
	}

	pods = filter(pods, pod.active)
	step.Target = configMap.target(w.ref())

	// A process that has started since the edit may have read a mounted file only then.
	edited := r.Edit().GetTime().AsTime()
	mayKeepValues := w.Spec.Template.usageOf(configMap.Name, keys) == readAtStart || slices.ContainsFunc(pods, func(p pod) bool { return p.startedSince(edited) })
	if mayKeepValues && needsRestart(pods, edited) {
		return a.planRestart(ctx, r, w, step)
	}

	s := reloadSnapshot{Workload: w.ref(), Evict: map[string]types.UID{}}
	for _, p := range filter(pods, pod.crashLooping) {
		s.Evict[p.Metadata.Name] = p.Metadata.UID
		step.Diff = append(step.Diff, evictionDiff(p))
	}
	if len(s.Evict) > 0 {
		step.Warnings = append(step.Warnings, "The pods in a crash loop are evicted to skip their back-off, unless a PodDisruptionBudget prevents it.")
	}
	return s, nil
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

func (a revertValues) planRestart(ctx context.Context, r action.Request, w *workload, step *remediationv1.Step) (reloadSnapshot, error) {
	// The edited ConfigMap may lack a key until the revert.
	edited := r.Edit().GetObject().GetName()
	refs := filter(referencesOf(w, w.Spec.Template), func(r reference) bool { return r.kind != kindConfigMap || r.name != edited })
	objects, err := a.getReferents(ctx, w.Namespace, refs)
	if err != nil {
		return reloadSnapshot{}, err
	}
	if reason := objects.missing(refs); reason != "" {
		return reloadSnapshot{}, refused("the restarted pods of %s could not start: %s", w.ref(), reason)
	}

	restart, err := a.restartAction().plan(ctx, planInput{r, w})
	if err != nil {
		return reloadSnapshot{}, err
	}

	step.DryRun += fmt.Sprintf(" and restart %s", w.ref())
	step.Undo = fmt.Sprintf("Restore the current values, and restart %s again.", w.ref())
	step.BlastRadius = restart.GetBlastRadius()
	step.Diff = append(step.Diff, restart.GetDiff()...)
	for _, warning := range restart.GetWarnings() {
		if !slices.Contains(step.GetWarnings(), warning) {
			step.Warnings = append(step.Warnings, warning)
		}
	}

	return reloadSnapshot{
		Workload: w.ref(), ManagedBy: restart.GetManagedBy(), Restart: restart.GetSnapshot(),
		UndoRestartedAt: time.Now().Add(time.Second).UTC().Format(time.RFC3339Nano),
	}, nil
}

// reload restarts the workload, or evicts the planned pods that are still in a crash loop.
func (a revertValues) reload(ctx context.Context, call action.Call, s reloadSnapshot) error {
	if s.Restart != nil {
		_, err := a.restartAction().Apply(ctx, s.call(call))
		return err
	}

	for name, uid := range s.Evict {
		p, err := a.findPod(ctx, ref{kindPod, s.Workload.Namespace, name}, uid)
		if p != nil && p.crashLooping() {
			err = a.evict(ctx, persist, *p)
		}
		// A pod that cannot be evicted reads the values after its back-off.
		if err != nil && !errors.Is(err, action.ErrRefused) {
			return err
		}
	}
	return nil
}

// reloadAfterUndo restarts the workload again if the step has restarted it.
func (a revertValues) reloadAfterUndo(ctx context.Context, call action.Call, s reloadSnapshot) error {
	if s.Restart == nil {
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

// usage is the way in which containers read a ConfigMap.
type usage int

const (
	unused usage = iota
	// mounted values are updated in running containers.
	mounted
	readAtStart
)

// usageOf returns the greatest usage of the given keys of a ConfigMap.
func (t podTemplate) usageOf(configMap string, keys []string) usage {
	volumes := t.volumesOf(configMap, keys)
	found := unused
	for _, container := range t.containers() {
		if readsAsVariable(container, configMap, keys) {
			return readAtStart
		}

		for _, mount := range items(container, "volumeMounts") {
			if !slices.Contains(volumes, text(mount, "name")) {
				continue
			}
			if text(mount, "subPath") != "" || text(mount, "subPathExpr") != "" {
				return readAtStart
			}

			found = mounted
		}
	}
	return found
}

func readsAsVariable(container map[string]any, configMap string, keys []string) bool {
	for _, source := range items(container, "envFrom") {
		if text(source, "configMapRef", "name") == configMap {
			return true
		}
	}

	for _, variable := range items(container, "env") {
		name, key := text(variable, "valueFrom", "configMapKeyRef", "name"), text(variable, "valueFrom", "configMapKeyRef", "key")
		if name == configMap && slices.Contains(keys, key) {
			return true
		}
	}
	return false
}

// volumesOf returns the names of the volumes that contain one of the given keys of a ConfigMap.
func (t podTemplate) volumesOf(configMap string, keys []string) (names []string) {
	isChanged := func(item map[string]any) bool { return slices.Contains(keys, text(item, "key")) }

	for _, volume := range items(t, "spec", "volumes") {
		for _, source := range append(items(volume, "projected", "sources"), volume) {
			selected := items(source, "configMap", "items")
			hasKey := len(selected) == 0 || slices.ContainsFunc(selected, isChanged)
			if text(source, "configMap", "name") == configMap && hasKey {
				names = append(names, text(volume, "name"))
			}
		}
	}
	return names
}
