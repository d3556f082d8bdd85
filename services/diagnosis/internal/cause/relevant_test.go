package cause

import (
	"testing"

	"github.com/stretchr/testify/require"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func TestAnomaliesWithoutARuleAreIgnored(t *testing.T) {
	const shift = anomalyv1.AnomalyKind_ANOMALY_KIND_LEVEL_SHIFT
	for _, tt := range []struct {
		name    string
		kind    anomalyv1.AnomalyKind
		value   float64
		ignored bool
	}{
		{Latency, shift, 0.3, false},
		{Latency, anomalyv1.AnomalyKind_ANOMALY_KIND_VARIANCE, 0.9, true},
		{TemplateRate, anomalyv1.AnomalyKind_ANOMALY_KIND_BURSTING_TEMPLATE, 0.3, false},
		{"cpu.utilization", shift, 0.9, false},
		{"cpu.utilization", shift, 0.3, true},
		{"queue.depth", shift, 9, false},
		{"queue.depth", shift, 0, true},
		{"queue.depth", anomalyv1.AnomalyKind_ANOMALY_KIND_MULTIVARIATE, 9, true},
	} {
		series := &anomalyv1.Series{Name: tt.name, Labels: map[string]string{"service": "pay"}}
		require.Equal(t, tt.ignored, Ignored(&anomalyv1.Anomaly{Series: series, Kind: tt.kind, Value: tt.value, Expected: 0.2}), tt)
	}
}
