package incident

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/flow"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Input holds the arguments of Find.
type Input struct {
	Snapshot *evidence.Snapshot
	// Prepared is the result of series.Prepare for Snapshot.
	Prepared []series.Prepared
	// Episodes has the episodes found in traces. Find adds those of series.
	Episodes []symptom.Episode
	Known    []Known
	// Charged has the incidents in the request ledger, and InLedger reports whether the ledger decides
	// about an episode. InLedger may be nil.
	Charged  []Diagnosed
	InLedger func(episode.Episode) bool
	// Stopped reports whether an entity was stopped on purpose in a range.
	Stopped func(entity string, r evidence.Range) bool
	// Diagnose explains a window, and prefers a fault that affects the entities in focus. It ignores
	// the symptoms of the entities in usual. Find calls it at most once per fault range.
	Diagnose func(w symptom.Window, focus, usual []string) rank.Diagnosis
}

// Diagnosed is an incident with its diagnosis.
type Diagnosed struct {
	Incident
	Diagnosis rank.Diagnosis `json:"diagnosis"`
}

type call struct{ caller, callee string }

// finder holds the state of one call to Find.
type finder struct {
	Input
	threshold float64
	calls     map[call]bool
	// serves has the entities that report their requests. measured also has those whose callers do.
	serves, measured map[string]bool
	// significant has the episodes that reach the threshold.
	significant episodes
	// usual has the significant episodes that earlier days had too.
	usual episodes
	// first precedes all data of the snapshot.
	first evidence.Time
	// since precedes all points of each entity.
	since map[string]evidence.Time
	// abnormal has the ranges that are excluded from baselines.
	abnormal  []evidence.Range
	diagnoses map[evidence.Range]rank.Diagnosis
}

// Find returns the incidents that overlap the range of the snapshot, sorted by start.
//
// Episodes that begin together form a group. Groups that overlap are merged unless their diagnoses
// differ, and a group is split if its diagnosis has several independent faults.
func Find(in Input) []Diagnosed {
	f := newFinder(in)
	found := episodes(episode.Find(in.Snapshot, in.Prepared, in.knownRanges()))
	f.usual = found.filter(func(e episode.Episode) bool { return e.Usual && f.isSignificant(e) })
	all, lost := f.judgeSilences(found.filter(func(e episode.Episode) bool { return !e.Usual }))
	for _, e := range in.Episodes {
		// The number of tests on traces does not depend on the number of series.
		e.Significance += f.threshold - flow.Threshold
		// Traces are a sample, so their times are less precise than those of series.
		isStructural := e.Kind == symptom.CodePath || e.Kind == symptom.LostContext
		traced := episode.Episode{Episode: e, Step: propagation, InSpans: !isStructural}
		// Those of earlier days are not read, so the series of the entity decide whether a period is usual.
		if !slices.ContainsFunc(f.usual.at(location(traced)), func(u episode.Episode) bool { return beganTogether(u, traced) }) {
			all = append(all, traced)
		}
	}

	if in.InLedger != nil {
		all = slices.DeleteFunc(all, in.InLedger)
	}

	for _, c := range in.Charged {
		f.abnormal = append(f.abnormal, c.Window.Fault)
	}

	f.significant = all.filter(f.isSignificant)
	groups := f.groupByOnset(slices.DeleteFunc(all, f.isPause))
	for _, g := range groups {
		f.abnormal = append(f.abnormal, evidence.Range{Start: g.fault.Start.Add(-(g.step - episode.Resolution) / 2), End: g.fault.End})
	}

	groups = slices.DeleteFunc(groups, f.isHarmless)
	var incidents []Diagnosed
	for _, g := range f.separate(relevant(groups, in.Snapshot.Range)) {
		if g.overlaps(in.Snapshot.Range) {
			incidents = append(incidents, Diagnosed{f.incident(g), f.diagnosisOf(g)})
		}
	}

	incidents = append(incidents, f.lostTelemetry(lost, slices.Concat(incidents, in.Charged))...)
	slices.SortStableFunc(incidents, func(a, b Diagnosed) int { return cmp.Compare(a.Window.Fault.Start, b.Window.Fault.Start) })
	return incidents
}

// isHarmless reports whether g has no significant harm. The first seconds of an entity are no baseline,
// because its connections and caches are still cold.
func (f *finder) isHarmless(g *group) bool {
	harms := g.episodes.filter(func(e episode.Episode) bool {
		return f.isHarm(e) && (e.Range.Start.Sub(f.since[e.Entity]) >= baseline.MinHistory || f.continuesKnown(e))
	})
	return len(harms) == 0 || f.corroborated(slices.MinFunc(harms, bySignificance), g.episodes) < f.threshold
}

func (f *finder) continuesKnown(e episode.Episode) bool {
	return slices.ContainsFunc(f.knownRanges(), e.Range.Overlaps)
}

// isPause reports whether e is a brief delay next to a much longer episode. As a side effect or a
// coincidence, it must not determine the time of the incident.
func (f *finder) isPause(e episode.Episode) bool {
	const maxPause, minRatio = 5 * episode.Resolution, 4
	if e.Ongoing || isFailure(e) || e.Range.Duration() > maxPause {
		return false
	}
	return slices.ContainsFunc(f.significant, func(long episode.Episode) bool {
		near := evidence.Range{Start: long.Range.Start.Add(-long.Step), End: long.Range.End}
		return long.Kind != symptom.Memory && long.Range.Duration() >= minRatio*maxPause && near.Overlaps(e.Range)
	})
}

// focus returns the entity of the significant episodes in r if they all have the same one. A cause
// that does not affect that entity does not explain the incident.
func (f *finder) focus(r evidence.Range) []string {
	during := f.significant.filter(func(e episode.Episode) bool { return e.Range.Overlaps(r) })
	if len(during) == 0 || len(during.at(location(during[0]))) < len(during) {
		return nil
	}
	if e := during[0]; e.Kind == symptom.PoolWait {
		return []string{e.Entity} // the pool belongs to the caller
	}
	return []string{location(during[0])}
}

// usualEntities returns the entities that deviate in r only as they did on earlier days.
func (f *finder) usualEntities(r evidence.Range) (entities []string) {
	during := func(e episode.Episode) bool { return e.Range.Overlaps(r) }
	for _, e := range f.usual.filter(during) {
		if !slices.ContainsFunc(f.significant.at(location(e)), during) {
			entities = append(entities, location(e))
		}
	}
	return entities
}

// knownRanges returns the times of the known incidents. An ongoing one lasts at least until the
// range of the snapshot begins.
func (in Input) knownRanges() []evidence.Range {
	ranges := make([]evidence.Range, len(in.Known))
	for i, k := range in.Known {
		ranges[i] = k.Until(in.Snapshot.Range.Start)
	}
	return ranges
}

func newFinder(in Input) *finder {
	s := in.Snapshot
	f := &finder{
		Input: in, threshold: baseline.Threshold(len(s.Series)), first: s.Range.End,
		calls: map[call]bool{}, diagnoses: map[evidence.Range]rank.Diagnosis{},
		serves: map[string]bool{}, measured: map[string]bool{}, since: map[string]evidence.Time{},
	}
	for i := range in.Prepared {
		switch p := &in.Prepared[i]; p.Kind {
		case symptom.Latency, symptom.Errors:
			f.serves[p.Entity] = true
			f.measured[p.Entity] = true
		case symptom.CallLatency, symptom.CallErrors:
			f.measured[cmp.Or(p.Peer, p.Entity)] = true
		}
	}

	for _, e := range s.Edges {
		f.calls[call{e.Caller, e.Callee}] = e.Caller != e.Callee
	}

	for i := range s.Series {
		if times := s.Series[i].Times; len(times) > 0 {
			start, entity := times[0].Add(-episode.Resolution), s.Series[i].Entity
			f.first = min(f.first, start)
			f.since[entity] = min(cmp.Or(f.since[entity], start), start)
		}
	}
	if len(s.Traces) > 0 {
		f.first = min(f.first, s.Traces[0].Start-1)
	}

	for _, k := range in.Known {
		f.abnormal = append(f.abnormal, k.Window.Fault)
	}
	return f
}

// overlaps reports whether g overlaps r or may still do so when its next point arrives.
func (g *group) overlaps(r evidence.Range) bool {
	return g.fault.Overlaps(r) || g.ongoing && g.reach().Overlaps(r)
}

// relevant omits the leading groups that cannot be part of an incident in r, to save their diagnoses.
func relevant(groups []*group, r evidence.Range) []*group {
	from := len(groups)
	for i, g := range slices.Backward(groups) {
		if g.reach().End >= r.Start {
			from, r.Start = i, min(r.Start, g.fault.Start)
		}
	}
	return groups[from:]
}

func (f *finder) incident(g *group) Incident {
	incident := Incident{Window: f.window(g.fault), Ongoing: g.ongoing, Episodes: g.symptoms()}
	incident.Impact, incident.Severity = f.assess(g, incident.Window)
	return incident
}

// symptoms returns one episode per symptom and entity, limited to the time of the group.
func (g *group) symptoms() []symptom.Episode {
	var symptoms []symptom.Episode
	index := map[symptom.Episode]int{}
	for _, e := range slices.SortedStableFunc(slices.Values(g.episodes), bySignificance) {
		key := symptom.Episode{Kind: e.Kind, Entity: e.Entity, Peer: e.Peer}
		if _, ok := index[key]; !ok {
			index[key] = len(symptoms)
			symptoms = append(symptoms, e.Episode)
		}

		s := &symptoms[index[key]]
		s.Range.End = max(g.fault.Start, min(g.fault.End, max(s.Range.End, e.Range.End)))
		s.Range.Start = max(g.fault.Start, min(s.Range.Start, e.Range.Start, s.Range.End))
		s.Ongoing = g.ongoing && (s.Ongoing || e.Ongoing)
	}
	return symptoms
}

// window returns fault with its baseline: the earlier time outside all incidents. It leaves a margin
// for a partly affected window before an incident and for the backlog after it. The baseline of a
// fault during a scheduled job is the earlier part of that job, whose symptoms are no evidence.
func (f *finder) window(fault evidence.Range) symptom.Window {
	first := f.first
	for _, e := range f.usual {
		if e.Range.Contains(fault.Start) && fault.Start.Sub(e.Range.Start) >= max(time.Minute, baseline.MinCompared*e.Step) {
			first = max(first, e.Range.Start)
		}
	}
	return symptom.Window{Fault: fault, Baseline: baseline.Before(fault, first, f.abnormal)}
}
