package harm

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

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
		if day := &f.snapshot.Earlier[i]; t.RepeatsOn(day, run, onset, trackOn(day, h, charges)) {
			days++
		}
	}
	return days >= baseline.MinRepetitions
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
