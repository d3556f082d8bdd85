package sequence

import (
	"container/list"
	"time"
)

// Set tracks a bounded number of streams. It evicts the least recently used, whose open holes count
// as lost. K identifies a stream and must include the tenant. O is the stream's latest sender, to
// which timed-out gaps are attributed.
//
// A Set is not safe for concurrent use.
type Set[K comparable, O any] struct {
	limits  Limits
	streams int
	first   time.Time // time of the first batch
	known   map[K]*list.Element
	recent  *list.List // of *stream[K, O], most recent first
	totals  Totals
}

type stream[K comparable, O any] struct {
	key     K
	owner   O
	tracker Tracker
}

// Totals holds the cumulative findings of all streams.
type Totals struct {
	Findings
	// Streams is the number currently tracked.
	Streams int
	Evicted uint64
}

// Expired holds the timed-out gaps of one stream.
type Expired[K comparable, O any] struct {
	Key   K
	Owner O
	Findings
}

// NewSet returns a Set with capacity for the given number of streams, at least 1.
func NewSet[K comparable, O any](limits Limits, streams int) *Set[K, O] {
	return &Set[K, O]{limits: limits, streams: streams, known: map[K]*list.Element{}, recent: list.New()}
}

// Observe records a batch of count numbers starting at first.
func (s *Set[K, O]) Observe(now time.Time, key K, owner O, first, count uint64) Findings {
	e, ok := s.known[key]
	if ok {
		s.recent.MoveToFront(e)
	} else {
		if len(s.known) >= s.streams {
			s.totals.Evicted++
			oldest := s.recent.Remove(s.recent.Back()).(*stream[K, O])
			delete(s.known, oldest.key)
			s.totals.Add(Findings{Gap: oldest.tracker.dropAll()})
		}

		e = s.recent.PushFront(&stream[K, O]{key: key, tracker: Tracker{limits: s.newStreamLimits(now)}})
		s.known[key] = e
	}

	st := e.Value.(*stream[K, O])
	st.owner = owner
	f := st.tracker.Observe(now, first, count)
	s.totals.Add(f)
	return f
}

// newStreamLimits disables initial gaps if the set is new or has evicted streams, because the
// stream's start may have been received earlier.
func (s *Set[K, O]) newStreamLimits(now time.Time) Limits {
	if s.first.IsZero() {
		s.first = now
	}

	l := s.limits
	if s.totals.Evicted > 0 || now.Sub(s.first) < l.Wait {
		l.MaxInitialGap = 0
	}
	return l
}

// Expire returns the gaps that have timed out. Call it at least every few seconds.
func (s *Set[K, O]) Expire(now time.Time) []Expired[K, O] {
	var expired []Expired[K, O]
	for e := s.recent.Front(); e != nil; e = e.Next() {
		st := e.Value.(*stream[K, O])
		if f := st.tracker.Expire(now); f.Gap > 0 {
			expired = append(expired, Expired[K, O]{st.key, st.owner, f})
			s.totals.Add(f)
		}
	}
	return expired
}

// Owner returns the latest sender of a stream and whether the stream is tracked.
func (s *Set[K, O]) Owner(key K) (owner O, tracked bool) {
	e, ok := s.known[key]
	if !ok {
		return owner, false
	}
	return e.Value.(*stream[K, O]).owner, true
}

// Totals returns the cumulative findings.
func (s *Set[K, O]) Totals() Totals {
	t := s.totals
	t.Streams = len(s.known)
	return t
}
