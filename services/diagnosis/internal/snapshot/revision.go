package snapshot

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/spanseries"
)

// serviceWindow identifies the entries of a service that ended in one window.
type serviceWindow struct {
	service string
	end     evidence.Time
}

// revisionTimes has the mean time at which late spans replaced the provisional charges of a window.
type revisionTimes map[serviceWindow]evidence.Time

func findRevisions(ledger []*Series) revisionTimes {
	seconds := sumByWindow(ledger, spanseries.ProvisionalSeconds)
	times := revisionTimes{}

	for w, entries := range sumByWindow(ledger, spanseries.Provisional(spanseries.Entries)) {
		times[w] = w.end.Add(time.Duration(seconds[w] / entries * float64(time.Second)))
	}
	return times
}

func sumByWindow(ledger []*Series, name string) map[serviceWindow]float64 {
	sums := map[serviceWindow]float64{}

	for _, s := range ledger {
		if s.Name != name {
			continue
		}

		for i, t := range s.Times {
			sums[serviceWindow{s.Attributes[spanseries.Service], t}] += s.Values[i]
		}
	}
	return sums
}

// ranges returns Snapshot.Revisions.
func (r revisionTimes) ranges() (all []evidence.Range) {
	for w, revised := range r {
		all = append(all, evidence.Range{Start: w.end, End: revised})
	}

	slices.SortFunc(all, func(a, b evidence.Range) int {
		return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.End, b.End))
	})
	return all
}

// ledgerAsOf returns the series that count each entry once, as it was charged at a time. The time 0 selects the
// latest charges.
func (r revisionTimes) ledgerAsOf(ledger []*Series, asOf evidence.Time) []*Series {
	kept := make([]*Series, 0, len(ledger))

	for _, s := range ledger {
		name, isProvisional := spanseries.CutProvisional(s.Name)

		switch {
		case s.Name == spanseries.ProvisionalSeconds:
			continue
		case isProvisional, s.Attributes[spanseries.Revised] != "":
			s = r.selectWindows(s, asOf, isProvisional)
			s.Name = name
		}

		if len(s.Times) > 0 {
			kept = append(kept, s)
		}
	}
	return kept
}

// selectWindows returns a copy of s with the windows that were provisional at a time, or with the others.
func (r revisionTimes) selectWindows(s *Series, asOf evidence.Time, provisional bool) *Series {
	selected := *s
	selected.Times = nil
	selected.Values = nil
	selected.durations = nil

	for i, t := range s.Times {
		wasProvisional := asOf != 0 && asOf < r[serviceWindow{s.Attributes[spanseries.Service], t}]
		if wasProvisional != provisional {
			continue
		}

		selected.Times = append(selected.Times, t)
		selected.Values = append(selected.Values, s.Values[i])

		if len(s.durations) == len(s.Times) {
			selected.durations = append(selected.durations, s.durations[i])
		}
	}
	return &selected
}
