package diff

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/summary"
)

const (
	// candidateTime is the time outside incidents from which a baseline is chosen.
	candidateTime = 20 * time.Minute
	// baselineTime is the longest baseline.
	baselineTime = 10 * time.Minute
	// sliceTime is the unit in which time is judged to be healthy. It is also the shortest baseline.
	sliceTime = 20 * time.Second
)

// BaselineCandidates returns the latest time in available that is outside the given incidents. All times must be
// ends of windows.
func BaselineCandidates(available summary.Range, incidents []summary.Range) (found summary.Ranges) {
	incidents = slices.Clone(incidents)
	slices.SortFunc(incidents, func(a, b summary.Range) int { return cmp.Compare(b.End, a.End) })

	end := available.End

	for _, incident := range append(incidents, summary.Range{}) {
		remaining := (candidateTime - found.Duration()).Milliseconds()
		if start := max(incident.End, available.Start, end-remaining); start < end {
			found = append(found, summary.Range{Start: start, End: end})
		}

		end = min(end, incident.Start)
	}

	slices.Reverse(found)

	return found
}

// timeSlice is a part of the candidates with its totals.
type timeSlice struct {
	summary.Range
	summary.Totals
}

func (s timeSlice) meanSeconds() float64 { return ratio(s.EntrySeconds, s.Entries) }

// ChooseBaseline returns the latest healthy time among the candidates, given the totals of their windows. A fault
// need not have had an incident, so it omits the slices that are much worse than the better ones. The result is
// empty if the candidates are too short.
func ChooseBaseline(candidates summary.Ranges, windows []summary.Totals) (baseline summary.Ranges) {
	all := slicesOf(candidates, windows)
	if len(all) == 0 {
		return nil
	}

	usual := health{
		entries:     quantileOf(all, 0.5, func(s timeSlice) float64 { return s.Entries }),
		errors:      quantileOf(all, 0.3, func(s timeSlice) float64 { return s.Errors }),
		stalled:     quantileOf(all, 0.3, func(s timeSlice) float64 { return s.Stalled }),
		meanSeconds: quantileOf(all, 0.4, timeSlice.meanSeconds),
	}

	var healthy, undisturbed []timeSlice

	for i, s := range all {
		if !usual.allows(s) {
			continue
		}

		healthy = append(healthy, s)

		// A fault begins and ends within the slices next to it.
		if usual.allows(all[max(i-1, 0)]) && usual.allows(all[min(i+1, len(all)-1)]) {
			undisturbed = append(undisturbed, s)
		}
	}

	if 3*len(undisturbed) >= len(healthy) {
		healthy = undisturbed
	}

	for _, s := range slices.Backward(healthy[:min(len(healthy), int(baselineTime/sliceTime))]) {
		if last := len(baseline) - 1; last >= 0 && baseline[last].End == s.Start {
			baseline[last].End = s.End
		} else {
			baseline = append(baseline, s.Range)
		}
	}

	return baseline
}

// slicesOf returns the whole slices of the candidates, latest first.
func slicesOf(candidates summary.Ranges, windows []summary.Totals) (all []timeSlice) {
	length := sliceTime.Milliseconds()

	for _, r := range slices.Backward(candidates) {
		for end := r.End; end-length >= r.Start; end -= length {
			s := timeSlice{Range: summary.Range{Start: end - length, End: end}}

			for _, w := range windows {
				if s.Contains(w.Window) {
					s.Add(w)
				}
			}

			all = append(all, s)
		}
	}

	return all
}

func quantileOf(all []timeSlice, q float64, valueOf func(timeSlice) float64) float64 {
	var values []float64
	for _, s := range all {
		values = append(values, valueOf(s))
	}

	slices.Sort(values)

	return values[int(q*float64(len(values)))]
}

// health holds the usual totals of a slice.
type health struct{ entries, errors, stalled, meanSeconds float64 }

func (h health) allows(s timeSlice) bool {
	isSlow := h.meanSeconds > 0 && s.meanSeconds() > minSlowdown*h.meanSeconds
	lacksTraffic := surprise(s.Entries, h.entries/usualVariation) < -minSurprise

	return !isSlow && !lacksTraffic && s.Errors <= upperBound(h.errors) && s.Stalled <= upperBound(h.stalled)
}

// upperBound returns a count that a healthy slice rarely exceeds.
func upperBound(usual float64) float64 { return 1.5*usual + 3*math.Sqrt(usual+0.5) }
