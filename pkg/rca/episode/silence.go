package episode

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// A silence lasts at least minSilence, which exceeds a restart or a retried export, and
	// pauseFactor times the longest earlier pause of the entity.
	minSilence  = 30 * time.Second
	pauseFactor = 3
	// minCalleeSilence applies to an entity with callers, which also pauses when they do. If it is
	// down, their errors show it sooner.
	minCalleeSilence = 90 * time.Second
	// minWorkerSilence exceeds a restart of a worker and a run that takes unusually long.
	minWorkerSilence = 5 * time.Minute
	// minWorkerActivity is the time for which a worker must have worked to be expected to continue.
	// Shorter activity may be a batch.
	minWorkerActivity = 2 * minWorkerSilence
	// maxPauses limits the multiples of the longest pause that count as evidence.
	maxPauses = 12
	// minActive is the number of windows with data that shows that an entity sends continuously.
	minActive = 10
)

// windows has the sorted ends of the windows in which there was telemetry, by source.
type windows map[evidence.Source][]evidence.Time

// activity records when telemetry was sent.
type activity struct {
	all      windows
	byEntity map[string]windows
	// end has the time of the last point of each source.
	end map[evidence.Source]evidence.Time
}

func newActivity(s *evidence.Snapshot) activity {
	a := activity{windows{}, map[string]windows{}, map[evidence.Source]evidence.Time{}}
	for i := range s.Series {
		series := &s.Series[i]
		if len(series.Times) == 0 {
			continue
		}

		source := series.Source
		a.end[source] = max(a.end[source], series.Times[len(series.Times)-1])
		if series.Signal != evidence.Items {
			continue
		}
		if a.byEntity[series.Entity] == nil {
			a.byEntity[series.Entity] = windows{}
		}

		own := a.byEntity[series.Entity]
		own[source], a.all[source] = evidence.Union(own[source], series.Times), evidence.Union(a.all[source], series.Times)
	}
	return a
}

// isTraced reports whether an entity has spans in most windows of r and of the minutes before it.
func (a activity) isTraced(entity string, r evidence.Range) bool {
	isDense := func(r evidence.Range) bool {
		return 2*len(within(a.byEntity[entity][evidence.Spans], r)) >= int(r.Duration()/Resolution)
	}
	return isDense(r) && isDense(evidence.Range{Start: r.Start.Add(-2 * time.Minute), End: r.Start})
}

// within returns the sorted times that are in r.
func within(times []evidence.Time, r evidence.Range) []evidence.Time {
	from, to := (&evidence.Series{Times: times}).Bounds(r)
	return times[from:to]
}

// silences returns the periods in which all instances of an entity sent nothing while others did.
func (f *finder) silences() []Episode {
	var episodes []Episode
	for _, entity := range slices.Sorted(maps.Keys(f.activity.byEntity)) {
		for _, source := range slices.Sorted(maps.Keys(f.activity.byEntity[entity])) {
			episodes = append(episodes, f.silencesOf(entity, source)...)
		}
	}
	return episodes
}

func (f *finder) silencesOf(entity string, source evidence.Source) []Episode {
	var episodes []Episode
	times := f.activity.byEntity[entity][source]
	step := max(Resolution, baseline.Interval(times))
	// The time before the first telemetry counts as a pause until the entity has been active for as
	// long, because it may be a job.
	_, absent := f.activeDuring(source, evidence.Range{Start: times[0].Add(-baseline.Staleness), End: times[0] - 1}, step)
	pause := step
	for i, last := range times {
		gap := evidence.Range{Start: last, End: f.snapshot.Complete}
		if i+1 < len(times) {
			gap.End = times[i+1] - 1
		}
		if gap.Duration() <= pause {
			continue
		}

		silent, length := f.activeDuring(source, gap, step)
		established := i+1 >= minActive && last.Sub(times[0]) >= absent
		isLong := length >= pauseFactor*pause && length >= f.shortestSilence(entity)
		if !established || !isLong {
			pause = max(pause, length)
			continue
		}

		benign := f.isBenign(entity, source, times[:i+1], silent)
		stalled := !benign && source == evidence.Spans && f.isStalledWorker(entity, times[:i+1], silent)
		if !stalled && f.isIdle(entity, silent) {
			pause = max(pause, length)
			continue
		}

		for _, k := range f.known {
			// The snapshot may lack the margin between a known incident and its baseline.
			if silent.Contains(k.Start) && k.Start.Sub(last) <= 2*step {
				silent.Start = k.Start
			}
		}
		// A pause longer than all i earlier ones has a probability of 1/(i+1).
		significance := min(maxPauses, float64(length)/float64(pause)) * math.Log10(float64(i+1))
		episodes = append(episodes, Episode{Shows: f.unmeasured(harm.Unanswered, entity), Step: step, Stalled: stalled, Benign: benign, Usual: f.isUsualSilence(entity, source, silent), Episode: symptom.Episode{
			Kind: symptom.Silence, Entity: entity, Range: silent, Ongoing: i+1 == len(times), Significance: significance,
		}})
	}
	return episodes
}

// activeDuring returns the part of gap up to the last telemetry of a source, and for how long the
// source was active in it. If the source as a whole paused at the start of gap, the entities before
// and after may be unrelated, and the length is 0 unless a known incident spans the pause.
func (f *finder) activeDuring(source evidence.Source, gap evidence.Range, step time.Duration) (evidence.Range, time.Duration) {
	var length time.Duration
	previous := gap.Start
	for _, t := range within(f.activity.all[source], gap) {
		spansPause := func(k evidence.Range) bool { return k.Contains(t) && k.Start <= previous.Add(minSilence+step) }
		if t.Sub(previous) > max(baseline.Staleness, pauseFactor*step) && !slices.ContainsFunc(f.known, spansPause) {
			break
		}

		length += min(t.Sub(previous), 2*step)
		previous = t
	}
	return evidence.Range{Start: gap.Start, End: previous}, length
}

func (f *finder) shortestSilence(entity string) time.Duration {
	if slices.ContainsFunc(f.snapshot.Edges, func(e evidence.Edge) bool { return !e.Async && e.Callee == entity }) {
		return minCalleeSilence
	}
	return minSilence
}

// isIdle reports whether an entity was scaled down, or kept sending another signal and so had no
// work. A consumer is not idle: it can stop processing without any caller noticing.
func (f *finder) isIdle(entity string, silent evidence.Range) bool {
	if f.changedNear([]string{entity}, silent.Start, evidence.Scale) {
		return true
	}

	inner := evidence.Range{Start: silent.Start.Add(2 * Resolution), End: silent.End.Add(-2 * Resolution)}
	consumes := slices.ContainsFunc(f.snapshot.Edges, func(e evidence.Edge) bool { return e.Async && e.Callee == entity })
	for source, times := range f.activity.byEntity[entity] {
		if len(within(times, inner)) > 0 && (!consumes || source == evidence.Spans) {
			return true
		}
	}
	return false
}

// isBenign reports whether normal operation can explain a silence. A span is exported only when it
// ends, so a worker in a long run or a long poll sends nothing. Metrics are exported regardless.
// active has the earlier windows with telemetry of the source.
func (f *finder) isBenign(entity string, source evidence.Source, active []evidence.Time, silent evidence.Range) bool {
	if source == evidence.Metrics {
		return false
	}
	if f.hasSpanInProgress(entity, silent) {
		return true
	}
	if !f.isWorker(entity) {
		return false
	}

	isShort := silent.Duration() < minWorkerSilence
	mayBeBatch := lastActivity(active) < minWorkerActivity
	return isShort || mayBeBatch || f.hasEmptyBacklog(entity, silent)
}

// lastActivity returns the length of the last period of the sorted times that has no long pause.
func lastActivity(times []evidence.Time) time.Duration {
	longPause := max(minWorkerSilence, pauseFactor*baseline.Interval(times))

	first := len(times) - 1
	for first > 0 && times[first].Sub(times[first-1]) < longPause {
		first--
	}
	return times[len(times)-1].Sub(times[first])
}

// hasEmptyBacklog reports whether an entity has backlog metrics in r, and all of them end at zero.
func (f *finder) hasEmptyBacklog(entity string, r evidence.Range) bool {
	isMeasured := false

	for i := range f.snapshot.Series {
		s := &f.snapshot.Series[i]
		isOwnMetric := s.Entity == entity && s.Signal == ""
		if !isOwnMetric || s.MetricMeaning().Class != semantics.Lag {
			continue
		}

		// A worker that hangs may stop exporting after a last empty backlog.
		from, to := s.Bounds(evidence.Range{Start: r.Start.Add(r.Duration() / 2), End: r.End})
		if from == to {
			continue
		}
		if s.Values[to-1] > 0 {
			return false
		}

		isMeasured = true
	}
	return isMeasured
}

// hasSpanInProgress reports whether a sampled span of an entity covers most of r.
func (f *finder) hasSpanInProgress(entity string, r evidence.Range) bool {
	for _, t := range f.snapshot.Traces {
		for _, s := range t.Spans {
			start := t.Start.Add(s.Offset)
			end := start.Add(s.Duration)
			overlap := min(end, r.End).Sub(max(start, r.Start))
			if s.Entity == entity && 2*overlap > r.Duration() {
				return true
			}
		}
	}
	return false
}

// isWorker reports whether an entity is a workload whose sampled spans show no requests or messages.
func (f *finder) isWorker(entity string) bool {
	const server, consumer = 2, 5 // OTLP span kinds

	isWorkload := func(e evidence.Entity) bool { return e.ID == entity && e.RunsContinuously() }
	isCalled := func(e evidence.Edge) bool { return e.Callee == entity }
	if !slices.ContainsFunc(f.snapshot.Entities, isWorkload) || slices.ContainsFunc(f.snapshot.Edges, isCalled) {
		return false
	}

	isTraced := false

	for _, t := range f.snapshot.Traces {
		for _, s := range t.Spans {
			if s.Entity != entity {
				continue
			}
			if s.Kind == server || s.Kind == consumer {
				return false
			}

			isTraced = true
		}
	}
	return isTraced
}

// isStalledWorker reports whether a worker stopped working at regular intervals, although its metrics
// show that it still exists. active has its earlier windows with spans. Work that arrives irregularly
// may simply have run out.
func (f *finder) isStalledWorker(entity string, active []evidence.Time, silent evidence.Range) bool {
	if !f.isWorker(entity) {
		return false
	}
	if f.changedNear([]string{entity}, silent.Start, evidence.Scale) {
		return false
	}

	// The metrics of a deleted workload continue for a short time.
	late := evidence.Range{Start: silent.Start.Add(minWorkerSilence / 2), End: silent.End}
	showsExistence := func(s evidence.Series) bool {
		return s.Entity == entity && s.Source == evidence.Metrics && len(within(s.Times, late)) > 0
	}
	return isRegular(active) && slices.ContainsFunc(f.snapshot.Series, showsExistence)
}

// isRegular reports whether nearly all distances between sorted times are within a window of their median.
func isRegular(times []evidence.Time) bool {
	const minShare = 0.95

	usual := baseline.Interval(times)
	regular := 0
	for i := 1; i < len(times); i++ {
		if (times[i].Sub(times[i-1]) - usual).Abs() <= Resolution {
			regular++
		}
	}
	return float64(regular) >= minShare*float64(len(times)-1)
}
