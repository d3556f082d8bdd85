package snapshot

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

func TestDropsAreTheIntervalsInWhichAnSDKLostSpans(t *testing.T) {
	full := attrs{"error.type": "queue_full"}
	want := []evidence.Drop{{Entity: "web", Range: evidence.Range{Start: 10_000, End: 30_000}}}

	for name, c := range map[string]struct {
		in   *evidencev1.Series
		want []evidence.Drop
	}{
		"rate":       {&evidencev1.Series{Name: "otel.sdk.processor.span.processed", Attributes: full, Rate: true, Values: []float64{0, 2, 1, 0}}, want},
		"Prometheus": {&evidencev1.Series{Name: "otel_sdk_exporter_span_exported_total", Attributes: attrs{"error_type": "timeout"}, Values: []float64{5, 7, 8, 8}}, want},
		"no error":   {&evidencev1.Series{Name: "otel.sdk.processor.span.processed", Rate: true, Values: []float64{1, 1, 1, 1}}, nil},
		"logs":       {&evidencev1.Series{Name: "otel.sdk.processor.log.processed", Attributes: full, Rate: true, Values: []float64{1, 1, 1, 1}}, nil},
	} {
		c.in.Resource = &resource{ServiceId: "web"}
		c.in.Times = []int64{10_000, 20_000, 30_000, 40_000}

		s := NewSeries(evidencev1.Source_SOURCE_METRICS, c.in)
		s.Meaning = s.Resolve(semantics.Default())

		require.Equal(t, c.want, build(t, Input{Series: append(shop(), s)}).Drops, name)
	}
}
