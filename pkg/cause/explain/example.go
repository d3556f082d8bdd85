package explain

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
)

// isOf returns a function that selects the spans of the own work of an entity, and of the calls to it.
func isOf(id string) func(*evidence.Span) bool {
	return func(span *evidence.Span) bool { return span.Peer == id || span.Entity == id && span.Peer == "" }
}

// allTraces returns the traces of a scene.
func allTraces(s *evidence.Snapshot) []*evidence.Trace {
	traces := make([]*evidence.Trace, len(s.Traces))
	for i := range s.Traces {
		traces[i] = &s.Traces[i]
	}

	return traces
}

// exampleOf returns a sampled span in r with the most frequent error among the spans that match, or nil. Within a trace,
// it prefers the error that says most. traces is sorted by start.
func exampleOf(traces []*evidence.Trace, r evidence.Range, matches func(*evidence.Span) bool) (*evidence.Trace, *evidence.Span) {
	type example struct {
		trace *evidence.Trace
		span  *evidence.Span
	}

	var examples []example

	counts, specificity := map[string]int{}, map[string]int{}

	for _, t := range traces {
		if t.Start > r.End {
			break
		}

		var best *evidence.Span

		for j := range t.Spans {
			span := &t.Spans[j]
			if span.Error == "" || !matches(span) || !r.Contains(t.Start.Add(span.Offset+span.Duration)) {
				continue
			}

			if _, isGraded := specificity[span.Error]; !isGraded {
				specificity[span.Error] = fact.Specificity(span.Error)
			}
			if best == nil || specificity[span.Error] >= specificity[best.Error] {
				best = span
			}
		}

		if best != nil {
			counts[best.Error]++
			examples = append(examples, example{t, best})
		}
	}

	if len(examples) == 0 {
		return nil, nil
	}

	found := slices.MaxFunc(examples, func(a, b example) int {
		return cmp.Or(
			cmp.Compare(oneIf(a.span.Failed), oneIf(b.span.Failed)), cmp.Compare(counts[a.span.Error], counts[b.span.Error]),
			cmp.Compare(oneIf(!a.trace.Dropped), oneIf(!b.trace.Dropped)),
		)
	})

	return found.trace, found.span
}
