package harm

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// minDays is the number of earlier days on which a deviation must have occurred at the same time to be
// usual. One may be a fault that was not fixed.
const minDays = 2

// isWarmUp reports whether a moderate slowdown is the warm-up of a process that the entry depends on.
func (f *Finder) isWarmUp(e *evidence.Entry, t *baseline.Track, run baseline.Run) bool {
	if run.During >= baseline.GrossFactor*max(run.Before, t.Effect.Increase) {
		return false
	}

	var owners []string
	for _, c := range e.Charges {
		owners = append(owners, c.Owner)
	}
	return baseline.IsWarmUp(t.Range(run), f.snapshot.Changes, owners, baseline.WarmUp)
}

// isDaily reports whether a run repeats what the same charges did at the same time on earlier days. An
// outage is never usual.
func (f *Finder) isDaily(h Harm, charges []*evidence.Charge, t *baseline.Track, run baseline.Run, onset evidence.Time) bool {
	if h.Kind == Failed && run.During >= lastingShare {
		return false
	}

	days := 0
	for i := range f.snapshot.Earlier {
		day := &f.snapshot.Earlier[i]

		// Earlier analyses have compared the points before the data of the day.
		rest := run
		first, _ := slices.BinarySearch(t.Times, day.Range.Start.Add(day.Lag+baseline.Jitter))
		rest.From = max(run.From, first)
		if first >= run.To {
			days++
			continue
		}

		if earlier := trackOn(day, h, charges); earlier != nil && t.Repeats(rest, onset, earlier, day.Lag) {
			days++
		}
	}
	return days >= minDays
}

// trackOn returns the track that the entry of h and the owners of some charges had on an earlier day, or nil.
func trackOn(day *evidence.Earlier, h Harm, charges []*evidence.Charge) *baseline.Track {
	i := slices.IndexFunc(day.Entries, func(e evidence.Entry) bool {
		return e.Entity == h.Entry.Entity && e.Operation == h.Entry.Operation && e.Kind == h.Entry.Kind
	})
	if i < 0 {
		return nil
	}

	var same []*evidence.Charge
	for _, c := range AllCharges(&day.Entries[i]) {
		if slices.ContainsFunc(charges, func(today *evidence.Charge) bool { return today.Owner == c.Owner }) {
			same = append(same, c)
		}
	}

	h.Entry = &day.Entries[i]
	if len(h.Via) > 0 {
		h.Via = same
	}
	return trackOf(h, h.Series(same), 0)
}

// isDailyAbsence reports whether the requests of a service also stopped at the same time on earlier days.
func (f *Finder) isDailyAbsence(service string, gap evidence.Range) bool {
	days := 0
	for _, day := range f.snapshot.Earlier {
		for i := range day.Series {
			s := &day.Series[i]
			earlier := evidence.Range{Start: gap.Start.Add(-day.Lag), End: gap.End.Add(-day.Lag)}
			if s.Entity == service && countsAllRequests(s) && stopsNear(s.Times, earlier) {
				days++
			}
		}
	}
	return days >= minDays
}

// stopsNear reports whether times has a gap that begins about when r does and is at least half as long.
func stopsNear(times []evidence.Time, r evidence.Range) bool {
	for i, last := range times {
		next := r.End.Add(baseline.Jitter)
		if i+1 < len(times) {
			next = times[i+1]
		}
		if last.Sub(r.Start).Abs() <= baseline.Jitter && next.Sub(last) >= r.Duration()/2 {
			return true
		}
	}
	return false
}
