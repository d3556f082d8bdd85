package model

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/test/simulation/scenario"
)

const (
	// A request is slow if it takes slowFactor times as long as without any change, and minDelay longer.
	slowFactor, minDelay = 3, 100 * time.Millisecond
	// Harm is serious from minHarmed requests that are minHarmedShare of those of their routes. Degraded requests must
	// be nearly all.
	minHarmed, minHarmedShare, minDegradedShare = 10, 0.05, 0.9
)

// Harm is what users lost through one change. Jobs count as requests.
type Harm struct {
	Change *scenario.Change
	// Requests counts those of the harmed routes from the first harm to the last, in the minutes that have harm.
	Requests int
	// Failed includes the requests that users abandoned. Slow includes the jobs that were never done. Degraded
	// counts the successful requests in which an optional call failed.
	Failed, Slow, Degraded int
	// First and Last are the starts of the first and the last harmed request, and End the latest end of one.
	First, Last, End time.Duration
}

// IsZero reports whether users noticed nothing.
func (h Harm) IsZero() bool { return h.Failed+h.Slow+h.Degraded == 0 }

// IsSerious reports whether somebody should be paged.
func (h Harm) IsSerious() bool {
	reaches := func(harmed int, share float64) bool {
		return harmed >= minHarmed && float64(harmed) >= share*float64(h.Requests)
	}
	return reaches(h.Failed+h.Slow, minHarmedShare) || reaches(h.Degraded, minDegradedShare)
}

// Truth returns the harm of each change of a scenario, in their order. It compares each request with the same request
// in a run without changes, and counts its harm for one change. It is safe for concurrent use.
func Truth(s *scenario.Scenario) []Harm { return harms(s, run(s, s.Changes, nil)) }

// outcomes has the requests and jobs of a run, by their seed.
type outcomes map[uint64]*outcome

// isWorse reports whether the user of o is harmed, compared with another outcome of the request. Either may be nil.
func (o *outcome) isWorse(usual *outcome) bool {
	if o == nil || usual == nil || usual.isFailed {
		return false
	}
	return o.isFailed || o.isSlower(usual) || o.isDegraded && !usual.isDegraded
}

func (o *outcome) isSlower(usual *outcome) bool {
	duration, usualDuration := o.end-o.start, usual.end-usual.start
	return duration >= slowFactor*usualDuration && duration >= usualDuration+minDelay
}

// experiments has the runs of a scenario with other changes.
type experiments struct {
	actual, unchanged outcomes
	// only and without are indexed by change.
	only, without []outcomes
}

func experiment(s *scenario.Scenario, actual outcomes) *experiments {
	e := &experiments{actual: actual, unchanged: run(s, nil, nil)}

	if len(s.Changes) == 1 {
		e.only = []outcomes{actual}
		return e
	}

	for i := range s.Changes {
		e.only = append(e.only, run(s, s.Changes[i:i+1], nil))
	}

	if len(s.Changes) == 2 {
		e.without = []outcomes{e.only[1], e.only[0]}
		return e
	}

	for i := range s.Changes {
		e.without = append(e.without, run(s, slices.Delete(slices.Clone(s.Changes), i, i+1), nil))
	}
	return e
}

// cause returns the index of the change that harmed a request. Of those that alone give it the same result, it is the
// one that ends it at the most similar time, so a masked fault has no harm. Otherwise it is the first necessary one.
func (e *experiments) cause(seed uint64) int {
	actual, usual := e.actual[seed], e.unchanged[seed]
	best, bestDistance := -1, time.Duration(math.MaxInt64)

	for i, only := range e.only {
		o := only[seed]
		if !o.isWorse(usual) || o.isFailed != actual.isFailed {
			continue
		}

		if distance := (o.end - actual.end).Abs(); distance < bestDistance {
			best = i
			bestDistance = distance
		}
	}

	if best >= 0 {
		return best
	}

	for i, without := range e.without {
		if o := without[seed]; !o.isWorse(usual) || o.isFailed != actual.isFailed {
			return i
		}
	}
	return 0
}

func harms(s *scenario.Scenario, actual outcomes) (all []Harm) {
	if len(s.Changes) == 0 {
		return nil
	}

	e := experiment(s, actual)
	harmed := make([][]uint64, len(s.Changes))

	for seed, o := range actual {
		if o.isWorse(e.unchanged[seed]) {
			i := e.cause(seed)
			harmed[i] = append(harmed[i], seed)
		}
	}

	for i, seeds := range harmed {
		h := e.measure(seeds)
		h.Change = &s.Changes[i]

		all = append(all, h)
	}
	return all
}

// measure adds up some harmed requests.
func (e *experiments) measure(seeds []uint64) (h Harm) {
	hasRoute := map[*scenario.Route]bool{}
	hasMinute := map[time.Duration]bool{}

	for i, seed := range seeds {
		o := e.actual[seed]

		switch {
		case o.isFailed:
			h.Failed++
		case o.isSlower(e.unchanged[seed]):
			h.Slow++
		default:
			h.Degraded++
		}

		if i == 0 || o.start < h.First {
			h.First = o.start
		}

		h.Last = max(h.Last, o.start)
		h.End = max(h.End, o.end)

		hasRoute[o.route] = true
		hasMinute[o.start.Truncate(time.Minute)] = true
	}

	for _, o := range e.actual {
		if hasRoute[o.route] && hasMinute[o.start.Truncate(time.Minute)] && h.First <= o.start && o.start <= h.Last {
			h.Requests++
		}
	}
	return h
}
