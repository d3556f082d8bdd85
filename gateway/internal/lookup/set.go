package lookup

import (
	"iter"
	"slices"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
)

// Set is a TraceQL spanset: a group of spans from one trace.
type Set struct {
	// Spans holds ascending indexes into the trace and is never empty.
	Spans []int
	// Attributes holds grouping keys and aggregate values.
	Attributes []*commonv1.KeyValue
}

// With returns s with an added attribute, or s itself if value is nil.
func (s Set) With(name string, value *commonv1.AnyValue) Set {
	if value != nil {
		s.Attributes = slices.Concat(s.Attributes, []*commonv1.KeyValue{{Key: name, Value: value}})
	}
	return s
}

// Each returns a Query.Find function that collects all matching spans into one set.
func Each(match func(*Span) bool) func([]Span) []Set {
	return func(trace []Span) []Set {
		var found Set
		for i := range trace {
			if match(&trace[i]) {
				found.Spans = append(found.Spans, i)
			}
		}
		if found.Spans == nil {
			return nil
		}
		return []Set{found}
	}
}

// Spans yields the matching spans.
func (h *Hit) Spans() iter.Seq[*Span] {
	return func(yield func(*Span) bool) {
		for _, set := range h.Sets {
			for _, i := range set.Spans {
				if !yield(&h.All[i]) {
					return
				}
			}
		}
	}
}
