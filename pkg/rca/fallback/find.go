// Package fallback finds the incidents of the entities without charges, such as those of systems without traces.
//
// It forms runs from the alerts of request metrics and the episodes of other series that begin together.
// All functions are deterministic and safe for concurrent use.
package fallback

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Input holds the arguments of Find.
type Input struct {
	Snapshot *evidence.Snapshot
	// Episodes is episode.Found.Uncharged.
	Episodes []episode.Episode
	Known    []incident.Known
	// Charged has the runs in the request ledger.
	Charged []Diagnosed
}

// Diagnosed is an incident with its diagnosis.
type Diagnosed struct {
	incident.Incident
	Diagnosis result.Diagnosis `json:"diagnosis"`
}

type call struct{ caller, callee string }

// Finder holds the runs of a snapshot. It is immutable.
type Finder struct {
	Input
	groups    []*group
	threshold float64
	calls     map[call]bool
	graph     incident.Graph
	// owners has the entities with charges at any time.
	owners map[string]evidence.Range
	// usual has the significant episodes that earlier days had too.
	usual episodes
	// first precedes all data of the snapshot.
	first evidence.Time
	// abnormal has the periods that are excluded from the baselines of the entities that they affect.
	abnormal []incident.Known
}

// Find returns the runs of the input.
func Find(in Input) *Finder {
	if len(in.Episodes) == 0 {
		return &Finder{}
	}

	f := newFinder(in)
	all := episodes(in.Episodes).filter(func(e episode.Episode) bool { return !e.Usual && !f.followsFromCharged(e) })

	// Chronic failures have no healthy time from which to rank causes. They neither explain another fault nor hide it.
	chronic := f.groupByOnset(all.filter(isChronic), f.areConnected)
	all = slices.DeleteFunc(all, isChronic)

	groups := f.splitIndependent(f.groupByOnset(f.withoutPauses(all), f.mayBeOneFault))
	for _, g := range groups {
		fault := evidence.Range{Start: g.fault.Start.Add(-(g.step - baseline.Resolution) / 2), End: g.fault.End}
		f.abnormal = append(f.abnormal, incident.Known{Window: symptom.Window{Fault: fault}, Entities: g.episodes.entities()})
	}

	f.groups = slices.Concat(f.withRelapses(slices.DeleteFunc(groups, f.isHarmless)), chronic)

	return f
}

// Runs yields the runs that overlap the range of the snapshot, with the indexes by which other methods take them.
func (f *Finder) Runs(yield func(int, incident.Incident) bool) {
	for n, g := range f.groups {
		if g.overlaps(f.Snapshot.Range) && !yield(n, f.assess(g, f.window(g))) {
			return
		}
	}
}

func newFinder(in Input) *Finder {
	s := in.Snapshot
	f := &Finder{Input: in, threshold: baseline.Threshold(len(s.Series)), first: s.Range.End, calls: map[call]bool{}}
	f.graph = incident.NewGraph(s)
	f.owners = s.Owners()
	f.usual = episodes(in.Episodes).filter(func(e episode.Episode) bool { return e.Usual && f.isSignificant(e) })

	for _, e := range s.Edges {
		f.calls[call{e.Caller, e.Callee}] = e.Caller != e.Callee
	}

	for i := range s.Series {
		if times := s.Series[i].Times; len(times) > 0 {
			f.first = min(f.first, times[0].Add(-baseline.Resolution))
		}
	}
	if len(s.Traces) > 0 {
		f.first = min(f.first, s.Traces[0].Start-1)
	}

	f.abnormal = Abnormal(in.Known, in.Charged)

	return f
}

// Abnormal returns the known and the found incidents whose time is no baseline.
func Abnormal(known []incident.Known, found []Diagnosed) []incident.Known {
	abnormal := slices.Clone(known)

	for _, i := range found {
		if !i.Chronic {
			abnormal = append(abnormal, incident.Known{Window: i.Window, Entities: i.Impact.Entities})
		}
	}
	return abnormal
}

// followsFromCharged reports whether a fault in the request ledger explains an episode. Such a fault disturbs the
// traffic and the resources around it.
func (f *Finder) followsFromCharged(e episode.Episode) bool {
	for _, c := range f.Charged {
		if c.Chronic || !c.Window.Fault.Overlaps(e.Range) || f.separates(c.Impact.Entities, e.Entity) {
			continue
		}

		// Failures that spans do not show belong only to a page that began with them.
		isOtherFault := c.Severity == incident.Info || e.Range.Start.Sub(c.Window.Fault.Start).Abs() > baseline.Smoothing+e.Step
		if isAlert(e) && e.Alert.Traced && isOtherFault {
			continue
		}

		_, wasCharged := f.owners[e.Entity]
		if wasCharged || e.Range.Start.Sub(c.Window.Fault.Start).Abs() <= baseline.Smoothing {
			return true
		}
	}
	return false
}

// isHarmless reports whether g has no significant harm.
func (f *Finder) isHarmless(g *group) bool {
	harms := g.episodes.filter(isHarm)
	return len(harms) == 0 || f.corroborated(slices.MinFunc(harms, episode.BySignificance), g.episodes) < f.threshold
}

// withoutPauses omits brief delays next to a much longer episode. As a side effect or a coincidence, they
// must not determine the time of an incident.
func (f *Finder) withoutPauses(all episodes) episodes {
	const maxPause, minRatio = 5 * baseline.Resolution, 4

	var lasting episodes
	for _, e := range all {
		if f.isSignificant(e) && e.Kind != symptom.Memory && e.Range.Duration() >= minRatio*maxPause {
			e.Range.Start = e.Range.Start.Add(-e.Step)
			lasting = append(lasting, e)
		}
	}

	return all.filter(func(e episode.Episode) bool {
		isBrief := !e.Ongoing && !isFailure(e) && e.Range.Duration() <= maxPause
		surrounds := func(long episode.Episode) bool {
			return long.Range.Overlaps(e.Range) && !f.graph.Separates(long.Entity, e.Entity)
		}

		return !isBrief || !slices.ContainsFunc(lasting, surrounds)
	})
}

// Describe returns the incident of some runs, of which there is at least one. It ignores their harm before since.
func (f *Finder) Describe(runs []int, since evidence.Time) incident.Incident {
	var own []*group
	for _, n := range runs {
		own = append(own, f.groups[n])
	}

	g := f.union(own)
	g.fault.Start = max(g.fault.Start, since)

	return f.assess(g, f.window(g))
}

// window returns the time of g with its baseline. That of a fault during a scheduled job is the earlier part of
// that job, whose symptoms are no evidence.
func (f *Finder) window(g *group) symptom.Window {
	fault, affected := g.fault, g.episodes.entities()

	first := f.first
	for _, e := range f.usual {
		isDuringJob := e.Range.Contains(fault.Start) && fault.Start.Sub(e.Range.Start) >= max(time.Minute, baseline.MinCompared*e.Step)
		if isDuringJob && !f.separates(affected, e.Entity) {
			first = max(first, e.Range.Start)
		}
	}

	var abnormal []evidence.Range
	for _, k := range f.abnormal {
		if slices.ContainsFunc(affected, func(id string) bool { return f.graph.Affects(k, id) }) {
			abnormal = append(abnormal, k.Window.Fault)
		}
	}
	return symptom.Window{Fault: fault, Baseline: baseline.Before(fault, first, abnormal)}
}

// separates reports whether the symptoms of an entity cannot belong to a fault of some others.
func (f *Finder) separates(others []string, entity string) bool {
	for _, id := range others {
		if !f.graph.Separates(id, entity) {
			return false
		}
	}
	return len(others) > 0
}
