package fallback

import (
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
)

// maxRelapse is the longest pause between the symptoms of one fault.
const maxRelapse = 5 * baseline.Resolution

// reach returns the time in which new symptoms may belong to g.
func (g *group) reach() evidence.Range {
	return evidence.Range{Start: g.fault.Start, End: g.fault.End.Add(max(maxRelapse, g.step))}
}

// overlaps reports whether g overlaps r or may still do so when its next point arrives.
func (g *group) overlaps(r evidence.Range) bool {
	return g.fault.Overlaps(r) || g.ongoing && (g.hasAlert() || g.reach().Overlaps(r))
}

// withRelapses makes one run of the groups that have the same harm with short pauses between them. groups is sorted
// by start.
func (f *Finder) withRelapses(groups []*group) (runs []*group) {
	for _, g := range groups {
		n := len(runs) - 1
		for n >= 0 && !f.recurs(g, runs[n]) {
			n--
		}

		if n < 0 {
			runs = append(runs, g)
			continue
		}

		if earlier := runs[n]; g.fault.Start > earlier.reach().End {
			earlier.longestPause = max(earlier.longestPause, g.fault.Start.Sub(earlier.fault.End))
		}

		runs[n] = f.union([]*group{runs[n], g})
	}

	for _, g := range runs {
		g.ongoing = g.ongoing || !g.hasAlert() && baseline.MayRecur(g.longestPause, f.Snapshot.Range.End.Sub(g.fault.End))
	}
	return runs
}

// Follows returns a clause that says why a run follows from another one, or "".
func (f *Finder) Follows(effect, cause int) string {
	g, earlier := f.groups[effect], f.groups[cause]
	if g.isChronic() || earlier.isChronic() {
		return ""
	}

	if latestReaching(f.related([]*group{earlier}, g), g.fault.Start) == nil || !f.continues(g, earlier) {
		return ""
	}

	return "the symptoms began during those of " + entity.ServiceName(location(earlier.episodes[0])) + ", and neither calls nor namespaces separate them"
}

// related returns the groups whose fault may have caused the symptoms of g.
func (f *Finder) related(groups []*group, g *group) (related []*group) {
	affected := g.episodes.entities()

	for _, other := range groups {
		isConcurrent := g.fault.Start <= other.reach().End
		if isConcurrent && f.isIndependent(g.episodes, other.episodes) {
			continue
		}

		if slices.ContainsFunc(other.episodes, func(e episode.Episode) bool { return !f.separates(affected, e.Entity) }) {
			related = append(related, other)
		}
	}
	return related
}

// recurs reports whether g is the harm of an earlier group, which has returned after a pause. Detection has
// decided that for an alert.
func (f *Finder) recurs(g, earlier *group) bool {
	isSoon := g.fault.Start.Sub(earlier.fault.End) <= baseline.Recurrence
	return isSoon && !g.hasAlert() && g.episodes.filter(isHarm).all(earlier.hasSymptom) && !f.followsDeploy(g, earlier) && !f.wasDismissed(earlier, g.fault.Start)
}

// latestReaching returns the last of the groups that new symptoms at t may belong to, or nil.
func latestReaching(groups []*group, t evidence.Time) *group {
	for _, g := range slices.Backward(groups) {
		if g.fault.Start <= t && t <= g.reach().End {
			return g
		}
	}
	return nil
}

// lastsInto reports whether the symptoms of g continued after a later group began, or have shown no recovery.
func (g *group) lastsInto(later *group) bool {
	isFiring := slices.ContainsFunc(g.episodes, func(e episode.Episode) bool { return isAlert(e) && e.Alert.Status == detect.Firing })
	return isFiring || g.fault.End.Sub(later.fault.Start) >= g.tolerance()
}

// continues reports whether the symptoms of g belong to the fault of an earlier group. A fault spreads for
// a few minutes. Afterward, decisive symptoms in a new place are another fault. So are new ones after its end.
func (f *Finder) continues(g, earlier *group) bool {
	if f.followsDeploy(g, earlier) || g.replaces(earlier) {
		return false
	}

	decisive := g.episodes.filter(f.isDecisive).filter(isHarm)
	if f.wasDismissed(earlier, g.fault.Start) {
		return decisive.all(earlier.hasSymptom)
	}

	if f.cannotSpread(earlier, g) {
		return false
	}

	age := g.fault.Start.Sub(earlier.fault.Start)
	if !earlier.lastsInto(g) {
		return age <= max(g.tolerance(), earlier.tolerance()) || decisive.all(earlier.hasSymptom)
	}

	return age <= max(baseline.MaxSpread, 4*g.step) || decisive.all(func(e episode.Episode) bool { return f.belongsTo(earlier, e) })
}

// replaces reports whether detection has replaced an alert of an earlier group with one of g.
func (g *group) replaces(earlier *group) bool {
	for _, old := range earlier.episodes.filter(isAlert) {
		for _, e := range g.episodes.filter(isAlert) {
			isLater := old.Alert.Replaced != 0 && old.Alert.Replaced <= e.Alert.Opened
			if isLater && old.Alert.Metric == e.Alert.Metric {
				return true
			}
		}
	}

	return false
}

// cannotSpread reports whether both groups have alerts, and none of the earlier ones can have caused a later one.
// Without a known call, failures do not explain the slowdown of another entity.
func (f *Finder) cannotSpread(earlier, later *group) bool {
	for _, cause := range earlier.episodes.filter(isAlert) {
		for _, effect := range later.episodes.filter(isAlert) {
			isPlausible := cause.Alert.Kind == harm.Slow || effect.Alert.Kind != harm.Slow
			if f.areConnected(cause, effect) || isPlausible && !f.areApart(cause, effect) {
				return false
			}
		}
	}

	return earlier.hasAlert() && later.hasAlert()
}

// belongsTo reports whether an episode that began long after g is a part of its fault.
func (f *Finder) belongsTo(g *group, e episode.Episode) bool {
	if !isAlert(e) || !g.hasAlert() {
		return g.affects(e)
	}

	var isSameHarm bool

	for _, own := range g.episodes.filter(isAlert) {
		if own.Alert.Kind != e.Alert.Kind {
			continue
		}

		if own.Alert.Metric == e.Alert.Metric {
			return false // detection has kept them apart
		}

		if f.areConnected(own, e) {
			isSameHarm = isSameHarm || hasUncertainOnset(own.Alert) || hasUncertainOnset(e.Alert)
		} else if len(f.calls) == 0 {
			isSameHarm = isSameHarm || haveSameCourse(own.Alert, e.Alert)
		}
	}

	// Minor harm does not explain a later fault.
	return isSameHarm || g.affects(e) && slices.ContainsFunc(g.episodes, pages)
}

// hasUncertainOnset reports whether the harm of an alert is gradual or comes in bursts. Each metric then begins to show
// it at another time.
func hasUncertainOnset(a *detect.Alert) bool {
	return isGradual(a) || a.Pause > 0
}

func isGradual(a *detect.Alert) bool { return a.Opened.Sub(a.Range.Start) > baseline.MaxSpread }

// haveSameCourse reports whether the harm of two alerts is gradual, or the later one has a burst of the earlier one.
func haveSameCourse(earlier, later *detect.Alert) bool {
	sharesBurst := earlier.Pause > 0 && later.Burst.Sub(earlier.Burst).Abs() <= max(propagation, earlier.Step, later.Step)

	return isGradual(earlier) && isGradual(later) || sharesBurst
}

// affects reports whether g has an episode in the same place as e.
func (g *group) affects(e episode.Episode) bool { return len(g.episodes.at(location(e))) > 0 }

// hasSymptom reports whether g has an episode of the same kind in the same entity as e.
func (g *group) hasSymptom(e episode.Episode) bool {
	return slices.ContainsFunc(g.episodes, func(own episode.Episode) bool { return own.Kind == e.Kind && own.Entity == e.Entity })
}

// followsDeploy reports whether g began with a deploy of an affected entity after an earlier group had
// ended. This is not a relapse, however short the pause. A deploy closer to that end is its fix.
func (f *Finder) followsDeploy(g, earlier *group) bool {
	for _, c := range f.Snapshot.Changes {
		isAtOnset := g.fault.Start.Sub(c.Time).Abs() < min(g.tolerance(), c.Time.Sub(earlier.fault.End))
		if c.Kind == evidence.Deploy && isAtOnset && len(g.episodes.at(c.Entity)) > 0 {
			return true
		}
	}
	return false
}

// wasDismissed reports whether a user resolved the incident of g before t.
func (f *Finder) wasDismissed(g *group, t evidence.Time) bool {
	return incident.WasDismissed(f.Known, evidence.Range{Start: g.fault.Start, End: t}, g.tolerance(), g.episodes.entities()...)
}
