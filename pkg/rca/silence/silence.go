// Package silence explains why an entity sends no telemetry: it is down, it is idle, or only its telemetry
// is lost. Package baseline defines what a silence is. All functions are deterministic and safe for
// concurrent use.
package silence

import (
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
)

// minCalleeSilence applies to an entity with callers, which also pauses when they do. If it is down, their
// errors show it sooner.
const minCalleeSilence = 90 * time.Second

// Reason is the explanation of a silence.
type Reason int

// The reasons.
const (
	// Expected means that the entity has no work, was stopped on purpose, or is in a long run.
	Expected Reason = iota
	// Unexplained means that the entity should send telemetry, but nothing shows whether it works.
	Unexplained
	// Lost means that the entity works, so only its telemetry is missing.
	Lost
	// Down means that work for the entity is not done.
	Down
)

// Period is a silence of all instances of an entity.
type Period struct {
	baseline.Gap
	Entity string
	Reason Reason
	// Step is the interval of the telemetry, and so the uncertainty of both ends.
	Step time.Duration
	// Usual is true if the entity also stopped at the same time on earlier days.
	Usual bool
}

// Input holds the arguments of Find.
type Input struct {
	Snapshot *evidence.Snapshot
	// Prepared is the result of series.Prepare for Snapshot.
	Prepared []series.Prepared
	// Known, if set, gives the times of the earlier incidents of an entity.
	Known func(entity string) []evidence.Range
	// Stopped reports whether an entity was stopped on purpose in a range.
	Stopped func(entity string, r evidence.Range) bool
}

// finder holds the state of one call to Find.
type finder struct {
	Input
	senders *baseline.Senders
	// earlier has the senders of Snapshot.Earlier.
	earlier []*baseline.Senders
}

// Find returns the silences of each entity and source.
func Find(in Input) (periods []Period) {
	f := finder{Input: in, senders: baseline.NewSenders(in.Snapshot)}
	for _, day := range in.Snapshot.Earlier {
		f.earlier = append(f.earlier, baseline.NewSenders(&evidence.Snapshot{Series: day.Series}))
	}

	for _, id := range f.senders.Entities() {
		for _, source := range f.senders.Sources(baseline.Sender{Entity: id}) {
			periods = append(periods, f.silencesOf(id, source)...)
		}
	}
	return periods
}

// silence is a gap in one source of an entity.
type silence struct {
	baseline.Gap
	entity string
	source evidence.Source
	// active has the earlier windows of that source.
	active []evidence.Time
}

func (f *finder) silencesOf(id string, source evidence.Source) (periods []Period) {
	activity := f.senders.Activity(baseline.Sender{Entity: id}, source)
	silenceOf := func(g baseline.Gap) silence {
		return silence{Gap: g, entity: id, source: source, active: activity.Times[:g.Earlier]}
	}

	var known []evidence.Range
	if f.Known != nil {
		known = f.Known(id)
	}

	for _, g := range activity.Scan(known, func(g baseline.Gap) bool { return f.isPause(silenceOf(g)) }) {
		s := silenceOf(g)
		periods = append(periods, Period{Gap: g, Entity: id, Reason: f.explain(s), Step: activity.Step, Usual: f.isUsual(s)})
	}
	return periods
}

// isPause reports whether s is a part of the normal behavior of its entity.
func (f *finder) isPause(s silence) bool {
	if s.Length < minCalleeSilence && f.isCalled(s.entity, synchronously) && !f.failsScrapes(s) {
		return true
	}
	return f.isIdle(s) && !f.isStalledWorker(s)
}

// The ways in which an entity receives work, as in evidence.Edge.Async.
const synchronously, asynchronously = false, true

func (f *finder) isCalled(id string, async bool) bool {
	return slices.ContainsFunc(f.Snapshot.Edges, func(e evidence.Edge) bool { return e.Callee == id && e.Async == async })
}

// isIdle reports whether an entity was scaled down, or kept sending another signal and so had no
// work. A consumer is not idle: it can stop processing without any caller noticing.
func (f *finder) isIdle(s silence) bool {
	if f.wasScaled(s) {
		return true
	}
	if f.isCalled(s.entity, asynchronously) || hasUnhandledJobs(f.Snapshot, s.entity, s.Range) {
		return f.senders.Sends(s.entity, s.inner(), evidence.Spans)
	}
	return f.senders.Sends(s.entity, s.inner())
}

// inner omits the ends of s, at which the signals of an entity stop and resume at different times.
func (s silence) inner() evidence.Range {
	return evidence.Range{Start: s.Start.Add(2 * baseline.Resolution), End: s.End.Add(-2 * baseline.Resolution)}
}

func (f *finder) wasScaled(s silence) bool {
	near := evidence.Range{Start: s.Start.Add(-baseline.WarmUp / 2), End: s.Start.Add(2 * baseline.Resolution)}
	return slices.ContainsFunc(f.Snapshot.Changes, func(c evidence.Change) bool {
		return c.Entity == s.entity && c.Kind == evidence.Scale && near.Contains(c.Time)
	})
}

// failsScrapes reports whether the spans of an entity stopped together with its answers to scrapes. One is
// pushed and the other pulled, so a fault of the telemetry pipeline rarely stops both.
func (f *finder) failsScrapes(s silence) bool {
	if s.source != evidence.Spans || !f.senders.FailsScrapes(s.entity, s.Range) {
		return false
	}

	_, isOut := f.senders.Outage(s.entity, s.Range)
	return isOut
}

func (f *finder) explain(s silence) Reason {
	isStopped := f.Stopped(s.entity, s.Range)
	if !isStopped && (spanLoss{snapshot: f.Snapshot, prepared: f.Prepared, senders: f.senders}).covers(s.entity, s.Range) {
		return Lost
	}

	if s.source == evidence.Spans && DropsSpans(f.Snapshot, s.entity, s.Range) {
		return Lost
	}

	if f.isStalledWorker(s) && !isStopped {
		return Down // the demand for a worker is its own schedule
	}

	switch demand := demandOf(f.Snapshot, f.Prepared, s.entity, s.Range); {
	case demand == failedDemand, demand == queuedDemand:
		return Down
	case demand == metDemand:
		return Lost
	case isStopped:
		return Expected
	case f.failsScrapes(s):
		return Down // it worked until then, so its callers may only lack spans for it
	case demand == unknownDemand && s.source == evidence.Metrics && f.leavesOthersIdle(s):
		return Down
	case demand == noDemand, !f.runsContinuously(s.entity), f.isBetweenRuns(s):
		return Expected
	}
	return Unexplained
}

// leavesOthersIdle reports whether the request metrics of a running service fell to zero when those of a silent one
// ended. If only telemetry were lost, the calls would continue. With a call graph, that service must be a callee.
func (f *finder) leavesOthersIdle(s silence) bool {
	const nearlyNone = 0.02

	before := evidence.Range{Start: s.Start.Add(-baseline.Staleness), End: s.Start}
	during := evidence.Range{Start: s.Start.Add(baseline.Smoothing), End: s.inner().End}
	usual, current := map[string]float64{}, map[string]float64{}

	for i := range f.Prepared {
		if p := &f.Prepared[i]; p.Class == semantics.Traffic && !p.Client && p.Source == evidence.Metrics {
			usual[p.Entity] += total(p, before) / before.Duration().Seconds()
			current[p.Entity] += total(p, during) / during.Duration().Seconds()
		}
	}

	for id, rate := range usual {
		isCallee := len(f.Snapshot.Edges) == 0 || slices.Contains(f.Snapshot.Edges, evidence.Edge{Caller: s.entity, Callee: id})
		isIdle := rate > 0 && current[id] <= nearlyNone*rate && f.senders.Sends(id, during, evidence.Metrics)
		if usual[s.entity] > 0 && isCallee && isIdle {
			return true
		}
	}
	return false
}

func total(p *series.Prepared, r evidence.Range) float64 {
	from, to := p.Bounds(r)
	return floats.Sum(p.Values[from:to])
}

// runsContinuously reports whether an entity is kept running or serves requests or messages, unlike a job.
func (f *finder) runsContinuously(id string) bool {
	isTraced, serves := f.inTraces(id)
	if serves || f.isWorkload(id) {
		return true
	}

	hasRequests := func(p series.Prepared) bool {
		return p.Entity == id && !p.Client && (p.Class == semantics.Traffic || p.Class == semantics.Latency)
	}
	return !isTraced && slices.ContainsFunc(f.Prepared, hasRequests)
}

func (f *finder) isWorkload(id string) bool {
	return slices.ContainsFunc(f.Snapshot.Entities, func(e evidence.Entity) bool { return e.ID == id && e.RunsContinuously() })
}

// inTraces reports whether an entity has sampled spans, and whether one of them handles a request or a message.
func (f *finder) inTraces(id string) (isTraced, serves bool) {
	for _, t := range f.Snapshot.Traces {
		for _, s := range t.Spans {
			if s.Entity != id {
				continue
			}
			if s.Kind == int(otlp.KindServer) || s.Kind == int(otlp.KindConsumer) {
				return true, true
			}

			isTraced = true
		}
	}
	return isTraced, false
}

func (f *finder) isUsual(s silence) bool {
	days := 0
	for i, senders := range f.earlier {
		if baseline.StopsNear(senders.Windows(baseline.Sender{Entity: s.entity}, s.source), s.Range, f.Snapshot.Earlier[i].Lag) {
			days++
		}
	}
	return days >= baseline.MinRepetitions
}
