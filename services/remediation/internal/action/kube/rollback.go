package kube

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// If the cause has no version, the current template must have been created in this period around the
// start of the incident, which is an estimate.
const rolloutBeforeStart, rolloutAfterStart = time.Hour, time.Minute

// rollback replaces the pod template with that of an earlier revision. Its values are template
// digests, because revision numbers change and templates may contain secrets.
type rollback struct{ rollout }

func (r rollback) plan(ctx context.Context, in planInput, s *workloadSnapshot) (*remediationv1.Step, error) {
	w := in.workload
	history, err := r.revisions(ctx, w)
	if err != nil {
		return nil, err
	}
	if err := r.checkAtFault(ctx, in, history); err != nil {
		return nil, err
	}
	good, err := lastGoodRevision(in, history)
	if err != nil {
		return nil, err
	}
	s.Requested, s.Deployer = good.template.digest(), soleApplier(w)
	step := &remediationv1.Step{
		Kind:   remediationv1.ActionKind_ACTION_KIND_ROLLBACK,
		DryRun: fmt.Sprintf("Roll back %s to revision %d", w.ref(), good.number),
		Undo:   "The rollback cannot be undone, because the revision history does not retain the current template.",
	}
	if current, ok := findRevision(history, s.Before); ok && w.Spec.RevisionHistoryLimit > 0 {
		step.Undoable, step.Undo = true, fmt.Sprintf("Restore the pod template of revision %d.", current.number)
	}
	restoresFields := slices.ContainsFunc(diff("", w.Spec.Template, good.template), func(c *remediationv1.FieldChange) bool { return c.GetBefore() == "" })
	if restoresFields && s.Deployer == "" {
		step.Warnings = append(step.Warnings, "The rollback restores fields that the current manifest lacks. The next deploy may not remove them.")
	}
	return step, r.planEvictions(ctx, w, step, s)
}

// checkAtFault refuses to roll back a template other than the one at fault, such as a fix.
func (r rollback) checkAtFault(ctx context.Context, in planInput, history []revision) error {
	w, version := in.workload, in.Cause.GetVersion()
	current := filter(history, func(rev revision) bool { return rev.template.equivalent(w.Spec.Template) })
	if version == "" {
		return checkRecent(in, current, history)
	}
	pods, err := r.existingPods(ctx, filter(in.reports, func(r report) bool { return r.namespace == w.Namespace }))
	if err != nil {
		return err
	}
	// The versions that the pods report take precedence, because a label can be out of date.
	reported := sets.New[string]()
	for _, p := range pods {
		if len(p.versions) == 1 && slices.ContainsFunc(current, func(rev revision) bool { return rev.owns(p.pod) }) {
			reported.Insert(p.versions[0])
		}
	}
	if reported.Has(version) || len(reported) == 0 && w.Spec.Template.declares(version) {
		return nil
	}
	return refused("the current revision of %s does not run version %q", w.ref(), version)
}

// checkRecent checks that the current template is the newest and dates from the start of the incident.
func checkRecent(in planInput, current, history []revision) error {
	w, start := in.workload, in.Incident.GetStartTime().AsTime()
	var created time.Time
	if len(current) > 0 {
		created = slices.MinFunc(current, func(a, b revision) int { return a.created.Compare(b.created) }).created
	}
	if created.Before(start.Add(-rolloutBeforeStart)) || created.After(start.Add(rolloutAfterStart)) {
		return refused("the cause has no version, and the pod template of %s is not from the hour before the incident", w.ref())
	}
	if slices.ContainsFunc(history, func(r revision) bool { return r.created.After(created) && !r.template.equivalent(w.Spec.Template) }) {
		return refused("%s has already been rolled back", w.ref())
	}
	return nil
}

// lastGoodRevision returns the latest revision of the version that ran before the one at fault, or
// else the latest of any other version.
func lastGoodRevision(in planInput, history []revision) (revision, error) {
	current, version := in.workload.Spec.Template, in.Cause.GetVersion()
	versionInImage := version != "" && !current.declares(version)
	candidates := filter(history, func(r revision) bool {
		sameVersion := r.template.declares(version) || versionInImage && slices.Equal(r.template.images(), current.images())
		return !sameVersion && !r.template.equivalent(current)
	})
	if len(candidates) == 0 {
		return revision{}, refused("%s has no revision of an earlier version", in.workload.ref())
	}
	var previous string
	for _, change := range in.Incident.GetChanges() {
		if change.GetServiceId() == in.Cause.GetServiceId() && change.GetVersion() == version {
			previous = cmp.Or(change.GetPreviousVersion(), previous)
		}
	}
	return candidates[max(0, slices.IndexFunc(candidates, func(r revision) bool { return r.template.declares(previous) }))], nil
}

func (rollback) value(w *workload) string { return w.Spec.Template.digest() }

func (r rollback) fields(ctx context.Context, w *workload, value string) (map[string]any, error) {
	history, err := r.revisions(ctx, w)
	if err != nil {
		return nil, err
	}
	rev, ok := findRevision(history, value)
	if !ok {
		return nil, changed("the revision to restore is no longer in the history of %s", w.ref())
	}
	return map[string]any{"/spec/template": rev.template}, nil
}
