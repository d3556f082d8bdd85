package metricstore

import (
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
)

// deltaAccumulator converts deltas to cumulative values. It resumes from the last stored sample, so
// a restart causes no counter reset and duplicate deltas are recognized by their timestamps.
type deltaAccumulator struct {
	// load reads the last stored sample of a series.
	load func(labels.Labels) total
	// max limits the size of the last cache, which is cleared when full.
	max  int
	last map[string]total // by labels
	key  []byte
}

// total is a cumulative float or histogram sample with a timestamp in Unix milliseconds.
type total struct {
	at           int64
	value        float64
	distribution *histogram.FloatHistogram
	first        bool // first sample of the series
}

// add returns the total after adding a delta. fresh is false if t is not after the last sample.
func (a *deltaAccumulator) add(ls labels.Labels, t int64, v float64, h *histogram.Histogram) (next total, fresh bool) {
	a.key = ls.Bytes(a.key[:0])
	prev, known := a.last[string(a.key)]
	if !known {
		prev = a.load(ls)
	}
	next = total{at: t, value: prev.value + v, first: prev.at == 0}
	if h != nil {
		next.value, next.distribution = 0, h.ToFloat(nil)
		next.distribution.CounterResetHint = histogram.UnknownCounterReset
		if prev.distribution != nil && !value.IsStaleNaN(h.Sum) {
			// Incompatible bucket layouts cause a counter reset.
			if sum, _, _, err := prev.distribution.Copy().Add(next.distribution); err == nil {
				next.distribution = sum
			}
		}
	}
	return next, t > prev.at
}

// set caches a stored total, ignoring staleness markers.
func (a *deltaAccumulator) set(ls labels.Labels, t total) {
	if value.IsStaleNaN(t.value) || t.distribution != nil && value.IsStaleNaN(t.distribution.Sum) {
		return
	}
	if a.last == nil || len(a.last) >= a.max {
		a.last = make(map[string]total)
	}
	a.last[string(ls.Bytes(a.key[:0]))] = t
}

// invalidate clears the cache after a failed write.
func (a *deltaAccumulator) invalidate() { a.last = nil }
