package meter

import (
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/anomaly/detect"
)

// Sample is a finite value of a Series.
type Sample struct {
	At     int64 // Unix ns
	Value  float64
	Weight float64 // number of observations, or 0 if unknown
}

// Series is a time series computed from a stream.
type Series struct {
	Name string
	Kind detect.Kind

	samples history
	expired int // the oldest samples, which exceed the limit but have not been removed yet
}

// Len returns the number of samples.
func (s *Series) Len() int { return s.samples.len - s.expired }

// Since returns a copy of the samples from the given time on, oldest first.
func (s *Series) Since(at int64) []Sample { return s.AppendSince(nil, at) }

// AppendSince appends the result of Since to dst, in time proportional to its length.
func (s *Series) AppendSince(dst []Sample, at int64) []Sample {
	first := len(dst)
	for h := s.samples; h.len > s.expired && h.top.at >= at; h.pop() {
		dst = append(dst, Sample{h.top.at, math.Float64frombits(h.top.value), math.Float64frombits(h.top.extra)})
		if h.top.at-h.step < at { // avoids decoding the predecessor
			break
		}
	}
	slices.Reverse(dst[first:])
	return dst
}

func (s *Series) add(x Sample) {
	s.samples.push(record{at: x.At, value: math.Float64bits(x.Value), extra: math.Float64bits(x.Weight)})
}

func (s *Series) removeAfter(at int64) {
	for s.samples.len > 0 && s.samples.top.at > at {
		s.samples.pop()
	}
	s.expired = min(s.expired, s.samples.len)
}

// trim expires all but the newest limit samples.
func (s *Series) trim(limit int) {
	if s.samples.overflows(limit) {
		s.samples.keep(max(limit, 1))
	}
	s.expired = max(0, s.samples.len-limit)
}
