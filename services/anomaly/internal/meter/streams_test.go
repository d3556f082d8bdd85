package meter

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
)

// onlyStream returns the single stream of m.
func onlyStream(t require.TestingT, m *Meter) *Stream {
	streams := slices.Collect(m.Streams(""))
	require.Len(t, streams, 1)
	return streams[0]
}

func TestNonFiniteValuesAndGapsAreOnlyRecorded(t *testing.T) {
	g := &metricsv1.Gauge{}
	for i, v := range []float64{1, math.NaN(), math.Inf(1), math.Inf(-1), 2, 0} {
		g.DataPoints = append(g.DataPoints, number(0, int64(10+i), v))
	}
	g.DataPoints[5].Flags = 1
	m := New(testLimits)
	samples, recorded, ignored := read(m, request(&metricsv1.Metric{Name: "lb.limit", Data: &metricsv1.Metric_Gauge{Gauge: g}}))
	require.Len(t, samples, 2)
	require.Equal(t, 6, recorded)
	require.Zero(t, ignored)
	s := onlyStream(t, m)
	require.Equal(t, Stats{Finite: 2, NonFinite: 3, Gaps: 1, Mean: 1.5}, s.Stats)
	require.True(t, math.IsNaN(s.Points()[1].Number.Float()))
	require.True(t, s.Points()[5].Gap)
}

func TestMeanDoesNotOverflow(t *testing.T) {
	m := New(testLimits)
	for i, v := range []float64{math.MaxFloat64, math.MaxFloat64, -math.MaxFloat64} {
		read(m, request(&metricsv1.Metric{Name: "g", Data: &metricsv1.Metric_Gauge{
			Gauge: &metricsv1.Gauge{DataPoints: []*metricsv1.NumberDataPoint{number(0, int64(10+i), v)}},
		}}))
	}
	require.InEpsilon(t, math.MaxFloat64/3, onlyStream(t, m).Stats.Mean, 1e-9)
}

func TestNonFiniteTotalIsSkipped(t *testing.T) {
	m := New(testLimits)
	for i, v := range []float64{5, math.NaN(), 7} {
		read(m, request(sum(cumulative, number(1, int64(10+i), v))))
	}
	s := onlyStream(t, m)
	require.EqualValues(t, 1, s.Stats.NonFinite)
	require.Equal(t, 2.0, s.Points()[2].DeltaSum, "the delta must be relative to the last finite total")
}

// totals returns a cumulative exponential histogram.
func totals(points ...*metricsv1.ExponentialHistogramDataPoint) *metricsv1.Metric {
	return &metricsv1.Metric{Name: "rpc.duration", Unit: "ms", Data: &metricsv1.Metric_ExponentialHistogram{
		ExponentialHistogram: &metricsv1.ExponentialHistogram{AggregationTemporality: cumulative, DataPoints: points},
	}}
}

func exponentialPoint(start, at int64, scale, offset int32, sum float64, zero uint64, buckets ...uint64) *metricsv1.ExponentialHistogramDataPoint {
	p := &metricsv1.ExponentialHistogramDataPoint{
		StartTimeUnixNano: uint64(start * second), TimeUnixNano: uint64(at * second), Scale: scale, Sum: &sum, ZeroCount: zero, Count: zero,
		Positive: &metricsv1.ExponentialHistogramDataPoint_Buckets{Offset: offset, BucketCounts: buckets},
	}
	for _, n := range buckets {
		p.Count += n
	}
	return p
}

func TestExponentialHistogramAcrossResetsAndScales(t *testing.T) {
	m := New(testLimits)
	samples, recorded, _ := read(m, request(totals( // out of order within the request
		exponentialPoint(100, 120, 3, 0, 30, 2, 6, 7),
		exponentialPoint(100, 110, 3, 0, 20, 1, 4, 5),
		exponentialPoint(121, 130, 20, 1<<20-1, 3, 0, 2),
		exponentialPoint(121, 140, 10, 1023, 9, 0, 5),
		exponentialPoint(121, 150, 10, 1023, 9, 0, 5),
	)))
	require.Equal(t, 5, recorded)
	var counts []uint64
	var sums, rates []float64
	s := onlyStream(t, m)
	for _, p := range s.Points() {
		counts, sums = append(counts, p.DeltaCount), append(sums, p.DeltaSum)
		require.Equal(t, p.At == 110*second, p.First)
		require.Equal(t, p.At == 130*second, p.Reset)
		require.Equal(t, !p.First, p.HasDelta && p.HasDeltaSum)
	}
	require.Equal(t, []uint64{0, 5, 2, 3, 0}, counts)
	require.Equal(t, []float64{0, 10, 3, 6, 0}, sums)
	for _, r := range samples {
		if r.Name == "rpc.duration.rate" {
			rates = append(rates, r.Value)
		}
	}
	require.Equal(t, []float64{0.5, 2.0 / 9, 0.3, 0}, rates)
	require.EqualValues(t, 1, s.Stats.Resets)
	require.EqualValues(t, 20, s.head.distributions.all.Count)
	require.EqualValues(t, 2, s.head.distributions.all.Exponential.Zero)
}

func TestNonFiniteSumKeepsCount(t *testing.T) {
	m := New(testLimits)
	read(m, request(totals(exponentialPoint(1, 10, 0, 0, 1, 0, 2), exponentialPoint(1, 20, 0, 0, math.NaN(), 0, 5))))
	s := onlyStream(t, m)
	require.True(t, s.Points()[1].NonFinite)
	require.EqualValues(t, 3, s.Points()[1].DeltaCount)
	require.False(t, s.Points()[1].HasDeltaSum)
}

func TestIdentitySeparatesStreams(t *testing.T) {
	m := New(testLimits)
	total := func() *metricsv1.Metric { return sum(cumulative, number(1, 10, 5)) }
	inMilliseconds := total()
	inMilliseconds.Unit = "ms"
	otherScope := request(total())
	otherScope.ResourceMetrics[0].ScopeMetrics[0].Scope = &commonv1.InstrumentationScope{Name: "another"}
	for _, req := range []*collectorv1.ExportMetricsServiceRequest{
		request(total()), request(sum(deltaTemporality, number(1, 10, 5))), request(inMilliseconds), otherScope,
	} {
		_, _, ignored := read(m, req)
		require.Zero(t, ignored)
	}
	require.Len(t, slices.Collect(m.Streams("")), 4)
}

func TestResetAtUnknownTimeHasNoRate(t *testing.T) {
	samples, recorded, _ := read(New(testLimits), request(totals(
		exponentialPoint(100, 110, 3, 0, 20, 1, 4, 5),
		exponentialPoint(100, 120, 3, 0, 2, 0, 1),
	)))
	require.Equal(t, 2, recorded)
	require.Empty(t, samples)
}
