package loadgen

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
)

const (
	// MetricSeries and PointsPerSeries are the size of a MetricLoad.
	MetricSeries, PointsPerSeries = 100_000, 30

	metricsPerResource = 10
	pointsPerRequest   = 5000
	metricInterval     = 10 * time.Second
)

// MetricLoad is a set of stationary series with three attributes each.
type MetricLoad struct {
	// Resources divide the series equally. It must be 100 or 1,000.
	Resources int
	// Counters is the number of cumulative sums among the ten metrics. The others are gauges.
	Counters int
}

// Requests yields all points in time order, the last ones at end. A request is valid until the next
// iteration.
func (l MetricLoad) Requests(end time.Time) iter.Seq[*collectorv1.ExportMetricsServiceRequest] {
	return func(yield func(*collectorv1.ExportMetricsServiceRequest) bool) {
		start, random := end.Add(-PointsPerSeries*metricInterval), rand.New(rand.NewPCG(1, 2))
		requests := make([]collectorv1.ExportMetricsServiceRequest, MetricSeries/pointsPerRequest)
		for i := range l.Resources {
			req := &requests[i%len(requests)]
			req.ResourceMetrics = append(req.ResourceMetrics, l.resource(i, start))
		}

		for at := start.Add(metricInterval); !at.After(end); at = at.Add(metricInterval) {
			for i := range requests {
				if advanceMetrics(&requests[i], uint64(at.UnixNano()), random); !yield(&requests[i]) {
					return
				}
			}
		}
	}
}

func (l MetricLoad) resource(n int, start time.Time) *metricsv1.ResourceMetrics {
	scope := &metricsv1.ScopeMetrics{Scope: &commonv1.InstrumentationScope{Name: "bench"}}
	for i := range metricsPerResource {
		points := make([]*metricsv1.NumberDataPoint, MetricSeries/l.Resources/metricsPerResource)
		for j := range points {
			points[j] = &metricsv1.NumberDataPoint{
				StartTimeUnixNano: uint64(start.UnixNano()),
				Attributes:        []*commonv1.KeyValue{numbered("pool", j/4), numbered("shard", j%4), numbered("zone", n%3)},
			}
		}
		// Older binaries evaluate a gauge only if its name has a suffix such as this one.
		m := &metricsv1.Metric{Name: fmt.Sprintf("bench%d.utilization", i), Data: &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: points}}}
		if i < l.Counters {
			m.Name, m.Data = fmt.Sprintf("bench%d.operations", i), &metricsv1.Metric_Sum{Sum: &metricsv1.Sum{
				DataPoints: points, IsMonotonic: true, AggregationTemporality: metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE,
			}}
		}

		scope.Metrics = append(scope.Metrics, m)
	}

	attributes := []*commonv1.KeyValue{numbered("service.name", n/10), numbered("service.instance.id", n), numbered("host.name", n%50)}
	return &metricsv1.ResourceMetrics{Resource: &resourcev1.Resource{Attributes: attributes}, ScopeMetrics: []*metricsv1.ScopeMetrics{scope}}
}

func numbered(key string, n int) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: fmt.Sprintf("%.4s-%d", key, n)}}}
}

func advanceMetrics(req *collectorv1.ExportMetricsServiceRequest, at uint64, random *rand.Rand) {
	for _, resource := range req.ResourceMetrics {
		for _, m := range resource.ScopeMetrics[0].Metrics {
			for _, p := range m.GetGauge().GetDataPoints() {
				p.TimeUnixNano, p.Value = at, &metricsv1.NumberDataPoint_AsDouble{AsDouble: 0.4 + 0.02*random.NormFloat64()}
			}

			for _, p := range m.GetSum().GetDataPoints() {
				p.TimeUnixNano, p.Value = at, &metricsv1.NumberDataPoint_AsInt{AsInt: p.GetAsInt() + int64(1000+30*random.NormFloat64())}
			}
		}
	}
}
