package watermark

import (
	"slices"

	"github.com/triflow/triflow/pkg/eventtime"
)

const (
	// alignment is the difference between clocks that is too small to cause an anomaly.
	alignment = 2 * int64(eventtime.Step)
	// changePeriod is how long the start or stop of a replica is reported.
	changePeriod = maxSilence + minSilence
)

// Interval is the closed interval [From, To] of event time.
type Interval struct{ From, To int64 }

// Intervals is a set of disjoint intervals.
type Intervals []Interval

// Covers reports whether the set contains all of [from, to].
func (s Intervals) Covers(from, to int64) bool {
	return slices.ContainsFunc(s, func(i Interval) bool { return i.From <= from && to <= i.To })
}

// With returns the union of the set and an interval. It does not modify s.
func (s Intervals) With(added Interval) (union Intervals) {
	for _, i := range s {
		if i.To < added.From || i.From > added.To {
			union = append(union, i)
		} else {
			added = Interval{min(i.From, added.From), max(i.To, added.To)}
		}
	}
	return append(union, added)
}

// unaligned returns, for each recent start or stop of a replica, the interval between the times of
// that change on the slowest and the fastest clock. Its windows mix data from before and after the
// load was redistributed.
func (s *service) unaligned(frontier int64) (out Intervals) {
	delays := make([]int64, 0, typicalReplicas)
	changes := make([]int64, 0, typicalReplicas)
	newest := s.newest().last
	for _, sender := range s.senders {
		first, last, delay := sender.first, sender.last, sender.anchor.delay()
		if !sender.realTime() || frontier-last.Received > changePeriod || delay > maxLateness {
			continue
		}

		delays = append(delays, delay)
		if frontier-first.Received <= changePeriod {
			changes = append(changes, min(first.Latest+delay, first.Received))
		}
		if newest.Received-last.Received > sender.silenceTimeout() {
			changes = append(changes, last.Received)
		}
	}
	if len(changes) == 0 {
		return nil
	}
	if least, most := slices.Min(delays), slices.Max(delays); most-least > alignment {
		for _, at := range changes {
			out = out.With(Interval{at - most - alignment, at - least + alignment})
		}
	}
	return out
}
