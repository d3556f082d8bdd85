package episode

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/flow"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// logFactor and logIncrease, in records per second, are the smallest relevant rise of error logs.
	logFactor   = 3
	logIncrease = 0.05
	// maxQuiet is the longest time without telemetry that counts as a time without errors.
	maxQuiet = time.Minute
)

// inLogs returns the episodes in the rate of each error template and in their sum per entity without charges.
func (f *finder) inLogs() []Episode {
	errors, ordinary := f.logSeries()
	for id := range f.charged {
		delete(errors, id)
	}

	if len(errors) == 0 {
		return nil
	}
	var episodes []Episode
	grid := f.logWindows(ordinary)
	for _, entity := range slices.Sorted(maps.Keys(errors)) {
		loads := append(slices.Clip(f.traffic[entity]), sumRates(grid, ordinary[entity]))
		for q, t := range logTracks(grid, errors[entity]) {
			t.Received = f.received(evidence.Logs)
			runs := t.Scan(f.known(q.entity), func(r baseline.Run) bool { return followsLoad(loads, t, r) })

			for _, e := range f.episodes(evidence.Logs, t, runs, q) {
				var h harm.Harm
				if f.isBadState(e) {
					h = f.unmeasured(harm.BadState, entity)
				}

				episodes = append(episodes, f.withHarm(e, h, nil))
			}
		}
	}
	return episodes
}

// logSeries returns the rates of the error templates and of the other templates, by entity.
func (f *finder) logSeries() (errors, ordinary map[string][]*evidence.Series) {
	isError := map[string]bool{}
	for i := range f.snapshot.Templates {
		t := &f.snapshot.Templates[i]
		isError[t.ID] = flow.IsFailure(t)
	}

	errors, ordinary = map[string][]*evidence.Series{}, map[string][]*evidence.Series{}
	for i := range f.snapshot.Series {
		switch s := &f.snapshot.Series[i]; {
		case s.Signal != evidence.LogRecords:
		case isError[s.Name]:
			errors[s.Entity] = append(errors[s.Entity], s)
		default:
			ordinary[s.Entity] = append(ordinary[s.Entity], s)
		}
	}
	return errors, ordinary
}

// logWindows returns the windows in which an error would have been logged. If a system logs
// continuously, a long time without logs is missing data. Otherwise any signal shows that it ran.
func (f *finder) logWindows(ordinary map[string][]*evidence.Series) []evidence.Time {
	active, continuous := f.received(evidence.Logs), false
	for _, group := range ordinary {
		continuous = continuous || slices.ContainsFunc(group, func(s *evidence.Series) bool { return 2*len(s.Times) > len(active) })
	}
	if !continuous {
		others := f.received(evidence.Spans, evidence.Metrics)
		active = evidence.Union(active, evidence.Range{End: f.snapshot.Complete}.Select(others))
	}
	var grid []evidence.Time
	for i, t := range active {
		if i > 0 && t.Sub(active[i-1]) <= maxQuiet {
			for quiet := active[i-1].Add(Resolution); quiet < t; quiet = quiet.Add(Resolution) {
				grid = append(grid, quiet)
			}
		}

		grid = append(grid, t)
	}
	return grid
}

// logTracks returns the tracks of each error template of an entity, and that of their sum.
func logTracks(grid []evidence.Time, rates []*evidence.Series) iter.Seq2[quantity, *baseline.Track] {
	return func(yield func(quantity, *baseline.Track) bool) {
		total := quantity{kind: symptom.ErrorLogs, entity: rates[0].Entity}
		for i, rate := range rates {
			q := total
			q.name = rate.Name
			if !yield(q, LogTrack(grid, rates[i:i+1])) {
				return
			}
		}
		if len(rates) > 1 {
			yield(total, LogTrack(grid, rates))
		}
	}
}

// LogTrack returns the track of the sum of log rates. grid has the ends of the windows in which a
// record could have been seen.
func LogTrack(grid []evidence.Time, rates []*evidence.Series) *baseline.Track {
	sum := sumRates(grid, rates)
	t := baseline.NewTrack(grid, sum.Values, sum.Counts, baseline.Effect{Factor: logFactor, Increase: logIncrease, Duration: baseline.MinDuration})
	t.Events = true
	return t
}

// sumRates adds up rates on a grid. The counts of the result are the seconds of each window.
func sumRates(grid []evidence.Time, rates []*evidence.Series) *evidence.Series {
	sum := &evidence.Series{
		Source: evidence.Logs, Times: grid, Values: make([]float64, len(grid)),
		Counts: slices.Repeat([]float64{Resolution.Seconds()}, len(grid)),
	}
	for _, s := range rates {
		for i, t := range s.Times {
			if j, ok := slices.BinarySearch(grid, t); ok {
				sum.Values[j] += s.Values[i]
			}
		}
	}
	return sum
}
