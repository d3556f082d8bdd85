package scene

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/eventtime"
)

// timeline is the telemetry of one key. Its ranges begin and end at the ends of windows with data.
type timeline struct {
	*process
	// bursts are separated by gaps that are longer than the typical interval. Sparse traffic has many.
	bursts []evidence.Range
	// periods are separated by gaps that are longer than absence, which traffic does not explain.
	periods []evidence.Range
	absence time.Duration
}

func newTimeline(p *process) timeline {
	var times []evidence.Time
	for _, a := range p.items {
		times = evidence.Union(times, a.times)
	}

	pause := max(minAbsence, absenceFactor*medianInterval(times))
	absence := max(pause, absenceThreshold(times))
	return timeline{
		process: p, absence: absence,
		bursts:  splitAtGaps(times, pause),
		periods: splitAtGaps(times, absence),
	}
}

// absenceThreshold returns the length above which a gap in times is an absence. The lengths of the gaps
// in sparse traffic form a continuum. An absence is in the longest quarter and well beyond the continuum.
func absenceThreshold(times []evidence.Time) time.Duration {
	var gaps []time.Duration
	for i := 1; i < len(times); i++ {
		gaps = append(gaps, times[i].Sub(times[i-1]))
	}
	slices.Sort(gaps)

	threshold := minAbsence
	for i, gap := range gaps {
		if isCommon := i <= len(gaps)*3/4; isCommon || gap <= threshold {
			threshold = max(threshold, absenceFactor*gap)
		}
	}
	return threshold
}

// splitAtGaps returns the ranges of times that have no gap longer than limit. times is not empty.
func splitAtGaps(times []evidence.Time, limit time.Duration) []evidence.Range {
	ranges := []evidence.Range{{Start: times[0], End: times[0]}}
	for _, t := range times[1:] {
		if last := &ranges[len(ranges)-1]; t.Sub(last.End) <= limit {
			last.End = t
		} else {
			ranges = append(ranges, evidence.Range{Start: t, End: t})
		}
	}
	return ranges
}

// splitRuns splits the processes of an entity wherever another version ran in their place. Without a
// container ID, the runs of one version on one instance have the same key.
func splitRuns(group []*process) (runs []*process) {
	versions := map[string]bool{}
	for _, p := range group {
		versions[p.version] = true
	}
	if len(versions) == 1 {
		return group
	}

	var timelines []timeline
	for _, p := range group {
		timelines = append(timelines, newTimeline(p))
	}

	for _, t := range timelines {
		p := t.process
		runs = append(runs, p)

		for i := 1; i < len(t.bursts); i++ {
			pause := evidence.Range{Start: t.bursts[i-1].End, End: t.bursts[i].Start}
			if version := t.substitute(pause, timelines); version != "" {
				p = p.split(pause, version)
				runs = append(runs, p)
			}
		}
	}
	return runs
}

// substitute returns the last version that ran in place of t during a pause, or "".
func (t timeline) substitute(pause evidence.Range, all []timeline) (version string) {
	if t.version == "" {
		return ""
	}

	var latest evidence.Time
	for _, o := range all {
		if o.version == "" || o.version == t.version {
			continue
		}

		end := t.takeoverEnd(pause, o)
		if o.instance == t.instance {
			end = max(end, o.lastBurstEnd(pause))
		}
		if end > latest {
			latest = end
			version = o.version
		}
	}
	return version
}

// lastBurstEnd returns the end of the last burst that started and stopped within a pause of another
// version on the same instance, or 0. Versions that run side by side have none.
func (t timeline) lastBurstEnd(pause evidence.Range) (end evidence.Time) {
	for _, b := range t.bursts {
		if b.Start > pause.Start.Add(-minAbsence) && b.Start < b.End && pause.Contains(b.End) {
			end = b.End
		}
	}
	return end
}

// takeoverEnd returns the end of the last period in which o took over from t for a pause and stopped
// when t returned, as in a blue/green deployment. It returns 0 if there is none.
func (t timeline) takeoverEnd(pause evidence.Range, o timeline) (end evidence.Time) {
	i := slices.IndexFunc(t.periods, func(r evidence.Range) bool { return r.End == pause.Start })
	if i < 0 {
		return 0
	}

	before, after := t.periods[i], t.periods[i+1]
	for _, r := range o.periods {
		startedLater := r.Start.Sub(before.Start) >= minAbsence && pause.Start.Sub(r.Start) <= maxRollout
		ranInPause := min(r.End, pause.End).Sub(max(r.Start, pause.Start)) >= minAbsence

		downtime := pause.End.Sub(r.End)
		endedAtReturn := downtime >= -maxOverlap && downtime <= maxDowntime
		hasStopped := after.End.Sub(r.End) >= o.absence

		if startedLater && ranInPause && endedAtReturn && hasStopped {
			end = r.End
		}
	}
	return end
}

// split ends p at a pause in which the given version ran, and returns the process that follows it.
func (p *process) split(pause evidence.Range, version string) *process {
	next := &process{
		processKey: p.processKey, commit: p.commit, interruptedBy: version, started: true,
		seen: evidence.Range{Start: pause.End.Add(-eventtime.Step), End: p.seen.End},
	}

	var earlier []activity
	for _, a := range p.items {
		i, _ := slices.BinarySearch(a.times, pause.End)
		if i > 0 {
			earlier = append(earlier, activity{a.source, a.times[:i]})
		}
		if i < len(a.times) {
			next.items = append(next.items, activity{a.source, a.times[i:]})
		}
	}

	p.items = earlier
	p.seen.End = pause.Start
	p.stopped = true
	return next
}

// medianInterval returns the typical distance of sorted times. For fewer than two, it is the default export interval of metrics.
func medianInterval(times []evidence.Time) time.Duration {
	if len(times) < 2 {
		return time.Minute
	}

	intervals := make([]time.Duration, len(times)-1)
	for i := range intervals {
		intervals[i] = times[i+1].Sub(times[i])
	}

	slices.Sort(intervals)

	return intervals[(len(intervals)-1)/2]
}
