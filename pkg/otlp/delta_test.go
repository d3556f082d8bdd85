package otlp_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/triflow/triflow/pkg/otlp"
)

func TestNegativeDeltaOfMonotonicSumIsRejected(t *testing.T) {
	const counter = `"sum":{"isMonotonic":true,"aggregationTemporality":1,`
	for _, c := range []struct{ name, data, point, field string }{
		{"integer", counter, `"asInt":"-3"`, "as_int"},
		{"double", counter, `"asDouble":-0.5`, "as_double"},
		{"infinity", counter, `"asDouble":"-Infinity"`, "as_double"},
		{"negative zero", counter, `"asDouble":-0.0`, ""},
		{"no recorded value", counter, `"asInt":"-1","flags":1`, ""},
		{"up-down counter", `"sum":{"aggregationTemporality":1,`, `"asInt":"-3"`, ""},
		{"cumulative", `"sum":{"isMonotonic":true,"aggregationTemporality":2,`, `"asInt":"-3"`, ""},
		{"gauge", `"gauge":{`, `"asInt":"-3"`, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			var m metricsv1.MetricsData
			require.NoError(t, protojson.Unmarshal([]byte(`{"resourceMetrics":[{"scopeMetrics":[{"metrics":[
				{"name":"first",`+counter+`"dataPoints":[{"asInt":"1"}]}},
				{"name":"orders",`+c.data+`"dataPoints":[{"asInt":"22"},{`+c.point+`}]}}]}]}]}`), &m))
			r := scanned(t, otlp.SignalMetrics, &m)
			if c.field == "" {
				require.Zero(t, r.Rejected)
				return
			}
			require.Equal(t, 1, r.Rejected)
			require.Equal(t, "resource_metrics[0].scope_metrics[0].metrics[1].sum.data_points[1]."+c.field+
				`: metric "orders": negative, want at least 0 for a delta of a monotonic sum`, r.Message(false))
			var kept otlp.Request
			require.NoError(t, kept.Scan(otlp.SignalMetrics, r.Sanitized(), nil))
			require.Equal(t, 2, kept.Items)
			require.Zero(t, kept.Rejected)
		})
	}
}
