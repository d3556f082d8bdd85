package facts

import (
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

// spanExportMetrics count the spans of an SDK by their outcome, according to the semantic conventions for SDK metrics.
var spanExportMetrics = []string{"otel_sdk_processor_span_processed", "otel_sdk_exporter_span_exported"}

func countsExportedSpans(name string) bool {
	return strings.HasPrefix(name, "otel") && slices.Contains(spanExportMetrics, strings.TrimSuffix(semantics.Normalize(name), "_total"))
}

// warnOfDroppedSpans adds a warning for each service whose SDK has lost spans in the period.
func (in *reading) warnOfDroppedSpans() {
	for i := range in.Metrics {
		m := &in.Metrics[i]
		hasError := m.Attributes["error.type"] != "" || m.Attributes["error_type"] != ""

		if hasError && countsExportedSpans(m.Name) && in.hasIncreased(m) {
			in.warn(fmt.Sprintf("The SDK of %s has dropped spans, so its counts are too low.", entity.ServiceName(m.Service)))
		}
	}
}

// hasIncreased reports whether a counter has increased in the period.
func (in *reading) hasIncreased(m *diff.Metric) bool {
	for i, t := range m.Times {
		isIncrease := m.IsRate && m.Values[i] > 0 || !m.IsRate && i > 0 && m.Values[i] > m.Values[i-1]

		if isIncrease && in.Period.Contains(t) {
			return true
		}
	}

	return false
}
