package episode

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// MinRepetitions is the number of earlier days on which a deviation must have occurred at the same
// time to be usual. One may be a fault that was not fixed.
const MinRepetitions = 2

// quantity identifies a track across days. It omits instances, which are replaced.
type quantity struct {
	kind                          symptom.Kind
	entity, peer, operation, name string
	median                        bool
}

// earlierDay is the time of the snapshot on an earlier day.
type earlierDay struct {
	lag time.Duration
	// since is the time of the snapshot from which the day has continuous data.
	since    evidence.Time
	activity activity
	tracks   map[quantity][]*baseline.Track
}

func newEarlierDay(e evidence.Earlier) earlierDay {
	s := &evidence.Snapshot{Series: e.Series, Templates: e.Templates, Entities: e.Entities, Complete: e.Range.End}
	f := finder{snapshot: s, activity: newActivity(s)}
	day := earlierDay{e.Lag, e.Range.Start.Add(e.Lag), f.activity, map[quantity][]*baseline.Track{}}
	prepared := series.Prepare(s)

	for i := range prepared {
		for q, t := range tracks(&prepared[i]) {
			day.tracks[q] = append(day.tracks[q], t)
		}
	}

	errors, ordinary := f.logSeries()
	grid := f.logWindows(ordinary)
	for _, rates := range errors {
		for q, t := range logTracks(grid, rates) {
			day.tracks[q] = append(day.tracks[q], t)
		}
	}
	return day
}

// isUsual reports whether a run repeats what its quantity did at the same time on earlier days.
func (f *finder) isUsual(q quantity, t *baseline.Track, r baseline.Run) bool {
	return f.onEnoughDays(func(day earlierDay) bool {
		// Earlier analyses have compared the points before the data of the day.
		rest := r
		first, _ := slices.BinarySearch(t.Times, day.since.Add(baseline.Jitter))
		if first >= r.To {
			return true
		}

		rest.From = max(r.From, first)
		return slices.ContainsFunc(day.tracks[q], func(earlier *baseline.Track) bool { return t.Repeats(rest, f.onset(t, r), earlier, day.lag) })
	})
}

// isUsualSilence reports whether an entity also stopped sending at the same time on earlier days.
func (f *finder) isUsualSilence(entity string, source evidence.Source, silent evidence.Range) bool {
	return f.onEnoughDays(func(day earlierDay) bool {
		times := day.activity.byEntity[entity][source]
		start, end := silent.Start.Add(-day.lag), silent.End.Add(-day.lag)
		before := evidence.Range{Start: start.Add(-baseline.Lead(Resolution)), End: start}
		if len(within(times, before)) == 0 {
			return false
		}

		around := within(times, evidence.Range{Start: before.Start, End: end.Add(baseline.Jitter)})
		for i, last := range around {
			next := end.Add(baseline.Jitter)
			if i+1 < len(around) {
				next = around[i+1]
			}
			if last <= start.Add(baseline.Jitter) && next.Sub(last) >= silent.Duration()-baseline.Jitter && next.Sub(last) >= silent.Duration()/2 {
				return true
			}
		}
		return false
	})
}

func (f *finder) onEnoughDays(test func(earlierDay) bool) bool {
	days := 0
	for _, day := range f.earlier {
		if test(day) {
			days++
		}
	}
	return days >= MinRepetitions
}
