package kube

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/action/kube/stepdiff"
)

// rollback replaces the pod template with that of an earlier revision. Its values are template
// digests, because revision numbers change and templates may contain secrets.
type rollback struct{ rollout }

// faultyTimeline returns the timeline of the workload, or an error unless it runs the version at fault.
func (r rollback) faultyTimeline(ctx context.Context, in planInput) (timeline, error) {
	history, err := r.revisions(ctx, in.workload)
	if err != nil {
		return timeline{}, err
	}

	pods, err := r.podsOf(ctx, in.workload)
	if err != nil {
		return timeline{}, err
	}
	// The baseline ended with the rollout at fault, which can be long before the incident.
	reports, err := r.serviceReports(ctx, in.Request, recentRollout+lookback)
	if err != nil {
		return timeline{}, err
	}

	reports = filter(reports, func(rep report) bool { return rep.cluster == r.cfg.Cluster })
	t := newTimeline(in, history, reports, pods)
	return t, r.checkAtFault(ctx, t)
}

func (r rollback) plan(ctx context.Context, in planInput, s *workloadSnapshot) (*remediationv1.Step, error) {
	t, err := r.faultyTimeline(ctx, in)
	if err != nil {
		return nil, err
	}

	good, err := t.baseline()
	if err != nil {
		return nil, err
	}
	return r.planRevision(ctx, in.workload, t.history, good, s)
}

// planRevision describes the step that restores good, which is a revision in history.
func (r rollback) planRevision(ctx context.Context, w *workload, history []revision, good revision, s *workloadSnapshot) (*remediationv1.Step, error) {
	warnings, err := r.checkReferences(ctx, w, good.template)
	if err != nil {
		return nil, err
	}

	s.Requested = good.template.digest()
	s.Deployer = templateDeployer(w)
	step := &remediationv1.Step{
		Kind:     remediationv1.ActionKind_ACTION_KIND_ROLLBACK,
		DryRun:   fmt.Sprintf("Roll back %s to revision %d", w.ref(), good.number),
		Undo:     "The rollback cannot be undone, because the revision history does not retain the current template.",
		Warnings: warnings,
	}
	if current, ok := findRevision(history, s.Before); ok && w.Spec.RevisionHistoryLimit > 0 {
		step.Undoable = true
		step.Undo = fmt.Sprintf("Restore the pod template of revision %d.", current.number)
	}
	if addsFields(w.Spec.Template, good.template) && !usesServerSideApply(w) {
		step.Warnings = append(step.Warnings, "The rollback restores fields that the current manifest lacks. The next deploy may not remove them.")
	}
	return step, r.planEvictions(ctx, w, step, s)
}

func (r rollback) check(ctx context.Context, w *workload, value string) (*remediationv1.BlastRadius, error) {
	template, err := r.template(ctx, w, value)
	if err != nil {
		return nil, err
	}
	if _, err := r.checkReferences(ctx, w, template); err != nil {
		return nil, err
	}
	return r.rollout.check(ctx, w, value)
}

// addsFields reports whether after has a field that before lacks.
func addsFields(before, after podTemplate) bool {
	for _, c := range stepdiff.Fields("", before, after) {
		if c.GetBefore() == "" {
			return true
		}
	}
	return false
}

// checkAtFault refuses to roll back a template other than the one at fault.
func (r rollback) checkAtFault(ctx context.Context, t timeline) error {
	w := t.workload
	version := t.Cause.GetVersion()
	if version == "" {
		return checkRecent(t)
	}

	current := t.equivalents(w.Spec.Template)
	pods, err := r.existingPods(ctx, filter(t.reports, func(r report) bool { return r.namespace == w.Namespace }))
	if err != nil {
		return err
	}

	// The versions that the pods report take precedence, because a label can be out of date.
	reported := sets.New[string]()
	for _, p := range pods {
		isCurrent := slices.ContainsFunc(current, func(rev revision) bool { return rev.owns(p.pod) })
		if isCurrent && len(p.versions) == 1 {
			reported.Insert(p.versions[0])
		}
	}
	if reported.Has(version) {
		return nil
	}
	if len(reported) == 0 && t.declares(w.Spec.Template, version) {
		return nil
	}
	return refused("the current revision of %s does not run version %q", w.ref(), version)
}

// checkRecent checks that the current template is the newest, and that it or an earlier one dates from the start
// of the incident. checkEvidence has shown that a later template is no fix.
func checkRecent(t timeline) error {
	w := t.workload
	start := t.Incident.GetStartTime().AsTime()
	created := t.created(w.Spec.Template)
	newer := filter(t.history, func(r revision) bool { return r.created.After(created) })
	_, followsTrigger := t.trigger()

	switch {
	case created.Before(start.Add(-recentRollout)):
		return refused("the cause has no version, and the pod template of %s is not from the hour before the incident", w.ref())
	case created.After(start.Add(action.StartTolerance)) && !followsTrigger:
		return refused("the cause has no version, and the pod template of %s is newer than the incident", w.ref())
	case !allEquivalent(newer, w.Spec.Template):
		return refused("%s has already been rolled back", w.ref())
	}
	return nil
}

func (rollback) value(w *workload) string { return w.Spec.Template.digest() }

func (r rollback) fields(ctx context.Context, w *workload, value string) (map[string]any, error) {
	template, err := r.template(ctx, w, value)
	return map[string]any{"/spec/template": template}, err
}

// template returns the template with the given digest from the history of w.
func (r rollback) template(ctx context.Context, w *workload, value string) (podTemplate, error) {
	history, err := r.revisions(ctx, w)
	if err != nil {
		return nil, err
	}

	rev, ok := findRevision(history, value)
	if !ok {
		return nil, changed("the revision to restore is no longer in the history of %s", w.ref())
	}
	return rev.template, nil
}
