package kube

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/triflow/triflow/services/remediation/internal/action"
)

// recentRollout is the period before an incident in which a rollout may have caused it.
const recentRollout = time.Hour

// activity is the period in which a pod of a revision sent telemetry with one version.
type activity struct {
	revision    revision
	version     string
	first, last time.Time
}

// timeline relates the revisions of a workload to its telemetry and to an incident.
type timeline struct {
	planInput
	history  []revision
	reports  []report
	activity []activity
}

// newTimeline attributes reports to revisions. pods are the existing pods of the workload.
func newTimeline(in planInput, history []revision, reports []report, pods []pod) timeline {
	t := timeline{planInput: in, history: history, reports: reports}
	existing := map[string]pod{}

	for _, p := range pods {
		existing[p.Metadata.Name], existing[string(p.Metadata.UID)] = p, p
	}

	for _, r := range reports {
		if rev, ok := t.revisionOf(r, existing); ok {
			t.activity = append(t.activity, activity{rev, r.version, r.firstSeen, r.lastSeen})
		}
	}
	return t
}

// revisionOf returns the revision from which a reported pod was created.
func (t timeline) revisionOf(r report, existing map[string]pod) (revision, bool) {
	w := t.workload
	if r.pod == "" || r.namespace != w.Namespace {
		return revision{}, false
	}

	possible := t.history
	p, exists := existing[r.pod]
	// A StatefulSet reuses names, so an earlier report is from a previous pod.
	isPreviousPod := exists && w.Kind == kindStatefulSet && r.firstSeen.Before(p.Metadata.CreationTimestamp)
	named := strings.HasPrefix(r.pod, w.Name+"-")
	matchesByName := named && r.workload == (ref{})
	switch {
	case exists && !isPreviousPod:
		return first(possible, func(rev revision) bool { return rev.owns(p) })
	case r.workload != w.ref() && !matchesByName:
		return revision{}, false
	case named && w.Kind == kindDeployment:
		possible = filter(possible, func(rev revision) bool { return isGeneratedName(r.pod, rev.name) })
		if len(possible) == 1 {
			return possible[0], true
		}
	}

	// The pod is presumably from the revision that was the latest when it started to report.
	if declaring := filter(possible, func(rev revision) bool { return t.declares(rev.template, r.version) }); len(declaring) > 0 {
		possible = declaring
	}

	possible = filter(possible, func(rev revision) bool { return !rev.created.After(r.firstSeen) })
	if len(possible) == 0 {
		return revision{}, false
	}

	// If an older revision has a higher number, it was restored at an unknown time.
	for _, rev := range possible {
		if rev.created.After(possible[0].created) {
			return revision{}, false
		}
	}
	return possible[0], true
}

// isGeneratedName reports whether the API server could have generated name for a pod of owner.
func isGeneratedName(name, owner string) bool {
	const maxPrefix, suffix = 58, 5
	prefix := (owner + "-")[:min(len(owner)+1, maxPrefix)]
	return len(name) == len(prefix)+suffix && strings.HasPrefix(name, prefix)
}

// declares reports whether a template has version in an image or a version marker. It ignores a "v"
// prefix, and markers that are equal in all revisions.
func (t timeline) declares(template podTemplate, version string) bool {
	version = strings.TrimPrefix(version, "v")
	matches := func(v string) bool { return version != "" && strings.TrimPrefix(v, "v") == version }

	for marker, value := range template.versionMarkers() {
		if matches(value) && t.markerVaries(marker, value) {
			return true
		}
	}
	return slices.ContainsFunc(template.imageVersions(), matches)
}

// markerVaries reports whether any revision has a different value for a version marker.
func (t timeline) markerVaries(marker, value string) bool {
	for _, r := range t.history {
		if r.template.versionMarkers()[marker] != value {
			return true
		}
	}
	return false
}

// activityOf returns the activity of a template, including its restarts.
func (t timeline) activityOf(template podTemplate) []activity {
	names := sets.New[string]()
	for _, r := range t.equivalents(template) {
		names.Insert(r.name)
	}
	return filter(t.activity, func(a activity) bool { return names.Has(a.revision.name) })
}

func (t timeline) equivalents(template podTemplate) []revision {
	return filter(t.history, func(r revision) bool { return r.template.equivalent(template) })
}

// created returns when a template first entered the history, or the zero time.
func (t timeline) created(template podTemplate) time.Time {
	revisions := t.equivalents(template)
	if len(revisions) == 0 {
		return time.Time{}
	}

	oldest := slices.MinFunc(revisions, func(a, b revision) int { return a.created.Compare(b.created) })
	return oldest.created
}

// firstRun returns when a template first sent telemetry, or else when it was created.
func (t timeline) firstRun(template podTemplate) time.Time {
	if all := t.activityOf(template); len(all) > 0 {
		earliest := slices.MinFunc(all, func(a, b activity) int { return a.first.Compare(b.first) })
		return earliest.first
	}
	return t.created(template)
}

// trigger returns the revision whose rollout preceded the incident, if the current template is a later
// attempt to fix it.
func (t timeline) trigger() (trigger revision, ok bool) {
	start := t.Incident.GetStartTime().AsTime()
	since, until := start.Add(-recentRollout), start.Add(action.StartTolerance)
	if !t.firstRun(t.workload.Spec.Template).After(until) {
		return revision{}, false
	}

	hasTelemetry := slices.ContainsFunc(t.activity, func(a activity) bool { return a.first.Before(until) })
	for _, r := range t.history {
		at := t.firstRun(r.template)
		if !at.After(since) || at.After(until) {
			continue
		}
		if !hasTelemetry || len(t.activityOf(r.template)) > 0 {
			trigger = r
			since = at
			ok = true
		}
	}
	return trigger, ok
}

// baseline returns the revision that was running before the incident and before the version at fault.
func (t timeline) baseline() (revision, error) {
	w, version := t.workload, t.Cause.GetVersion()
	current := w.Spec.Template
	cutoff := t.Incident.GetStartTime().AsTime().Add(-action.StartTolerance)

	badVersions := sets.New(version)
	excluded := sets.New[string]()
	if trigger, ok := t.trigger(); ok {
		for _, r := range t.equivalents(trigger.template) {
			excluded.Insert(r.name)
		}

		for _, a := range t.activityOf(trigger.template) {
			badVersions.Insert(a.version)
		}
	}

	versionInImage := version != "" && !t.declares(current, version)
	candidates := filter(t.history, func(r revision) bool {
		sameImages := versionInImage && slices.Equal(r.template.images(), current.images())
		sameVersion := sameImages || t.declares(r.template, version)
		return !sameVersion && !r.template.equivalent(current) && !excluded.Has(r.name)
	})
	candidateNames := sets.New[string]()

	for _, r := range candidates {
		candidateNames.Insert(r.name)
	}

	served := filter(t.activity, func(a activity) bool {
		if version != "" && a.version != "" { // telemetry takes precedence over the template
			return a.first.Before(cutoff) && !badVersions.Has(a.version) && !excluded.Has(a.revision.name)
		}
		return a.first.Before(cutoff) && candidateNames.Has(a.revision.name)
	})
	if len(served) == 0 {
		return t.baselineFromHistory(filter(candidates, func(r revision) bool {
			return len(t.activityOf(r.template)) == 0 && t.created(r.template).Before(cutoff)
		}))
	}

	good := slices.MaxFunc(served, compareLastActivity).revision
	if good.template.equivalent(current) {
		return revision{}, refused("%s had the same pod template before version %q, so a rollback would not restore the earlier version", w.ref(), version)
	}
	return good, nil
}

// compareLastActivity orders activities by their last report and then by descending revision number.
// A revision that never became available does not outlast its predecessor, so the older one wins a tie.
func compareLastActivity(a, b activity) int {
	if c := a.last.Compare(b.last); c != 0 {
		return c
	}
	return cmp.Compare(b.revision.number, a.revision.number)
}

// baselineFromHistory selects among revisions to which no telemetry can be attributed. It accepts the
// version that the incident names as the previous one, or the only earlier template that ever existed.
func (t timeline) baselineFromHistory(candidates []revision) (revision, error) {
	w := t.workload
	if len(candidates) == 0 {
		return revision{}, refused("%s has no revision of an earlier version that ran before the incident", w.ref())
	}

	var previous string
	for _, change := range t.Incident.GetChanges() {
		matchesCause := change.GetServiceId() == t.Cause.GetServiceId() && change.GetVersion() == t.Cause.GetVersion()
		if matchesCause && change.GetPreviousVersion() != "" {
			previous = change.GetPreviousVersion()
		}
	}
	if r, ok := first(candidates, func(r revision) bool { return t.declares(r.template, previous) }); ok {
		return r, nil
	}

	mayBePruned := len(t.history) > int(w.Spec.RevisionHistoryLimit)
	if mayBePruned || !allEquivalent(candidates, candidates[0].template) {
		return revision{}, refused("the telemetry does not show which revision of %s ran before the incident", w.ref())
	}
	return candidates[0], nil
}

// allEquivalent reports whether the template of every revision is equivalent to template.
func allEquivalent(revisions []revision, template podTemplate) bool {
	for _, r := range revisions {
		if !r.template.equivalent(template) {
			return false
		}
	}
	return true
}

func first[T any](items []T, match func(T) bool) (T, bool) {
	for _, item := range items {
		if match(item) {
			return item, true
		}
	}
	var zero T
	return zero, false
}
