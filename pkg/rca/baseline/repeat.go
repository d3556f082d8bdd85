package baseline

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Jitter is the time by which a scheduled job may start earlier or later than on another day.
const Jitter = 10 * time.Minute

// MinRepetitions is the number of earlier days on which a deviation must have occurred at the same time to
// be usual. One may be a fault that was not fixed.
const MinRepetitions = 2

// Lead returns the time before a run that RepeatsOn needs of an earlier track with the given step.
func Lead(step time.Duration) time.Duration { return Jitter + max(Staleness, MinPoints*step) }

// RepeatsOn reports whether one of the tracks that the quantity of t had on an earlier day shows r too. Earlier
// analyses have compared the points before the data of that day. onset is the start of the deviation.
func (t *Track) RepeatsOn(day *evidence.Earlier, r Run, onset evidence.Time, earlier ...*Track) bool {
	first, _ := slices.BinarySearch(t.Times, day.Range.Start.Add(day.Lag+Jitter))
	if first >= r.To {
		return true
	}

	r.From = max(r.From, first)
	return slices.ContainsFunc(earlier, func(e *Track) bool { return e != nil && t.repeats(r, onset, e, day.Lag) })
}

// repeats reports whether earlier, which is the same quantity lag before t, shows r too: it was no higher
// before, it was high for as long, and no minute of r is higher by a relevant amount. onset is the
// start of the deviation, which precedes r if that is only its last part.
func (t *Track) repeats(r Run, onset evidence.Time, earlier *Track, lag time.Duration) bool {
	// peak returns the highest level that earlier had for as long as the points [from, to) of t.
	peak := func(from, to int) float64 {
		jitter := max(Jitter, t.Step)
		around := evidence.Range{Start: t.Times[from].Add(-lag - jitter - time.Second), End: t.Times[to-1].Add(jitter - lag)}
		_, highest := earlier.extremes(around, t.Times[to-1].Sub(t.Times[from]))
		return highest
	}
	offset := t.Effect.Increase * increaseShare
	halfway := math.Sqrt((r.Before+offset)*(t.level(r.From, r.To)+offset)) - offset
	// A gradual rise is already well above the baseline when its run begins, on both days.
	lead := evidence.Range{Start: onset.Add(-Lead(t.Step)), End: onset}
	before, _ := t.extremes(lead, time.Minute)
	before = max(r.Before, min(before, t.Effect.Limit(r.Before)))
	lowest, _ := earlier.extremes(evidence.Range{Start: lead.Start.Add(-lag), End: lead.End.Add(-lag)}, time.Minute)
	// Earlier days may lack the onset of a long run, which an earlier analysis has compared.
	compared := math.IsInf(lowest, 1) && t.Times[r.From].Sub(onset) > Lead(t.Step)
	if lowest > t.Effect.Limit(before) && !compared || peak(r.From, r.To) < halfway {
		return false
	}

	block := min(r.To-r.From, t.Points(time.Minute))
	for i := r.From; i < r.To; i += block {
		from := min(i, r.To-block)
		if t.level(from, from+block) > t.Effect.Limit(peak(from, from+block)) {
			return false
		}
	}
	return true
}

// extremes returns the lowest and highest level of the periods of length d in r. They are +Inf and
// -Inf if r has no such period.
func (t *Track) extremes(r evidence.Range, d time.Duration) (lowest, highest float64) {
	const overlap = 8 // the number of periods that contain a point
	lowest, highest = math.Inf(1), math.Inf(-1)
	first, end := t.bounds(r)
	for from := first; from < end; {
		_, to := t.bounds(evidence.Range{End: t.Times[from].Add(d + t.Step/2)})
		level := t.level(from, min(to, end))
		if to < end || t.Times[end-1].Sub(t.Times[from]) >= d-t.Step {
			lowest = min(lowest, level)
			highest = max(highest, level)
		}

		from += 1 + (to-from)/overlap
	}
	return lowest, highest
}

// level returns the typical value of the points [from, to).
func (t *Track) level(from, to int) float64 {
	if t.Events {
		return (&countModel{Track: t}).between(from, to).rate()
	}
	return Median(t.Values[from:to])
}
