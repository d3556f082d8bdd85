package meter

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp/metricdata/metricdatatest"
)

const (
	second           = int64(1e9)
	latest           = 1_000_000 * second
	cumulative       = metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE
	deltaTemporality = metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA
)

var testLimits = Limits{Series: 100, Samples: 100, Points: 60}

type namedSample struct {
	Sample
	Name   string
	Kind   detect.Kind
	Labels map[string]string
}

// read returns the changed samples and the numbers of accepted and ignored points.
func read(m *Meter, req *collectorv1.ExportMetricsServiceRequest) (samples []namedSample, accepted, ignored int) {
	result := m.Read("", metricdatatest.FromProto(req), time.Unix(0, latest).Add(-eventtime.MaxSkew), func(s *Stream, from int64) {
		for _, series := range s.Series {
			for _, sample := range series.Since(from) {
				samples = append(samples, namedSample{sample, series.Name, series.Kind, s.Labels()})
			}
		}
	})
	for _, n := range result.Skipped {
		ignored += n
	}
	return samples, result.Accepted, ignored - result.Skipped[NotFinite]
}

func attribute(key, value string) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: value}}}
}

func request(metrics ...*metricsv1.Metric) *collectorv1.ExportMetricsServiceRequest {
	return &collectorv1.ExportMetricsServiceRequest{ResourceMetrics: []*metricsv1.ResourceMetrics{{
		Resource:     &resourcev1.Resource{Attributes: []*commonv1.KeyValue{attribute("service.name", "pay")}},
		ScopeMetrics: []*metricsv1.ScopeMetrics{{Metrics: metrics}},
	}}}
}

func number(start, at int64, value float64) *metricsv1.NumberDataPoint {
	return &metricsv1.NumberDataPoint{
		StartTimeUnixNano: uint64(start * second), TimeUnixNano: uint64(at * second),
		Value: &metricsv1.NumberDataPoint_AsDouble{AsDouble: value},
	}
}

func sum(temporality metricsv1.AggregationTemporality, p *metricsv1.NumberDataPoint) *metricsv1.Metric {
	return &metricsv1.Metric{Name: "orders", Data: &metricsv1.Metric_Sum{Sum: &metricsv1.Sum{
		IsMonotonic: true, AggregationTemporality: temporality, DataPoints: []*metricsv1.NumberDataPoint{p},
	}}}
}

func TestSumYieldsRate(t *testing.T) {
	type step struct {
		start, at int64
		value     float64
		rates     []float64
		ignored   int
	}
	for name, c := range map[string]struct {
		temporality metricsv1.AggregationTemporality
		steps       []step
	}{
		"cumulative": {cumulative, []step{
			{100, 110, 50, nil, 0},
			{100, 120, 70, []float64{2}, 0},
			{100, 120, 70, nil, 1},             // duplicate
			{100, 115, 55, []float64{1, 3}, 0}, // late, so it splits an interval
			{100, 140, 70, []float64{0}, 0},
		}},
		"a later start": {cumulative, []step{
			{100, 110, 50, nil, 0},
			{110, 120, 60, []float64{6}, 0}, // the entire total since the new start
			{110, 130, 90, []float64{3}, 0},
		}},
		"decrease without start": {cumulative, []step{
			{0, 110, 50, nil, 0},
			{0, 120, 20, nil, 0}, // the time of the reset is unknown
			{0, 130, 30, []float64{1}, 0},
		}},
		"delta": {deltaTemporality, []step{
			{100, 110, 50, []float64{5}, 0},
			{110, 120, 20, []float64{2}, 0},
			{110, 120, 20, nil, 1},
			{0, 130, 10, []float64{1}, 0}, // without a start, the interval begins at the previous point
		}},
		"future timestamp": {cumulative, []step{{0, latest/second + 1, 1, nil, 1}}},
	} {
		t.Run(name, func(t *testing.T) {
			m := New(testLimits)
			for _, s := range c.steps {
				samples, _, ignored := read(m, request(sum(c.temporality, number(s.start, s.at, s.value))))
				var rates []float64
				for _, r := range samples {
					rates = append(rates, r.Value)
					require.Equal(t, map[string]string{"service": "pay"}, r.Labels)
					require.Equal(t, detect.Gauge, r.Kind)
				}
				require.Equal(t, s.rates, rates)
				require.Equal(t, s.ignored, ignored)
			}
		})
	}
}

func TestHistogramYieldsRateMeanAndP90(t *testing.T) {
	m := New(testLimits)
	histogram := func(at int64, sum float64, buckets ...uint64) *metricsv1.Metric {
		count := uint64(0)
		for _, n := range buckets {
			count += n
		}
		return &metricsv1.Metric{Name: "http.server.request.duration", Unit: "ms", Data: &metricsv1.Metric_Histogram{Histogram: &metricsv1.Histogram{
			AggregationTemporality: cumulative, DataPoints: []*metricsv1.HistogramDataPoint{{
				TimeUnixNano: uint64(at * second), Count: count, Sum: &sum, ExplicitBounds: []float64{10, 20}, BucketCounts: buckets,
			}},
		}}}
	}
	samples, _, _ := read(m, request(histogram(10, 1000, 5, 5, 5)))
	require.Empty(t, samples)
	samples, _, _ = read(m, request(histogram(20, 2000, 13, 17, 5)))
	got := map[string]float64{}
	for _, r := range samples {
		got[r.Name] = r.Value
		require.EqualValues(t, 20, r.Weight)
	}
	require.InDeltaMapValues(t, map[string]float64{
		"http.server.request.duration.rate": 2,
		"http.server.request.duration.mean": 0.050,
		"http.server.request.duration.p90":  0.010 + 0.010*(18.0-8)/12,
	}, got, 1e-9)
}

func TestInvalidPointsAreIgnored(t *testing.T) {
	for name, change := range map[string]func(*metricsv1.Metric, *metricsv1.NumberDataPoint){
		"no name":       func(m *metricsv1.Metric, _ *metricsv1.NumberDataPoint) { m.Name = "" },
		"long name":     func(m *metricsv1.Metric, _ *metricsv1.NumberDataPoint) { m.Name = strings.Repeat("x", maxNameBytes+1) },
		"reserved name": func(m *metricsv1.Metric, _ *metricsv1.NumberDataPoint) { m.Name = "edge.fanout" },
		"no time":       func(_ *metricsv1.Metric, p *metricsv1.NumberDataPoint) { p.TimeUnixNano = 0 },
		"no value":      func(_ *metricsv1.Metric, p *metricsv1.NumberDataPoint) { p.Value = nil },
	} {
		t.Run(name, func(t *testing.T) {
			p := number(100, 110, 1)
			metric := sum(deltaTemporality, p)
			change(metric, p)
			samples, recorded, ignored := read(New(Limits{Series: 1, Points: 10}), request(metric))
			require.Empty(t, samples)
			require.Zero(t, recorded)
			require.Equal(t, 1, ignored)
		})
	}
}

func TestStreamLimitAndExpiry(t *testing.T) {
	m := New(Limits{Series: 1, Points: 10})
	one, two := number(100, 110, 1), number(100, 110, 1)
	two.Attributes = []*commonv1.KeyValue{attribute("k", "v")}
	samples, _, ignored := read(m, request(sum(deltaTemporality, one), sum(deltaTemporality, two)))
	require.Len(t, samples, 1)
	require.Equal(t, 1, ignored)
	m.Expire(func(s *Stream) bool { return s.Received() < latest })
	samples, _, _ = read(m, request(sum(deltaTemporality, two)))
	require.Equal(t, map[string]string{"service": "pay", "k": "v"}, samples[0].Labels)
}

func TestSummaryAndExponentialYieldRateAndMean(t *testing.T) {
	total := 30.0
	exponential := &metricsv1.Metric{Name: "e", Data: &metricsv1.Metric_ExponentialHistogram{ExponentialHistogram: &metricsv1.ExponentialHistogram{
		AggregationTemporality: deltaTemporality, DataPoints: []*metricsv1.ExponentialHistogramDataPoint{
			{StartTimeUnixNano: uint64(100 * second), TimeUnixNano: uint64(110 * second), Count: 10, Sum: &total},
		},
	}}}
	summary := func(at int64, count uint64, sum float64) *metricsv1.Metric {
		return &metricsv1.Metric{Name: "s", Data: &metricsv1.Metric_Summary{Summary: &metricsv1.Summary{
			DataPoints: []*metricsv1.SummaryDataPoint{{TimeUnixNano: uint64(at * second), Count: count, Sum: sum}},
		}}}
	}
	m := New(testLimits)
	got := map[string]float64{}
	for _, metric := range []*metricsv1.Metric{exponential, summary(100, 5, 5), summary(110, 25, 45)} {
		samples, _, _ := read(m, request(metric))
		for _, r := range samples {
			got[r.Name] = r.Value
		}
	}
	require.Equal(t, map[string]float64{"e.rate": 1, "e.mean": 3, "s.rate": 2, "s.mean": 2}, got)
}

func TestAnyAttributeSeparatesStreams(t *testing.T) {
	var common []*commonv1.KeyValue
	for i := range 2 * maxAttributes {
		common = append(common, attribute(fmt.Sprint("k", i), "v"))
	}
	long := strings.Repeat("x", maxValueBytes)
	one := &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: 1}}
	variants := []*commonv1.KeyValue{
		attribute("host.name", "a"), attribute("host.name", "b"), attribute("service", "a"), attribute("service", "b"),
		attribute("x", long+"a"), attribute("x", long+"b"), attribute("x", "1"),
		{Key: "x", Value: one},
		{Key: "x", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: &commonv1.ArrayValue{Values: []*commonv1.AnyValue{one}}}}},
	}
	m := New(testLimits)
	for _, variant := range variants {
		for level := range 3 {
			point, scope := number(1, 2, 3), &commonv1.InstrumentationScope{}
			req := request(sum(cumulative, point))
			req.ResourceMetrics[0].ScopeMetrics[0].Scope = scope
			attributes := []*[]*commonv1.KeyValue{&req.ResourceMetrics[0].Resource.Attributes, &scope.Attributes, &point.Attributes}[level]
			*attributes = append(slices.Clone(common), variant)
			_, accepted, _ := read(m, req)
			require.Equal(t, 1, accepted)
			slices.Reverse(*attributes)
			_, accepted, _ = read(m, req)
			require.Zero(t, accepted, "the order of attributes must not matter")
		}
	}
}

func TestStreamNamesItsEntities(t *testing.T) {
	m, point := New(testLimits), number(1, 2, 3)
	point.Attributes = []*commonv1.KeyValue{attribute("service", "dns")}
	req := request(sum(cumulative, point))
	req.ResourceMetrics[0].Resource.Attributes = []*commonv1.KeyValue{
		attribute("k8s.namespace.name", "shop"), attribute("k8s.deployment.name", "cart"), attribute("k8s.pod.name", "cart-0"),
	}
	read(m, req)
	s := onlyStream(t, m)
	require.Subset(t, s.Labels(), map[string]string{"service": "cart", "service_id": "cart,namespace=shop", "k8s.pod.name": "cart-0", "exported_service": "dns"})
	require.Equal(t, "Deployment/cart", s.Resource.Entities.GetWorkload())
	require.Equal(t, "cart-0", s.Resource.Entities.GetInstance())
}
