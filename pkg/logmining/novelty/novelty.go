// Package novelty decides which first occurrences of log templates are anomalous.
//
// Every template is new once, so a first occurrence is reported only if the service has a history
// and has recently produced few other templates. The result depends only on event times, and not
// on the order of arrival or on restarts.
package novelty

import (
	"slices"
	"time"
)

const (
	// The warm-up ends warmupDelay after a service has logged in warmupWindows different windows.
	window, warmupWindows, warmupDelay = 5 * time.Second, 10, time.Minute
	// The recent period is the second half of the service's history, up to maxRecent.
	maxRecent = time.Hour
	// A template is not reported if the recent period has this many others that were not reported,
	// or that were.
	maxOrdinary, maxReported = 3, 10
)

// Warmup holds the start times of the earliest windows in which a service logged, in ascending order
// and Unix nanoseconds. Counting windows prevents a wrong timestamp from ending the warm-up.
type Warmup []int64

// Observe accounts for a record and reports whether w changed. It does not modify copies of w.
func (w *Warmup) Observe(at time.Time) bool {
	start := at.UnixNano() / int64(window) * int64(window)
	i, found := slices.BinarySearch(*w, start)
	if found || i == warmupWindows {
		return false
	}

	*w = slices.Insert(slices.Clone(*w), i, start)[:min(len(*w)+1, warmupWindows)]
	return true
}

// Template is the first occurrence of a template.
type Template struct {
	First time.Time
	// Warning is set for a severity of warning or higher. Warnings are compared only with each other.
	Warning bool
}

// Finding is an anomalous first occurrence.
type Finding struct {
	Index int // in the input
	// Probability estimates how often a 5 s window has a new template, by Laplace's rule of succession
	// over the recent period. It is in (0, 0.5].
	Probability float64
}

// Find returns the anomalous templates of one service, oldest first. templates must be sorted by First.
func Find(w Warmup, templates []Template) (found []Finding) {
	if len(w) < warmupWindows {
		return nil
	}

	start, ready := time.Unix(0, w[len(w)/2]), time.Unix(0, w[len(w)-1]).Add(warmupDelay)
	var warnings, others history
	for i, t := range templates {
		h := &others
		if t.Warning {
			h = &warnings
		}

		recent := min(t.First.Sub(start)/2, maxRecent)
		ordinary, reported := countSince(h.ordinary, t.First.Add(-recent)), countSince(h.reported, t.First.Add(-recent))
		if t.First.Before(ready) || ordinary >= maxOrdinary || reported >= maxReported {
			h.ordinary = append(h.ordinary, t.First)
			continue
		}

		h.reported = append(h.reported, t.First)
		found = append(found, Finding{i, float64(ordinary+1) / float64(recent/window+2)})
	}
	return found
}

// history holds the times of first occurrences in ascending order.
type history struct{ ordinary, reported []time.Time }

func countSince(times []time.Time, since time.Time) int {
	i, _ := slices.BinarySearchFunc(times, since, time.Time.Compare)
	return len(times) - i
}
