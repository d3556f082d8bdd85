package pipeline_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
)

// aggregatePoints aggregates the points of one gauge or cumulative histogram.
func aggregatePoints[P proto.Message](t require.TestingT, method string, points ...P) (merged []P) {
	metric := &metricsv1.Metric{Name: "m"}
	switch points := any(points).(type) {
	case []*metricsv1.NumberDataPoint:
		metric.Data = &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: points}}
	case []*metricsv1.HistogramDataPoint:
		metric.Data = &metricsv1.Metric_Histogram{Histogram: &metricsv1.Histogram{AggregationTemporality: cumulativeTemporality, DataPoints: points}}
	case []*metricsv1.ExponentialHistogramDataPoint:
		metric.Data = &metricsv1.Metric_ExponentialHistogram{
			ExponentialHistogram: &metricsv1.ExponentialHistogram{AggregationTemporality: cumulativeTemporality, DataPoints: points},
		}
	}

	s := otlp.SignalMetrics
	in := &metricsv1.MetricsData{ResourceMetrics: []*metricsv1.ResourceMetrics{{ScopeMetrics: []*metricsv1.ScopeMetrics{{Metrics: []*metricsv1.Metric{metric}}}}}}
	out := &pipeline.Output{}
	set := load(t, stages(s, "{aggregate: {drop: [pod], gauge: "+method+"}}"))
	require.NoError(t, set.Run(pipeline.Input{Signal: s, Payload: encode(t, in), Items: len(points)}, out))
	each(decode(t, s, out.Parts[0].Payload).ProtoReflect(), func(m protoreflect.Message) {
		if p, ok := m.Interface().(P); ok {
			merged = append(merged, p)
		}
	})
	return merged
}

func merge[P proto.Message](t require.TestingT, method string, points ...P) P {
	merged := aggregatePoints(t, method, points...)
	require.Len(t, merged, 1)
	return merged[0]
}

func intPoint(n int64) *metricsv1.NumberDataPoint {
	return &metricsv1.NumberDataPoint{StartTimeUnixNano: 5, TimeUnixNano: 9, Value: &metricsv1.NumberDataPoint_AsInt{AsInt: n}}
}

func doublePoint(v float64) *metricsv1.NumberDataPoint {
	return &metricsv1.NumberDataPoint{StartTimeUnixNano: 4, TimeUnixNano: 9, Value: &metricsv1.NumberDataPoint_AsDouble{AsDouble: v}}
}

func TestMergeNumbers(t *testing.T) {
	dropped := &metricsv1.NumberDataPoint{StartTimeUnixNano: 3, TimeUnixNano: 9, Flags: 1}
	for name, c := range map[string]struct {
		how    string
		points []*metricsv1.NumberDataPoint
		want   *metricsv1.NumberDataPoint
	}{
		"sum":                      {"sum", []*metricsv1.NumberDataPoint{intPoint(1), intPoint(-3), intPoint(7)}, intPoint(5)},
		"overflow":                 {"sum", []*metricsv1.NumberDataPoint{intPoint(math.MaxInt64), intPoint(1)}, doublePoint(math.MaxInt64 + 1.0)},
		"negative overflow":        {"sum", []*metricsv1.NumberDataPoint{intPoint(math.MinInt64), intPoint(-1)}, doublePoint(math.MinInt64 - 1.0)},
		"integer and double":       {"sum", []*metricsv1.NumberDataPoint{intPoint(1), doublePoint(0.5)}, doublePoint(1.5)},
		"last":                     {"last", []*metricsv1.NumberDataPoint{intPoint(3), intPoint(1), intPoint(2)}, intPoint(2)},
		"min":                      {"min", []*metricsv1.NumberDataPoint{intPoint(3), intPoint(1), intPoint(2)}, intPoint(1)},
		"max":                      {"max", []*metricsv1.NumberDataPoint{intPoint(3), doublePoint(3.5), intPoint(2)}, doublePoint(3.5)},
		"mean":                     {"mean", []*metricsv1.NumberDataPoint{intPoint(1), intPoint(2), intPoint(6)}, doublePoint(3)},
		"some values not recorded": {"mean", []*metricsv1.NumberDataPoint{dropped, intPoint(1), dropped, intPoint(2)}, doublePoint(1.5)},
		"no value recorded":        {"sum", []*metricsv1.NumberDataPoint{dropped, dropped}, dropped},
		"unknown start time":       {"sum", []*metricsv1.NumberDataPoint{intPoint(1), {TimeUnixNano: 9}}, intPoint(1)},
	} {
		got := merge(t, c.how, c.points...)
		start := c.points[0].StartTimeUnixNano
		for _, p := range c.points {
			start = min(start, p.StartTimeUnixNano)
		}
		require.Equal(t, start, got.StartTimeUnixNano, name)
		require.Equal(t, uint64(9), got.TimeUnixNano, name)
		require.Equal(t, c.want.Value, got.Value, name)
		require.Equal(t, c.want.Flags, got.Flags, name)
	}
}

// bin returns the histogram of values, none of which may equal a bound.
func bin(bounds, values []float64) *metricsv1.HistogramDataPoint {
	h := &metricsv1.HistogramDataPoint{Count: uint64(len(values)), ExplicitBounds: bounds, BucketCounts: make([]uint64, len(bounds)+1)}
	sum, lowest, highest := 0.0, math.Inf(1), math.Inf(-1)
	for _, v := range values {
		i := 0
		for i < len(bounds) && v > bounds[i] {
			i++
		}
		h.BucketCounts[i]++
		sum, lowest, highest = sum+v, min(lowest, v), max(highest, v)
	}
	if len(values) > 0 {
		h.Min, h.Max = &lowest, &highest
	}

	h.Sum = &sum
	return h
}

func TestMergeHistogramsKeepsCommonBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all := []float64{-2, 0, 1, 5, 10}
		var points []*metricsv1.HistogramDataPoint
		var values []float64
		common := all
		for range rapid.IntRange(1, 4).Draw(t, "points") {
			var bounds, left []float64
			has := map[float64]bool{}
			for _, b := range all {
				if rapid.IntRange(0, 3).Draw(t, "bound") > 0 {
					bounds, has[b] = append(bounds, b), true
				}
			}

			for _, b := range common {
				if has[b] {
					left = append(left, b)
				}
			}

			common = left
			some := rapid.SliceOfN(rapid.SampledFrom([]float64{-3.5, -1.5, 0.5, 2.5, 7.5, 12.5}), 1, 9).Draw(t, "values")
			points, values = append(points, bin(bounds, some)), append(values, some...)
		}

		want := bin(common, values)
		if got := merge(t, "sum", points...); !proto.Equal(want, got) {
			require.Equal(t, want.String(), got.String())
		}
	})
}

func TestUnsetHistogramFieldsStayUnset(t *testing.T) {
	without := &metricsv1.HistogramDataPoint{Count: 2, StartTimeUnixNano: 7, Exemplars: []*metricsv1.Exemplar{{TimeUnixNano: 1}}}
	with := bin([]float64{1}, []float64{0.5, 3})
	with.StartTimeUnixNano, with.Exemplars = 6, []*metricsv1.Exemplar{{TimeUnixNano: 2}}
	got := merge(t, "sum", with, without)
	want := &metricsv1.HistogramDataPoint{Count: 4, StartTimeUnixNano: 6, Exemplars: []*metricsv1.Exemplar{{TimeUnixNano: 2}, {TimeUnixNano: 1}}}
	require.Equal(t, want.String(), got.String())
}

func TestRejectedPointChangesNothing(t *testing.T) {
	for name, bad := range map[string]*metricsv1.HistogramDataPoint{
		"decreasing bounds": {Count: 1, ExplicitBounds: []float64{2, 1}, BucketCounts: []uint64{1, 0, 0}},
		"NaN bound":         {Count: 1, ExplicitBounds: []float64{math.NaN()}, BucketCounts: []uint64{1, 0}},
		"too few buckets":   {Count: 1, ExplicitBounds: []float64{1}, BucketCounts: []uint64{1}},
		"count mismatch":    {Count: 2, ExplicitBounds: []float64{1}, BucketCounts: []uint64{1, 0}},
		"count overflow":    {Count: math.MaxUint64, ExplicitBounds: []float64{1}, BucketCounts: []uint64{math.MaxUint64, 0}},
	} {
		good := bin([]float64{1}, []float64{0.5})
		bad.TimeUnixNano = 9
		good.TimeUnixNano = 9
		got := aggregatePoints(t, "sum", good, bad)
		require.Len(t, got, 2, name)
		require.Equal(t, good.String(), got[0].String(), name)
	}
}

type side = metricsv1.ExponentialHistogramDataPoint_Buckets

// Test values are bucket indexes at the scale finest.
const finest = 8

// bucketsOf sorts values into the buckets of a scale.
func bucketsOf(scale int32, values []int32) *side {
	if len(values) == 0 {
		return nil
	}

	low, high := int32(math.MaxInt32), int32(math.MinInt32)
	for _, v := range values {
		low, high = min(low, v>>(finest-scale)), max(high, v>>(finest-scale))
	}

	b := &side{Offset: low, BucketCounts: make([]uint64, high-low+1)}
	for _, v := range values {
		b.BucketCounts[v>>(finest-scale)-low]++
	}
	return b
}

func exponentialOf(scale int32, zero uint64, positive, negative []int32) *metricsv1.ExponentialHistogramDataPoint {
	return &metricsv1.ExponentialHistogramDataPoint{
		Scale: scale, Count: zero + uint64(len(positive)+len(negative)), ZeroCount: zero,
		Positive: bucketsOf(scale, positive), Negative: bucketsOf(scale, negative),
	}
}

func TestMergeExponentialHistograms(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var points []*metricsv1.ExponentialHistogramDataPoint
		var positive, negative []int32
		zero, scale := uint64(0), int32(finest)
		values := rapid.SliceOfN(rapid.OneOf(rapid.Int32Range(-300, 300), rapid.Int32Range(-1<<14, 1<<14)), 0, 9)
		for range rapid.IntRange(1, 4).Draw(t, "points") {
			s := rapid.Int32Range(-9, finest).Draw(t, "scale")
			p, n, z := values.Draw(t, "positive"), values.Draw(t, "negative"), rapid.Uint64Range(0, 3).Draw(t, "zero")
			points = append(points, exponentialOf(s, z, p, n))
			positive, negative, zero, scale = append(positive, p...), append(negative, n...), zero+z, min(scale, s)
		}

		got := merge(t, "sum", points...)
		require.LessOrEqual(t, got.Scale, scale)
		if got.Scale < scale { // allowed only to meet the bucket limit
			finer := exponentialOf(got.Scale+1, zero, positive, negative)
			require.Greater(t, max(len(finer.GetPositive().GetBucketCounts()), len(finer.GetNegative().GetBucketCounts())), 160)
		}

		want := exponentialOf(got.Scale, zero, positive, negative)
		require.Equal(t, want.String(), got.String())
	})
}

func TestMergeUsesWidestZeroBucket(t *testing.T) {
	narrow := exponentialOf(0, 1, []int32{-3 << finest, -1 << finest, 0, 2 << finest}, []int32{-2 << finest})
	wide := exponentialOf(0, 5, []int32{4 << finest}, nil)
	wide.ZeroThreshold = 0.75 // within the bucket (0.5, 1]
	got := merge(t, "sum", narrow, wide)
	require.EqualValues(t, 12, got.Count)
	require.EqualValues(t, 9, got.ZeroCount, "includes the buckets up to 1")
	require.Equal(t, 1.0, got.ZeroThreshold)
	require.Equal(t, (&side{Offset: 0, BucketCounts: []uint64{1, 0, 1, 0, 1}}).String(), got.Positive.String())
	require.Nil(t, got.Negative)
}

func TestPointsWithAttributesOfDifferentTypesStaySeparate(t *testing.T) {
	var points []*metricsv1.NumberDataPoint
	for _, v := range []*commonv1.AnyValue{number(1), {Value: &commonv1.AnyValue_DoubleValue{DoubleValue: 1}}, text("1"), number(1)} {
		p := intPoint(1)
		p.Attributes = []*commonv1.KeyValue{pair("shard", v)}
		points = append(points, p)
	}
	require.Len(t, aggregatePoints(t, "sum", points...), 3)
}
