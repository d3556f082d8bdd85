// Package delta converts cumulative metrics to deltas.
//
// Points with the same start time form a sequence. A later start time is a reset:
//
//	total   10   15   2    5    5
//	start   s1   s1   s2   s2   s2
//	delta   ?    5    2    3    0
//
// The rules are:
//   - The first point of a stream has no delta.
//   - After a reset, the entire first total is the delta since the new start time.
//   - A decrease within a sequence is also a reset, with the total as the delta since the previous
//     point.
//   - A first point whose start equals its timestamp has no delta (OpenTelemetry metrics data
//     model, "Cumulative streams: handling unknown start time").
//
// The latest few sequences are tracked independently. This handles reordering around a restart, and
// two processes reporting the same stream. Within a sequence, deltas sum to the difference of the
// totals and are non-negative if the observations are.
package delta

import "slices"

// Total is a cumulative value.
type Total[T any] interface {
	// Since returns the increase over before, or false if the value was reset.
	Since(before T) (added T, ok bool)
}

// maxSequences limits the tracked sequences. The earliest is evicted first.
const maxSequences = 3

// Stream tracks one cumulative time series. The zero value is ready to use.
type Stream[T Total[T]] struct {
	open []sequence[T] // by start
}

// Clone returns an independent copy.
func (s *Stream[T]) Clone() Stream[T] { return Stream[T]{slices.Clone(s.open)} }

// sequence holds the latest point for one start time. Times are in Unix nanoseconds.
type sequence[T any] struct {
	start int64 // 0 if unknown
	at    int64
	total T
}

// Step is the result of converting one point.
type Step[T any] struct {
	Late  bool // duplicate or out of order; no other field is set
	Known bool // Delta is valid
	Reset bool
	Delta T
	From  int64 // start of the delta's interval in Unix ns
}

// Next converts one point. Times are in Unix nanoseconds, and start is 0 if unknown.
func (s *Stream[T]) Next(start, at int64, total T) Step[T] {
	if start > at {
		start = 0
	}
	q, reset := s.find(start)
	if q == nil {
		first := len(s.open) == 0
		s.begin(sequence[T]{start, at, total})
		if first || !reset {
			return Step[T]{}
		}
		return Step[T]{Known: start < at, Reset: true, Delta: total, From: start}
	}
	if at <= q.at {
		return Step[T]{Late: true}
	}
	last := *q
	q.start, q.at, q.total = max(last.start, start), at, total
	if added, ok := total.Since(last.total); ok {
		return Step[T]{Known: true, Delta: added, From: last.at}
	}
	return Step[T]{Known: true, Reset: true, Delta: total, From: last.at}
}

// find returns the sequence for start, or nil and whether start is later than all known ones. A
// point without a start continues the latest sequence. If that sequence has no start, so does any
// point that started before its last point.
func (s *Stream[T]) find(start int64) (q *sequence[T], reset bool) {
	if len(s.open) == 0 {
		return nil, false
	}
	latest := &s.open[len(s.open)-1]
	if start == 0 || latest.start == 0 && start < latest.at {
		return latest, false
	}
	for i := range s.open {
		if s.open[i].start == start {
			return &s.open[i], false
		}
	}
	return nil, start > latest.start
}

func (s *Stream[T]) begin(q sequence[T]) {
	at, _ := slices.BinarySearchFunc(s.open, q.start, func(o sequence[T], start int64) int { return int(min(1, max(-1, o.start-start))) })
	s.open = slices.Insert(s.open, at, q)
	if len(s.open) > maxSequences {
		s.open = slices.Delete(s.open, 0, 1)
	}
}
