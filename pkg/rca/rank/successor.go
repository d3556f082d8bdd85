package rank

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// minRemainingShare is the part of a deviation that must remain for a symptom to continue.
const minRemainingShare = 0.2

// supersededDeploy returns the deploy with which the fault of n began, if c is the deploy of another
// version during that fault. n may be nil.
func (a *analysis) supersededDeploy(n *node, c evidence.Change) (evidence.Change, bool) {
	if c.Kind != evidence.Deploy || c.Version == "" || c.Time <= a.window.Fault.Start {
		return evidence.Change{}, false
	}
	i := slices.IndexFunc(a.changes, func(o Change) bool { return o.Implicated && o.Entity == c.Entity && n.shows(o.Change) })
	if i < 0 {
		return evidence.Change{}, false
	}
	first := a.changes[i].Change
	return first, c.Version != first.Previous && (c.Version != first.Version || c.Version != n.version)
}

// shows reports whether c is a deploy whose instances appear in the telemetry of n.
func (n *node) shows(c evidence.Change) bool {
	return c.Kind == evidence.Deploy && (c.Instance != "" || len(n.instancesOf(c.Version)) > 0)
}

// addSuccessor assesses a deploy that supersedes the deploy first. If its version has the same fault,
// it becomes the version of the cause.
func (a *analysis) addSuccessor(n *node, first, c evidence.Change) {
	// A rollout has one change per instance. They share an assessment.
	for _, last := range slices.Backward(a.changes) {
		if last.Entity != c.Entity || !n.shows(last.Change) {
			continue
		}
		if last.Version == c.Version {
			a.changes = append(a.changes, Change{c, last.Implicated, last.Assessment})
			return
		}
		break
	}
	assessment, implicated := a.assessSuccessor(n, first, c)
	a.changes = append(a.changes, Change{c, implicated, assessment})
	if f := n.find(newVersion); implicated && f != nil {
		n.version, f.Statement = c.Version, assessment
		if len(n.instancesOf(c.Version)) > 0 {
			f.Strength = 1
		}
	}
}

// assessSuccessor reports whether the version of c has the fault that began with the deploy first.
// Timing does not show that, because an attempted fix also coincides with the symptoms.
func (a *analysis) assessSuccessor(n *node, first, c evidence.Change) (assessment string, implicated bool) {
	if !n.shows(c) || !a.continuesIn(n, a.afterRollout(n, c, first.Previous)) {
		return fmt.Sprintf("The symptoms of %s began with version %s, and no data shows them on version %s.", n.name(), first.Version, c.Version), false
	}
	assessment = fmt.Sprintf("The symptoms of %s began with version %s and continued on version %s.", n.name(), first.Version, c.Version)
	if first.Previous != "" {
		assessment += fmt.Sprintf(" The last version before the fault was %s.", first.Previous)
	}
	return assessment, true
}

// afterRollout returns the part of the fault from the end of the rollout of c to the next deploy.
// Instances of the healthy version may still run, as they do beside a canary. The end of the result
// precedes its start if the rollout did not end.
func (a *analysis) afterRollout(n *node, c evidence.Change, healthy string) evidence.Range {
	r := evidence.Range{Start: c.Time, End: a.window.Fault.End}
	upgraded := map[string]bool{}
	for _, o := range a.snapshot.Changes {
		if o.Entity != c.Entity || !n.shows(o) {
			continue
		}
		if o.Version == c.Version {
			r.Start, upgraded[o.Instance] = max(r.Start, o.Time), true
		} else if o.Time > c.Time {
			r.End = min(r.End, o.Time)
			break
		}
	}
	for _, i := range n.Instances {
		if i.Version != c.Version && i.Version != healthy && !upgraded[i.ID] && i.Seen.Start < r.End {
			r.Start = max(r.Start, i.Seen.End)
		}
	}
	return r
}

// continuesIn reports whether the series of n show its main symptom in r. It prefers a local symptom,
// which a dependency cannot cause.
func (a *analysis) continuesIn(n *node, r evidence.Range) bool {
	measured := slices.DeleteFunc(n.present(), func(f *finding) bool { return f.Series == nil || f.Entity != n.ID })
	if len(measured) == 0 {
		return false
	}
	main := measured[max(0, slices.IndexFunc(measured, (*finding).local))]
	// The first point may include requests to the previous version.
	if r.Start = r.Start.Add(interval(main.Series)); r.Duration() < 2*interval(main.Series) || r.Duration() <= 0 {
		return false
	}
	own := *a.snapshot
	own.Series = slices.DeleteFunc(slices.Clone(own.Series), func(s evidence.Series) bool { return s.Entity != n.ID })
	return slices.ContainsFunc(series.Observe(&own, symptom.Window{Fault: r, Baseline: a.window.Baseline}), func(o symptom.Observation) bool {
		return o.Kind == main.Kind && o.Peer == main.Peer && o.Strength >= presentStrength &&
			(o.During-o.Before)/(main.During-main.Before) >= minRemainingShare
	})
}
