// Package episode finds the periods during which series were abnormal, without a given fault time.
//
// Package detect judges the requests that metrics count, and its alerts become episodes. Each other series is scanned
// from its first point with package baseline. Such an episode must be statistically significant, large enough to
// matter, sustained, and not a recurring behavior of its series. All functions are safe for concurrent use.
package episode

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/flow"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/silence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Resolution is the shortest interval that the scan distinguishes.
const Resolution = baseline.Resolution

// Episode is a symptom.Episode with the properties that grouping needs.
type Episode struct {
	symptom.Episode
	// Shows is the harm in the period, unless the episode is only evidence.
	Shows harm.Harm
	// Alert is set if detection has found the episode. It then decides about the range, and Severity grades the harm.
	Alert    *detect.Alert
	Severity harm.Severity
	// Step is the sampling interval, and so the uncertainty of both ends of Range.
	Step time.Duration
	// Gauge is true for a metric without event counts, which may be an average over baseline.Smoothing.
	Gauge bool
	// Sampled is true for an episode in sampled traces.
	Sampled bool
	// Opened is the time at which a sampled episode became significant.
	Opened evidence.Time
	// Adopted is true if the episode ended because it became usual.
	Adopted bool
	// Gross is true if the series reached several times its normal level.
	Gross bool
	// Rising is true if the series still rose in the second half of the period.
	Rising bool
	// Usual is true if the same happened at the same time on earlier days.
	Usual bool
}

// finder holds the state of one call to Find.
type finder struct {
	snapshot *evidence.Snapshot
	prepared []series.Prepared
	known    func(entity string) []evidence.Range
	// charged has the time in which each entity has charges in the ledger.
	charged map[string]evidence.Range
	senders *baseline.Senders
	// end has the time of the last point of each source.
	end map[evidence.Source]evidence.Time
	// traffic has the series that measure the load of each entity.
	traffic map[string][]*evidence.Series
	earlier []earlierDay
	coverage
}

// Input holds the arguments of Find. Known must be set.
type Input = silence.Input

// Found is the result of Find. It includes the episodes below baseline.Threshold, which can corroborate each other.
type Found struct {
	// Uncharged has the episodes of the entities that had no charges at their time, and the failures that only metrics show.
	Uncharged []Episode
	// Conditions has the unusual harm in the other entities that no request shows: their memory usage, their lag,
	// their silence and their code paths.
	Conditions []Episode
	// Lost has the silences that may mean lost telemetry.
	Lost []Episode
}

// Find returns the episodes in the alerts of request metrics, in other series, in error logs and in traces. state has
// seen all windows of the snapshot.
func Find(in Input, state *detect.State) (found Found) {
	s := in.Snapshot
	f := newFinder(s, in.Prepared, in.Known)

	silences, lost := inSilences(in)
	found.Lost = lost

	all := slices.Concat(inAlerts(s, state), inDailyRuns(s, state), f.inSeries(in.Prepared), f.inLogs(), f.inTraces(state), silences)

	for _, e := range all {
		switch {
		case e.Sampled && f.beganWithUsual(e, all):
		case !f.isCondition(e):
			found.Uncharged = append(found.Uncharged, e)
		case !e.Usual && !e.Evidence:
			found.Conditions = append(found.Conditions, e)
		}
	}
	return found
}

// isCondition reports whether the entity of e has charges, which cannot show its symptom.
func (f *finder) isCondition(e Episode) bool {
	_, isCharged := f.charged[e.Entity]

	return isCharged && (e.Sampled || e.Kind == symptom.Silence || precedesHarm(e.Kind))
}

// beganWithUsual reports whether e began with a significant episode of its entity that earlier days had too.
func (f *finder) beganWithUsual(e Episode, all []Episode) bool {
	return slices.ContainsFunc(all, func(other Episode) bool {
		isSignificant := other.Significance >= baseline.Threshold(len(f.snapshot.Series))

		return other.Usual && isSignificant && cmp.Or(other.Peer, other.Entity) == e.Entity && BeganTogether(other, e)
	})
}

// BeganTogether reports whether two episodes overlap, and their starts differ by no more than their uncertainty.
func BeganTogether(a, b Episode) bool {
	return a.Range.Overlaps(b.Range) && a.Range.Start.Sub(b.Range.Start).Abs() <= max(baseline.Propagation, max(a.Step, b.Step)*3/2)
}

func newFinder(s *evidence.Snapshot, prepared []series.Prepared, known func(entity string) []evidence.Range) *finder {
	f := &finder{snapshot: s, prepared: prepared, known: known, senders: baseline.NewSenders(s), traffic: trafficByEntity(prepared)}
	f.coverage = newCoverage(s, prepared)

	f.charged = s.Owners()
	for id := range f.charged {
		f.measured[id] = true
	}

	f.end = map[evidence.Source]evidence.Time{}
	for i := range s.Series {
		if times, source := s.Series[i].Times, s.Series[i].Source; len(times) > 0 {
			f.end[source] = max(f.end[source], times[len(times)-1])
		}
	}

	for i := range s.Earlier {
		f.earlier = append(f.earlier, newEarlierDay(&s.Earlier[i]))
	}
	return f
}

// inTraces returns the episodes in the sampled traces. No request is known to be harmed in them.
func (f *finder) inTraces(state *detect.State) (episodes []Episode) {
	// Traces are a sample, so their times are less precise than those of series.
	const step = 3 * Resolution

	for _, e := range state.Paths.Changes() {
		// The number of tests on traces does not depend on the number of series.
		e.Significance += baseline.Threshold(len(f.snapshot.Series)) - flow.Threshold

		traced := Episode{Episode: e.Episode, Step: step, Sampled: true, Opened: e.Opened, Adopted: e.Adopted}
		episodes = append(episodes, f.withHarm(traced, f.unmeasured(harm.BadState, e.Entity), nil))
	}
	return episodes
}

// episodes converts the runs of a track.
func (f *finder) episodes(source evidence.Source, t *baseline.Track, runs []baseline.Run, q quantity) []Episode {
	var episodes []Episode
	for _, r := range runs {
		e := Episode{Step: t.Step, Gauge: len(t.Counts) == 0, Usual: f.isUsual(q, t, r)}
		e.Episode = symptom.Episode{Kind: q.kind, Entity: q.entity, Peer: q.peer}
		e.Range, e.Significance = t.Range(r), r.Significance
		e.Gross = slices.Max(t.Values[r.From:r.To]) >= baseline.GrossFactor*r.Before
		e.Rising = keepsRising(t.Values[r.From:r.To])
		e.Range.Start = f.onset(q.entity, t, r)
		e.Ongoing = r.Open && !f.hasStopped(source, t)
		episodes = append(episodes, e)
	}
	return episodes
}

// keepsRising reports whether the last quarter of some values is clearly above the quarter before it.
func keepsRising(values []float64) bool {
	const minGrowth = 1.05

	n, quarter := len(values), len(values)/4

	return quarter > 0 && baseline.Median(values[n-quarter:]) > minGrowth*baseline.Median(values[n-2*quarter:n-quarter])
}

// received returns the windows in which any entity sent one of the sources.
func (f *finder) received(sources ...evidence.Source) []evidence.Time {
	return f.senders.Windows(baseline.Sender{}, sources...)
}

func rangesOf(episodes []Episode) (ranges []evidence.Range) {
	for _, e := range episodes {
		ranges = append(ranges, e.Range)
	}
	return ranges
}

// onset returns the start of r, or that of the known incident that r continues after a gap in the
// snapshot.
func (f *finder) onset(entity string, t *baseline.Track, r baseline.Run) evidence.Time {
	if onset, ok := t.Continues(r, f.known(entity), f.snapshot.Range); ok {
		return onset
	}

	start := t.Range(r).Start
	if t.Step >= baseline.MinDuration {
		return (start + t.Times[r.From]) / 2 // the expected onset between two distant samples
	}
	return start
}

// hasStopped reports whether a track ended while its source continued, as that of a replaced
// instance does.
func (f *finder) hasStopped(source evidence.Source, t *baseline.Track) bool {
	end := min(f.end[source], f.snapshot.Complete)
	return end.Sub(t.Times[len(t.Times)-1]) > baseline.MinDuration+3*t.Step
}
