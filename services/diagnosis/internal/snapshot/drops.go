package snapshot

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// findDrops returns the periods in which the SDKs dropped spans, sorted by entity and start. It must be called before
// the series are attributed, which removes the metrics of the SDKs.
func findDrops(series []Series, entities *directory) (merged []evidence.Drop) {
	var drops []evidence.Drop
	for i := range series {
		if s := &series[i]; s.countsDroppedSpans() {
			drops = s.appendDrops(drops, entities.resolve(s.resource).Service.ID())
		}
	}

	slices.SortFunc(drops, func(a, b evidence.Drop) int {
		return cmp.Or(cmp.Compare(a.Entity, b.Entity), cmp.Compare(a.Range.Start, b.Range.Start))
	})

	for _, d := range drops {
		last := len(merged) - 1
		if last >= 0 && merged[last].Entity == d.Entity && d.Range.Start <= merged[last].Range.End {
			merged[last].Range.End = max(merged[last].Range.End, d.Range.End)
			continue
		}

		merged = append(merged, d)
	}
	return merged
}

// countsDroppedSpans reports whether s counts the spans that a processor or an exporter of an SDK has lost, by the
// semantic conventions for SDK metrics.
func (s *Series) countsDroppedSpans() bool {
	if s.Meaning == nil || !strings.HasPrefix(s.Name, "otel") || s.attr("error.type") == "" {
		return false
	}

	name := strings.TrimSuffix(semantics.Normalize(s.Name), "_total")
	return name == "otel_sdk_processor_span_processed" || name == "otel_sdk_exporter_span_exported"
}

// appendDrops appends a drop for each export interval in which the counter s rose.
func (s *Series) appendDrops(drops []evidence.Drop, entity string) []evidence.Drop {
	interval := max(baseline.Interval(s.Times), baseline.Resolution)

	for i, t := range s.Times {
		hasRisen := s.Values[i] > 0
		if !s.Rate {
			hasRisen = i > 0 && s.Values[i] > s.Values[i-1]
		}

		if hasRisen {
			drops = append(drops, evidence.Drop{Entity: entity, Range: evidence.Range{Start: t.Add(-interval), End: t}})
		}
	}
	return drops
}
