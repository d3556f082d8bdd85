package progress

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/eventtime"
)

const (
	maxWindows = 16
	step       = int64(eventtime.Step)
)

// event is an event time and the time at which ingestion received it, in Unix nanoseconds.
type event struct{ at, received int64 }

func (e event) distance() int64 { return max(e.at-e.received, e.received-e.at) }

// recentWindows holds the last event of each of the latest windows with data, oldest first.
type recentWindows []event

func (w *recentWindows) add(e event) {
	events := *w
	i := len(events)
	for i > 0 && events[i-1].at/step > e.at/step {
		i--
	}

	switch {
	case i > 0 && events[i-1].at/step == e.at/step:
		if e.at > events[i-1].at {
			events[i-1] = e
		}
	case len(events) < maxWindows:
		*w = slices.Insert(events, i, e)
	case i > 0:
		copy(events, events[1:i])
		events[i-1] = e
	}
}

// latest returns the latest event that is not an outlier. An event is confirmed if it ends a run of
// three windows whose gaps are explained by the time between their arrivals or by the usual gap of
// the sender. Without such a run, it returns the event closest to its receive time. w must not be
// empty.
func (w recentWindows) latest() (e event, confirmed bool) {
	if len(w) >= 3 {
		gaps := make([]int64, 0, maxWindows)
		for i := 1; i < len(w); i++ {
			gaps = append(gaps, w[i].at-w[i-1].at)
		}

		slices.Sort(gaps)
		tolerance := 3 * max(step, gaps[(len(gaps)-1)/2])
		continues := func(i int) bool {
			return w[i].at-w[i-1].at <= w[i].received-w[i-1].received+tolerance
		}

		for i := len(w) - 1; i >= 2; i-- {
			if continues(i) && continues(i-1) {
				return w[i], true
			}
		}
	}

	return slices.MinFunc(w, compareDistances), false
}

// compareDistances orders events by the whole steps from their receive time, then newest first.
func compareDistances(a, b event) int {
	if c := cmp.Compare(a.distance()/step, b.distance()/step); c != 0 {
		return c
	}
	return cmp.Compare(b.at, a.at)
}
