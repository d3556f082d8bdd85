package incident

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// maxRelapse is the longest pause between the symptoms of one fault.
	maxRelapse = 5 * episode.Resolution
	// maxSpread is the time in which a fault fills the queues and pools of its callers.
	maxSpread = 3 * time.Minute
)

// reach returns the time in which new symptoms may belong to g.
func (g *group) reach() evidence.Range {
	return evidence.Range{Start: g.fault.Start, End: g.fault.End.Add(max(maxRelapse, g.step))}
}

// separate turns groups, which are sorted by start, into one group per fault.
func (f *finder) separate(groups []*group) []*group {
	var faults []*group
	for i, g := range groups {
		active := slices.DeleteFunc(slices.Clone(faults), func(a *group) bool { return a.reach().End < g.fault.Start || f.followsDeploy(a, g) })
		g.opening = g.until(groups[i+1:])
		if i := slices.IndexFunc(active, func(a *group) bool { return f.drains(g, a) }); i >= 0 {
			active[i].cause = f.initialCause(active[i])
			g.episodes = g.episodes.filter(f.isBacklog)
			f.merge(active[i], g)
			continue
		}
		if owner := f.ownerOf(g, active); owner != nil {
			f.merge(owner, g)
			continue
		}

		for _, a := range active {
			f.handOver(a, g)
		}

		faults = append(faults, g)
	}

	for _, g := range faults {
		faults = append(faults, f.splitSimultaneous(g, faults)...)
	}
	slices.SortStableFunc(faults, byStart)
	return f.mergeDuplicates(faults)
}

// mergeDuplicates merges groups that overlap and have the same cause in their final diagnoses.
func (f *finder) mergeDuplicates(groups []*group) []*group {
	var distinct []*group
	for _, g := range groups {
		same := func(a *group) bool {
			return a.fault.Overlaps(g.fault) && !f.followsDismissal(a, g) && causeOf(f.diagnosisOf(a)) == causeOf(f.diagnosisOf(g))
		}
		if i := slices.IndexFunc(distinct, same); i >= 0 {
			f.merge(distinct[i], g)
		} else {
			distinct = append(distinct, g)
		}
	}
	return distinct
}

// until returns the time of g before the first of the later groups that began clearly after it.
func (g *group) until(later []*group) evidence.Range {
	for _, next := range later {
		if next.fault.Start.Sub(g.fault.Start) > g.tolerance() {
			return evidence.Range{Start: g.fault.Start, End: min(g.fault.End, next.fault.Start)}
		}
	}
	return g.fault
}

// ownerOf returns the active group whose fault also explains g, or nil if g is a new fault. It sets
// the causes of the groups that it distinguishes.
func (f *finder) ownerOf(g *group, active []*group) *group {
	if len(active) == 0 {
		return nil
	}

	latest := active[len(active)-1]
	if g.trails(latest) {
		return latest
	}
	if f.followsDismissal(latest, g) {
		if f.lastsInto(latest, g) {
			g.background = evidence.Range{Start: latest.fault.Start, End: g.fault.Start}
		}

		g.cause = causeOf(f.diagnosisOf(g))
		return nil
	}
	var owner *group
	for _, d := range f.faultsIn(g.opening) {
		cause := causeOf(d)
		i := slices.IndexFunc(active, func(a *group) bool { return f.initialCause(a) == cause })
		switch {
		case i >= 0 && !f.isReplaced(active[i], g):
			if owner == nil || len(g.episodes.at(cause)) > 0 {
				owner = active[i]
			}
		case i >= 0 || f.isNew(cause, g, active):
			g.cause = cause
			return nil
		}
	}
	if f.isHidden(g, active) {
		return nil
	}
	if owner == nil && g.fault.Start.Sub(latest.fault.End) <= g.step {
		return latest
	}
	return owner
}

// drains reports whether g shows a consumer that processes its backlog after the earlier fault a.
// During that time, the consumer and its dependencies are slower than usual.
func (f *finder) drains(g, a *group) bool {
	waited := func(e episode.Episode) bool { return f.isBacklog(e) && len(a.episodes.at(location(e))) > 0 }
	return slices.ContainsFunc(g.episodes, waited) && !slices.ContainsFunc(g.episodes.filter(f.isSignificant), isFailure) && !f.lastsInto(a, g)
}

// isBacklog reports whether e shows that messages wait longer than usual.
func (f *finder) isBacklog(e episode.Episode) bool {
	return e.Kind == symptom.Lag ||
		e.Kind == symptom.Transit && slices.Contains(f.Snapshot.Edges, evidence.Edge{Caller: e.Entity, Callee: e.Peer, Async: true})
}

// followsDeploy reports whether a had ended and g began with a later deploy of the entity that caused
// a. This is not a relapse, however short the pause. A deploy closer to the end of a is its fix.
func (f *finder) followsDeploy(a, g *group) bool {
	return a.fault.End < g.fault.Start && slices.ContainsFunc(f.Snapshot.Changes, func(c evidence.Change) bool {
		return c.Kind == evidence.Deploy && g.fault.Start.Sub(c.Time).Abs() < min(g.tolerance(), c.Time.Sub(a.fault.End)) &&
			c.Entity == f.initialCause(a)
	})
}

// followsDismissal reports whether g has a new symptom that began after a user resolved a.
func (f *finder) followsDismissal(a, g *group) bool {
	dismissed := slices.ContainsFunc(f.Known, func(k Known) bool {
		return k.Dismissed > a.fault.Start && k.Dismissed <= g.fault.Start && k.Window.Fault.Start.Sub(a.fault.Start).Abs() <= a.tolerance()
	})
	return dismissed && slices.ContainsFunc(g.episodes, func(e episode.Episode) bool {
		return f.isDecisive(e) && !slices.ContainsFunc(a.episodes, func(o episode.Episode) bool { return o.Kind == e.Kind && o.Entity == e.Entity })
	})
}

// trails reports whether g has late symptoms of a, whatever their diagnosis.
func (g *group) trails(a *group) bool {
	delay := g.fault.Start.Sub(a.fault.Start)
	// Gauges are averaged over different periods, so the symptoms of one fault begin far apart.
	smoothed := delay <= baseline.Smoothing && a.fault.End > g.fault.Start &&
		(a.episodes.all(isGauge) || g.episodes.all(isGauge))
	backlog := g.episodes.all(func(e episode.Episode) bool { return e.Kind == symptom.Memory && len(a.episodes.at(e.Entity)) > 0 })
	return delay <= max(a.tolerance(), g.tolerance()) || smoothed || backlog
}

// isHidden reports whether g has a new cause when it is compared with the time of the latest active
// group instead of normal operation. If so, it sets the cause and background of g. While the active
// fault may still spread, only symptoms that do not propagate count.
func (f *finder) isHidden(g *group, active []*group) bool {
	latest := active[len(active)-1]
	background := evidence.Range{Start: latest.fault.Start, End: g.fault.Start}
	settled := background.Duration() > max(maxSpread, 4*g.step)
	distinct := g.episodes.filter(func(e episode.Episode) bool {
		return f.isDecisive(e) && (settled || e.Kind == symptom.OwnErrors)
	})
	if len(distinct) == 0 {
		return false
	}

	cause := causeOf(f.diagnoseAgainst(g.opening, background))
	known := slices.ContainsFunc(active, func(a *group) bool { return f.initialCause(a) == cause })
	if known || len(distinct.at(cause)) == 0 || !f.isNew(cause, g, active) {
		return false
	}

	g.cause, g.background = cause, background
	return true
}

func (f *finder) diagnoseAgainst(fault, background evidence.Range) rank.Diagnosis {
	d := f.Diagnose(symptom.Window{Fault: fault, Baseline: []evidence.Range{background}}, nil, f.usualEntities(fault))
	d.Concurrent = nil
	return d
}

// isNew reports whether the symptoms of an entity began with g, and not with an active group whose
// diagnosis has only changed.
func (f *finder) isNew(entity string, g *group, active []*group) bool {
	own := g.episodes.at(entity)
	if len(own) == 0 || f.significance(own) < f.threshold {
		return false
	}
	return !slices.ContainsFunc(active, func(a *group) bool {
		earlier := a.episodes.filter(func(e episode.Episode) bool {
			return (e.Entity == entity || e.Peer == entity) && f.isSignificant(e) && isFailure(e) == slices.ContainsFunc(own, isFailure)
		})
		concurrent := slices.ContainsFunc(f.faultsIn(g.opening), func(d rank.Diagnosis) bool { return causeOf(d) == f.initialCause(a) })
		if concurrent && slices.ContainsFunc(own, isLocal) {
			earlier = earlier.at(entity).filter(isLocal)
		}
		return len(earlier) > 0 && f.lastsInto(a, g)
	})
}

// isReplaced reports whether g is another fault of the entity that caused a: the symptoms of a ended
// and different ones began.
func (f *finder) isReplaced(a, g *group) bool {
	kinds := map[symptom.Kind]bool{}
	for _, e := range f.core(a) {
		kinds[e.Kind] = true
	}

	own := g.episodes.at(f.initialCause(a)).filter(f.isSignificant)
	return !f.lastsInto(a, g) && slices.ContainsFunc(own, isLocal) &&
		!slices.ContainsFunc(own, func(e episode.Episode) bool { return kinds[e.Kind] })
}

// core returns the episodes of g that are closest to its cause.
func (f *finder) core(g *group) episodes {
	core := g.episodes.at(f.initialCause(g))
	if len(core) == 0 {
		core = g.episodes
	}
	return core.prefer(f.isSignificant).finest().prefer(isLocal)
}

// lastsInto reports whether the fault of a continued after g began.
func (f *finder) lastsInto(a, g *group) bool {
	return f.core(a).quantile(0.75, endOf).Sub(g.fault.Start) >= a.tolerance()
}

func (f *finder) merge(owner, g *group) {
	merged := f.newGroup(slices.Concat(owner.episodes, g.episodes))
	owner.episodes, owner.ongoing = merged.episodes, merged.ongoing
	owner.fault.End = max(owner.fault.End, merged.fault.End)
}

// handOver ends a when the symptoms of its cause end. Symptoms that last longer, such as the latency
// of a common caller, pass to the later fault g.
func (f *finder) handOver(a, g *group) {
	a.cause = f.initialCause(a)
	core, end := f.core(a), min(a.fault.End, g.fault.Start)
	if f.lastsInto(a, g) {
		if core.ongoing() {
			return
		}

		end = min(a.fault.End, core.quantile(1, endOf))
	}

	a.fault.End, a.ongoing = end, false
	for i := range a.episodes {
		e := &a.episodes[i]
		if e.Range.End.Sub(end) > max(propagation, e.Step) {
			g.episodes = append(g.episodes, *e)
		}

		e.Range.End, e.Ongoing = min(e.Range.End, end), false
	}
}

// splitSimultaneous moves each further fault in the diagnosis of g to a new group, if it has
// significant symptoms of its own and no group yet.
func (f *finder) splitSimultaneous(g *group, others []*group) []*group {
	var split []*group
	primary := causeOf(f.diagnosisOf(g))
	for _, d := range f.faultsIn(g.fault) {
		cause := causeOf(d)
		covered := slices.ContainsFunc(others, func(o *group) bool { return o.cause == cause && o.reach().Overlaps(g.fault) })
		own := g.episodes.at(cause)
		rest := g.episodes.filter(func(e episode.Episode) bool { return !slices.Contains(own, e) })
		if cause == primary || covered || !slices.ContainsFunc(own, f.isDecisive) || len(rest.at(primary)) == 0 {
			continue
		}

		part := f.newGroup(own)
		part.episodes = append(part.episodes, rest.filter(func(e episode.Episode) bool {
			return location(e) != primary && slices.Contains(d.Causes[0].Affected, location(e))
		})...)
		part.cause, part.opening = cause, g.fault
		g.episodes = rest
		g.cause = primary
		split = append(split, part)
	}
	// If another fault accounts for the last symptoms, g ends with those of its own cause.
	if slices.ContainsFunc(split, func(part *group) bool { return g.fault.End.Sub(part.fault.End) <= g.tolerance() }) {
		remaining := f.newGroup(f.core(g))
		g.opening, g.ongoing = g.fault, remaining.ongoing
		g.fault.End = max(remaining.fault.End, g.fault.Start.Add(g.step))
	}
	return split
}

// faultsIn returns a diagnosis of each independent fault in r, the most prominent first. The result
// is not empty.
func (f *finder) faultsIn(r evidence.Range) []rank.Diagnosis {
	d, ok := f.diagnoses[r]
	if !ok {
		d = f.Diagnose(f.window(r), f.focus(r), f.usualEntities(r))
		f.diagnoses[r] = d
	}

	faults := append([]rank.Diagnosis{d}, d.Concurrent...)
	faults[0].Concurrent = nil
	return faults
}

// diagnosisOf returns the diagnosis of the fault of g. If a simultaneous fault hides it, the result
// is the diagnosis of the time in which the two were distinguished.
func (f *finder) diagnosisOf(g *group) rank.Diagnosis {
	if g.background.Duration() > 0 {
		return f.diagnoseAgainst(g.fault, g.background)
	}
	if g.cause == "" {
		return f.closestFault(g, g.fault)
	}

	for _, r := range []evidence.Range{g.fault, g.opening} {
		for _, d := range f.faultsIn(r) {
			if causeOf(d) == g.cause {
				return d
			}
		}
	}
	return f.faultsIn(g.fault)[0]
}

// closestFault returns the first fault in r that explains an episode of g, or else the first.
func (f *finder) closestFault(g *group, r evidence.Range) rank.Diagnosis {
	faults := f.faultsIn(r)
	return faults[max(0, slices.IndexFunc(faults, func(d rank.Diagnosis) bool {
		return len(d.Causes) > 0 && slices.ContainsFunc(g.episodes, func(e episode.Episode) bool {
			return slices.Contains(d.Causes[0].Affected, location(e))
		})
	}))]
}

// initialCause returns the entity that caused g, judged before later symptoms began.
func (f *finder) initialCause(g *group) string {
	if g.cause != "" {
		return g.cause
	}
	return causeOf(f.closestFault(g, g.opening))
}

// causeOf returns the entity or the node that caused d, or "".
func causeOf(d rank.Diagnosis) string {
	if len(d.Causes) == 0 {
		return ""
	}
	return cmp.Or(d.Causes[0].Node, d.Causes[0].Entity)
}
