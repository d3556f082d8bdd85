package model

import (
	"slices"
	"time"

	"github.com/triflow/triflow/test/simulation/scenario"
)

const (
	// A request is slow if it takes slowFactor times as long as without the change, and minDelay longer.
	slowFactor, minDelay = 3, 100 * time.Millisecond
	// Harm is serious from minHarmed requests and minHarmedShare of those of their routes.
	minHarmed, minHarmedShare = 10, 0.05
)

// Harm is what users lost through one change. Jobs count as requests.
type Harm struct {
	Change *scenario.Change
	// Requests counts those of the harmed routes from the first harm to the last.
	Requests int
	// Failed includes the requests that users abandoned. Slow includes the jobs that were never done. Degraded
	// counts the successful requests that skipped an optional call.
	Failed, Slow, Degraded int
	// First is the start of the first harmed request, and Last the end of the last one.
	First, Last time.Duration
}

// IsZero reports whether users noticed nothing.
func (h Harm) IsZero() bool { return h.Failed+h.Slow+h.Degraded == 0 }

// IsSerious reports whether somebody should be paged.
func (h Harm) IsSerious() bool {
	harmed := h.Failed + h.Slow
	return harmed >= minHarmed && float64(harmed) >= minHarmedShare*float64(h.Requests)
}

// Truth returns the harm of each change of a scenario, in their order. It compares each request with the same request
// in a run without that change. It is safe for concurrent use.
func Truth(s *scenario.Scenario) []Harm { return harms(s, run(s, s.Changes, nil)) }

func harms(s *scenario.Scenario, actual map[uint64]*outcome) (all []Harm) {
	for i := range s.Changes {
		others := slices.Delete(slices.Clone(s.Changes), i, i+1)

		h := compare(actual, run(s, others, nil))
		h.Change = &s.Changes[i]

		all = append(all, h)
	}
	return all
}

func compare(actual, unchanged map[uint64]*outcome) (h Harm) {
	isHarmed := map[*scenario.Route]bool{}

	for seed, o := range actual {
		usual := unchanged[seed]
		if usual == nil || usual.isFailed {
			continue
		}

		duration, usualDuration := o.end-o.start, usual.end-usual.start
		isFirst := h.IsZero()

		switch {
		case o.isFailed:
			h.Failed++
		case duration >= slowFactor*usualDuration && duration >= usualDuration+minDelay:
			h.Slow++
		case o.isDegraded && !usual.isDegraded:
			h.Degraded++
		default:
			continue
		}

		if isFirst || o.start < h.First {
			h.First = o.start
		}

		h.Last = max(h.Last, o.end)
		isHarmed[o.route] = true
	}

	for _, o := range actual {
		if isHarmed[o.route] && h.First <= o.start && o.start <= h.Last {
			h.Requests++
		}
	}
	return h
}
