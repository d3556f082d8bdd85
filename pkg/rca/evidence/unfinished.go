package evidence

import (
	"slices"

	"github.com/triflow/triflow/pkg/otlp"
)

// Unfinished returns the sampled traces in which a service began a request in r, and had not ended it by the end of r. A
// request has no span until it ends, so the spans of its completed steps lack their parent. A proxy has no such steps, so
// those of the services behind it count too.
func (s *Snapshot) Unfinished(service string, r Range, behind ...string) (traces []*Trace) {
	for i := range s.Traces {
		t := &s.Traces[i]
		if !r.Contains(t.Start) {
			continue
		}

		var hasBegun, hasEnded bool

		for j := range t.Spans {
			span := &t.Spans[j]
			isRequest := span.Kind == int(otlp.KindServer) || span.Kind == int(otlp.KindConsumer)

			if span.Entity == service {
				hasBegun = hasBegun || isRequest || span.Orphan
				hasEnded = hasEnded || isRequest && t.End(span) <= r.End
			} else if span.Orphan && !isRequest && slices.Contains(behind, span.Entity) {
				hasBegun = true
			}
		}

		if hasBegun && !hasEnded {
			traces = append(traces, t)
		}
	}
	return traces
}

// End returns the end of a span of t.
func (t *Trace) End(s *Span) Time { return t.Start.Add(s.Offset + s.Duration) }

// Concurrency is the number of requests or statements that a server has in progress, according to one of its gauges.
type Concurrency struct {
	Series *Series
	// Before and During are the highest readings before and in a range.
	Before, During float64
}

// Concurrency returns the gauge of an entity that has the highest reading in r. It reports false if none has a reading.
func (s *Snapshot) Concurrency(entity string, baseline []Range, r Range) (highest Concurrency, isMeasured bool) {
	for i := range s.Series {
		gauge := &s.Series[i]
		if gauge.Entity != entity || gauge.Signal != "" || !gauge.MetricMeaning().InProgress {
			continue
		}

		if from, to := gauge.Bounds(r); from < to && (!isMeasured || gauge.highest(r) > highest.During) {
			highest = Concurrency{Series: gauge, Before: gauge.highest(baseline...), During: gauge.highest(r)}
			isMeasured = true
		}
	}
	return highest, isMeasured
}

// highest returns the highest value of s in some ranges, and at least 0.
func (s *Series) highest(ranges ...Range) (value float64) {
	for _, r := range ranges {
		if from, to := s.Bounds(r); from < to {
			value = max(value, slices.Max(s.Values[from:to]))
		}
	}
	return value
}
