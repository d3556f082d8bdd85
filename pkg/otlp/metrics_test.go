package otlp_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	collectormetricsv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
)

func metricsOf(metrics ...*metricsv1.Metric) *collectormetricsv1.ExportMetricsServiceRequest {
	return &collectormetricsv1.ExportMetricsServiceRequest{ResourceMetrics: []*metricsv1.ResourceMetrics{{
		Resource:     &resourcev1.Resource{Attributes: []*commonv1.KeyValue{text("service.name", "api")}},
		ScopeMetrics: []*metricsv1.ScopeMetrics{{Scope: &commonv1.InstrumentationScope{Name: "http"}, Metrics: metrics}},
	}}}
}

// everyKind returns a fully populated metric of each kind.
func everyKind() []*metricsv1.Metric {
	attributes := []*commonv1.KeyValue{text("http.route", "/cart"), integer("shard", 3)}
	exemplars := []*metricsv1.Exemplar{
		{TimeUnixNano: 5, Value: &metricsv1.Exemplar_AsInt{AsInt: -4}, TraceId: []byte("0123456789abcdef"), SpanId: []byte("01234567"), FilteredAttributes: attributes},
		{Value: &metricsv1.Exemplar_AsDouble{AsDouble: 0.5}, TraceId: []byte("short")},
	}
	const delta, cumulative = metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA, metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE
	buckets := func(offset int32, counts ...uint64) *metricsv1.ExponentialHistogramDataPoint_Buckets {
		return &metricsv1.ExponentialHistogramDataPoint_Buckets{Offset: offset, BucketCounts: counts}
	}
	return []*metricsv1.Metric{
		{Name: "queue", Unit: "1", Description: "waiting", Metadata: attributes, Data: &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: []*metricsv1.NumberDataPoint{
			{TimeUnixNano: 9, Value: &metricsv1.NumberDataPoint_AsDouble{AsDouble: 2.5}, Attributes: attributes, Exemplars: exemplars}, {TimeUnixNano: 9, Flags: 1},
		}}}},
		{Name: "sent", Data: &metricsv1.Metric_Sum{Sum: &metricsv1.Sum{AggregationTemporality: delta, IsMonotonic: true, DataPoints: []*metricsv1.NumberDataPoint{
			{StartTimeUnixNano: 1, TimeUnixNano: 9, Value: &metricsv1.NumberDataPoint_AsInt{AsInt: -7}, Attributes: attributes},
		}}}},
		{Name: "wait", Data: &metricsv1.Metric_Histogram{Histogram: &metricsv1.Histogram{AggregationTemporality: cumulative, DataPoints: []*metricsv1.HistogramDataPoint{
			{
				StartTimeUnixNano: 1, TimeUnixNano: 9, Count: 6, Sum: proto.Float64(3), Min: proto.Float64(0.1), Max: proto.Float64(2),
				BucketCounts: []uint64{1, 2, 3}, ExplicitBounds: []float64{0.5, 1}, Attributes: attributes, Exemplars: exemplars,
			},
		}}}},
		{Name: "size", Data: &metricsv1.Metric_ExponentialHistogram{ExponentialHistogram: &metricsv1.ExponentialHistogram{AggregationTemporality: delta, DataPoints: []*metricsv1.ExponentialHistogramDataPoint{
			{
				StartTimeUnixNano: 1, TimeUnixNano: 9, Count: 307, Sum: proto.Float64(-1), Scale: -2, ZeroCount: 1, ZeroThreshold: 0.25, Max: proto.Float64(8),
				Positive: buckets(-3, 300, 0, 4), Negative: buckets(2, 2), Attributes: attributes, Exemplars: exemplars,
			},
		}}}},
		{Name: "old", Data: &metricsv1.Metric_Summary{Summary: &metricsv1.Summary{DataPoints: []*metricsv1.SummaryDataPoint{
			{StartTimeUnixNano: 1, TimeUnixNano: 9, Count: 4, Sum: 10, Attributes: attributes, QuantileValues: []*metricsv1.SummaryDataPoint_ValueAtQuantile{{Quantile: 0.5, Value: 2}, {Quantile: 1, Value: 4}}},
		}}}},
		{Name: "bare"},
	}
}

func TestRejectsMetricWithTwoDataFields(t *testing.T) {
	body := wrap([]byte("\x0a\x01m\x2a\x02\x0a\x00\x3a\x02\x0a\x00"), 2, 2, 1)
	const want = "resource_metrics[0].scope_metrics[0].metrics[0].sum: metric has multiple data types at byte 13"
	require.EqualError(t, new(otlp.Request).Scan(otlp.SignalMetrics, body, nil), want)
	_, err := otlp.Split(otlp.SignalMetrics, body, otlp.Limits{})
	require.EqualError(t, err, want)
	_, err = otlp.Join(otlp.SignalMetrics, nil, body)
	require.EqualError(t, err, "request 1: "+want)
}

func TestUnpackedHistogramFields(t *testing.T) {
	fixed := func(num byte, low byte) []byte { return []byte{num<<3 | 1, low, 0, 0, 0, 0, 0, 0, 0} }
	point := slices.Concat(fixed(6, 4), []byte("\x32\x08\x05\x00\x00\x00\x00\x00\x00\x00"), fixed(7, 0), fixed(4, 9))
	exponential := []byte("\x42\x02\x10\x02\x42\x04\x12\x02\x03\x04\x42\x02\x08\x03\x21\x09\x00\x00\x00\x00\x00\x00\x00")
	var r otlp.Request
	require.NoError(t, r.Scan(otlp.SignalMetrics, wrap(slices.Concat(wrap(wrap(point, 1, 9), 2), wrap(wrap(exponential, 1, 10), 2)), 2, 1), nil))
	require.Equal(t, 2, r.Items)
	require.Zero(t, r.Rejected)
}

func TestInvalidMetricsAreRejectedOrRepaired(t *testing.T) {
	for name, c := range map[string]struct {
		change            func(*metricsv1.Metric)
		rejected, repairs int
	}{
		"valid":                {func(*metricsv1.Metric) {}, 0, 0},
		"unit":                 {func(m *metricsv1.Metric) { m.Unit = bad }, 0, 1},
		"metadata":             {func(m *metricsv1.Metric) { m.Metadata = []*commonv1.KeyValue{text("k", bad)} }, 0, 1},
		"too deep metadata":    {func(m *metricsv1.Metric) { m.Metadata = []*commonv1.KeyValue{{Key: "k", Value: nested(65)}} }, 1, 0},
		"inconsistent buckets": {func(m *metricsv1.Metric) { m.GetHistogram().DataPoints[0].Count = 5 }, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			histogram := everyKind()[2]
			histogram.GetHistogram().DataPoints[0].Exemplars = nil
			c.change(histogram)
			var r otlp.Request
			require.NoError(t, r.Scan(otlp.SignalMetrics, encodeInvalidUTF8(t, metricsOf(histogram)), nil))
			require.Equal(t, c.rejected, r.Rejected)
			require.Len(t, r.Repairs(), c.repairs)
		})
	}
}
