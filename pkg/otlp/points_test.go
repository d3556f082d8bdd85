package otlp_test

import (
	"math"

	"github.com/stretchr/testify/require"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
)

// requireSameData compares the view of a metric with its decoded form.
func requireSameData(t require.TestingT, want *metricsv1.Metric, v *otlp.Metrics, got *otlp.Metric) {
	kind := otlp.MetricNone
	switch data := want.GetData().(type) {
	case *metricsv1.Metric_Gauge:
		kind = otlp.MetricGauge
		requireSameDataPoints(t, data.Gauge.GetDataPoints(), v, got)
	case *metricsv1.Metric_Sum:
		kind = otlp.MetricSum
		requireSameDataPoints(t, data.Sum.GetDataPoints(), v, got)
	case *metricsv1.Metric_Histogram:
		kind = otlp.MetricHistogram
		requireSameDataPoints(t, data.Histogram.GetDataPoints(), v, got)
	case *metricsv1.Metric_ExponentialHistogram:
		kind = otlp.MetricExponential
		requireSameDataPoints(t, data.ExponentialHistogram.GetDataPoints(), v, got)
	case *metricsv1.Metric_Summary:
		kind = otlp.MetricSummary
		requireSameDataPoints(t, data.Summary.GetDataPoints(), v, got)
	default:
		require.Zero(t, got.Points)
	}
	require.Equal(t, kind, got.Kind)
}

func requireSameDataPoints[P proto.Message](t require.TestingT, want []P, v *otlp.Metrics, parent *otlp.Metric) {
	require.Len(t, v.PointsOf(parent), len(want))
	for i, p := range v.PointsOf(parent) {
		require.Zero(t, p.Violation)
		got := want[i].ProtoReflect().New().Interface()
		require.NoError(t, proto.Unmarshal(v.BytesOf(p.Raw), got))
		require.True(t, proto.Equal(want[i], got), "point %d: want %v, got %v", i, want[i], got)
	}
}

// requireSameFloat compares bits, as NaN is not equal to itself.
func requireSameFloat(t require.TestingT, want, got float64) {
	require.Equal(t, math.Float64bits(want), math.Float64bits(got))
}
