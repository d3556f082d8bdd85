package metricstore

import (
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
)

// totals make of what was added since the last point of a series what PromQL wants: a total. It goes on from the last
// sample in the store, so that a restart is no reset, and a delta that comes again is known by its time.
type totals struct {
	// recall reads the last sample of a series.
	recall func(labels.Labels) total
	// max bounds last, which is read again from the store beyond it.
	max  int
	last map[string]total // by labels
	key  []byte
}

// total is a sample: a number or a distribution, at a time in Unix ms.
type total struct {
	at           int64
	value        float64
	distribution *histogram.FloatHistogram
	first        bool // none came before it
}

// after gives the total with a delta added; fresh is false if the total has it, or a later one.
func (s *totals) after(ls labels.Labels, t int64, v float64, h *histogram.Histogram) (next total, fresh bool) {
	s.key = ls.Bytes(s.key[:0])
	was, known := s.last[string(s.key)]
	if !known {
		was = s.recall(ls)
	}
	next = total{at: t, value: was.value + v, first: was.at == 0}
	if h != nil {
		next.value, next.distribution = 0, h.ToFloat(nil)
		next.distribution.CounterResetHint = histogram.UnknownCounterReset
		if was.distribution != nil && !value.IsStaleNaN(h.Sum) {
			// Without a common scheme of buckets it begins again, which is a reset.
			if sum, _, _, err := was.distribution.Copy().Add(next.distribution); err == nil {
				next.distribution = sum
			}
		}
	}
	return next, t > was.at
}

// set notes that a total is in the store. A gap is none.
func (s *totals) set(ls labels.Labels, t total) {
	if value.IsStaleNaN(t.value) || t.distribution != nil && value.IsStaleNaN(t.distribution.Sum) {
		return
	}
	if s.last == nil || len(s.last) >= s.max {
		s.last = make(map[string]total)
	}
	s.last[string(ls.Bytes(s.key[:0]))] = t
}

// forget lets all totals be read again, since what is in the store is not known any more.
func (s *totals) forget() { s.last = nil }
