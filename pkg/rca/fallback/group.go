package fallback

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// propagation is the time within which the symptoms of a fault usually begin.
	propagation = 3 * baseline.Resolution
	// coarseFactor is the ratio of sampling intervals from which the finer episodes set the times.
	coarseFactor = 2
	// corroboration is the weight of a second symptom, which is not independent of the first.
	corroboration = 0.5
)

// episodes is a set of episodes.
type episodes []episode.Episode

func (es episodes) filter(keep func(episode.Episode) bool) episodes {
	return slices.DeleteFunc(slices.Clone(es), func(e episode.Episode) bool { return !keep(e) })
}

func (es episodes) all(test func(episode.Episode) bool) bool { return len(es.filter(test)) == len(es) }

// prefer is like filter, but returns es instead of an empty set.
func (es episodes) prefer(keep func(episode.Episode) bool) episodes {
	if kept := es.filter(keep); len(kept) > 0 {
		return kept
	}
	return es
}

// at returns the episodes of an entity and of the calls to it.
func (es episodes) at(entity string) episodes {
	return es.filter(func(e episode.Episode) bool { return isAt(e, entity) })
}

// entities returns the sorted entities of the episodes.
func (es episodes) entities() (ids []string) {
	for _, e := range es {
		ids = append(ids, e.Entity)
	}

	slices.Sort(ids)
	return slices.Compact(ids)
}

func isAt(e episode.Episode, entity string) bool {
	return location(e) == entity || e.Entity == entity && e.Kind == symptom.PoolWait
}

func location(e episode.Episode) string { return cmp.Or(e.Peer, e.Entity) }

func isHarm(e episode.Episode) bool { return !e.Evidence }

func isAlert(e episode.Episode) bool { return e.Alert != nil && isHarm(e) }

func pages(e episode.Episode) bool { return e.Severity > harm.Info }

func isStoppedWork(e episode.Episode) bool {
	return isHarm(e) && (e.Kind == symptom.Silence || e.Kind == symptom.Lag)
}

func isChronic(e episode.Episode) bool { return e.Alert != nil && e.Alert.Chronic }

// isFailure reports whether a symptom shows failed, as opposed to slow, requests.
func isFailure(e episode.Episode) bool {
	return slices.Contains([]symptom.Kind{symptom.Errors, symptom.CallErrors, symptom.ErrorLogs, symptom.Silence}, e.Kind)
}

// step returns the shortest sampling interval of a set that is not empty.
func (es episodes) step() time.Duration {
	return slices.MinFunc(es, func(a, b episode.Episode) int { return cmp.Compare(a.Step, b.Step) }).Step
}

func (es episodes) finest() episodes {
	limit := coarseFactor * es.step()
	return es.filter(func(e episode.Episode) bool { return e.Step < limit })
}

// quantile returns the q-quantile of a time of the episodes of a set that is not empty.
func (es episodes) quantile(q float64, timeOf func(episode.Episode) evidence.Time) evidence.Time {
	times := make([]evidence.Time, len(es))
	for i, e := range es {
		times[i] = timeOf(e)
	}
	slices.Sort(times)
	return times[int(q*float64(len(times)-1))]
}

// ongoing reports whether the last symptoms of a set that is not empty may continue. A series with
// few requests takes long to show a recovery, so it is enough if most of those that ended last do.
func (es episodes) ongoing() bool {
	end := es.quantile(1, endOf)
	last := es.filter(func(e episode.Episode) bool { return end.Sub(e.Range.End) < 2*baseline.Resolution })
	return 3*len(last.filter(isOngoing)) >= len(last)
}

func startOf(e episode.Episode) evidence.Time { return e.Range.Start }
func endOf(e episode.Episode) evidence.Time   { return e.Range.End }
func isOngoing(e episode.Episode) bool        { return e.Ongoing }

// group is a candidate run.
type group struct {
	episodes episodes
	fault    evidence.Range
	ongoing  bool
	// step is the uncertainty of the ends of fault.
	step time.Duration
	// longestPause is the longest time after which the harm has returned, or 0.
	longestPause time.Duration
}

// hasAlert reports whether alerts decide when g pages and ends.
func (g *group) hasAlert() bool { return slices.ContainsFunc(g.episodes, isAlert) }

func (g *group) isChronic() bool { return isChronic(g.episodes[0]) }

// tolerance returns the difference below which two times of the group are considered the same.
func (g *group) tolerance() time.Duration { return max(propagation, g.step) }

// newGroup returns the group of a set that is not empty. Its times are those of the most precise
// significant episodes.
func (f *Finder) newGroup(es episodes) *group {
	significant := es.prefer(f.isSignificant)
	fine := significant.finest()
	// Noise just before a fault moves the start of a few episodes, so the earliest is too early.
	g := &group{episodes: es, step: fine.step(), fault: evidence.Range{Start: fine.quantile(0.25, startOf)}}

	if alerts := es.filter(isAlert); len(alerts) > 0 {
		// Minor harm does not prolong a page. Stopped work has no requests, so no alert shows its end.
		deciding := slices.Concat(alerts.prefer(pages), es.filter(isStoppedWork))

		g.fault.Start = min(g.fault.Start, alerts.finest().quantile(0.25, startOf))
		g.fault.End = deciding.quantile(1, endOf)
		g.ongoing = slices.ContainsFunc(deciding, isOngoing)
		return g
	}

	// An incident ends with its harm.
	significant = es.prefer(isHarm).prefer(f.isSignificant).prefer(func(e episode.Episode) bool { return !f.mayOutlastFault(e) })
	fine = significant.finest()
	g.fault.End, g.ongoing = fine.quantile(1, endOf), fine.ongoing()
	outlasts := func(e episode.Episode) bool {
		later := e.Range.End.Sub(g.fault.End)
		return later > time.Minute+e.Step || g.ongoing && later > time.Minute
	}
	if slices.ContainsFunc(significant, outlasts) {
		// The precise signal has ended, and another one shows the rest of the fault.
		g.fault.End, g.ongoing = significant.quantile(1, endOf), significant.ongoing()
	}

	g.fault.End = max(g.fault.End, g.fault.Start.Add(g.step))
	return g
}

// union returns a group with the episodes of some groups, which are sorted by start.
func (f *Finder) union(groups []*group) *group {
	all := *groups[0]

	for _, g := range groups[1:] {
		both := f.newGroup(slices.Concat(all.episodes, g.episodes))
		all.episodes = both.episodes
		all.ongoing = both.ongoing
		all.fault.End = max(all.fault.End, both.fault.End)
	}

	return &all
}

// mayOutlastFault reports whether e can continue after a recovery. A runtime may keep its memory, and
// scaling out gives CPU usage a new normal level.
func (f *Finder) mayOutlastFault(e episode.Episode) bool {
	return e.Kind == symptom.Memory || e.Kind == symptom.CPU && slices.ContainsFunc(f.Snapshot.Changes, func(c evidence.Change) bool {
		return c.Kind == evidence.Scale && c.Entity == e.Entity && e.Range.Contains(c.Time)
	})
}

func (f *Finder) isSignificant(e episode.Episode) bool { return e.Significance >= f.threshold }

// isDecisive reports whether e justifies a second incident while another is open. A fault disturbs
// its surroundings, so the usual threshold is too low.
func (f *Finder) isDecisive(e episode.Episode) bool { return e.Significance >= 2*f.threshold }

// groupByOnset returns the significant sets of episodes that belong together, sorted by start.
func (f *Finder) groupByOnset(all episodes, belongTogether func(a, b episode.Episode) bool) []*group {
	// Each set forms around its first element, so precise and significant episodes go first.
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b episode.Episode) int {
		if f.isSignificant(a) && f.isSignificant(b) && a.Step != b.Step {
			return cmp.Compare(a.Step, b.Step)
		}
		return episode.BySignificance(a, b)
	})

	sets := episode.Partition(all, func(set []episode.Episode, e episode.Episode) bool { return belongTogether(set[0], e) })

	var groups []*group
	for _, set := range sets {
		if f.significance(set) >= f.threshold {
			groups = append(groups, f.newGroup(set))
		}
	}
	slices.SortStableFunc(groups, byStart)
	return groups
}

func byStart(a, b *group) int { return cmp.Compare(a.fault.Start, b.fault.Start) }

func (f *Finder) mayBeOneFault(a, b episode.Episode) bool {
	return episode.BeganTogether(a, b) && !f.areApart(a, b)
}

// areApart reports whether two episodes cannot be one fault. Two alerts need a call or a host in common if their calls are
// known, or if they are in two namespaces. Either may page another team.
func (f *Finder) areApart(a, b episode.Episode) bool {
	if isAlert(a) && isAlert(b) {
		areUnrelated := f.graph.Has(a.Entity) && f.graph.Has(b.Entity) && f.graph.Relation(a.Entity, b.Entity) == ""

		return areUnrelated || f.graph.MaySeparate(a.Entity, b.Entity)
	}

	return f.graph.Separates(a.Entity, b.Entity)
}

// areConnected reports whether two episodes are in one entity, or in a caller and its callee.
func (f *Finder) areConnected(a, b episode.Episode) bool {
	return a.Entity == b.Entity || location(a) == location(b) || f.calls[call{a.Entity, b.Entity}] || f.calls[call{b.Entity, a.Entity}]
}

// significance combines the strongest episode with the strongest other symptom of the same or an
// adjacent entity. Unrelated entities do not count, because their coincidences grow with the size of
// the system. Without a call graph, any entity may be adjacent, so its gauges count after a correction
// for the number of entities.
func (f *Finder) significance(es episodes) float64 {
	return f.corroborated(slices.MinFunc(es, episode.BySignificance), es)
}

// corroborated is like significance, with a given first episode.
func (f *Finder) corroborated(first episode.Episode, es episodes) float64 {
	var second float64
	for _, e := range es {
		if e.Entity == first.Entity && e.Kind != first.Kind || f.calls[call{e.Entity, first.Entity}] || f.calls[call{first.Entity, e.Entity}] {
			second = max(second, e.Significance)
		} else if len(f.calls) == 0 && e.Entity != first.Entity && e.Gauge {
			second = max(second, e.Significance-math.Log10(float64(max(1, len(f.Snapshot.Entities)))))
		}
	}
	return first.Significance + corroboration*second
}

// symptoms returns one episode per symptom and entity, limited to the time of the group.
func (g *group) symptoms() []symptom.Episode {
	symptoms := episode.Symptoms(g.episodes)

	for i := range symptoms {
		s := &symptoms[i]
		s.Range.End = max(g.fault.Start, min(g.fault.End, s.Range.End))
		s.Range.Start = max(g.fault.Start, min(s.Range.Start, s.Range.End))
		s.Ongoing = g.ongoing && s.Ongoing
	}
	return symptoms
}
