package anomaly

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

func gauge(name string, at time.Time, value float64) *metricsv1.Metric {
	return &metricsv1.Metric{Name: name, Data: &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: []*metricsv1.NumberDataPoint{
		{TimeUnixNano: uint64(at.UnixNano()), Value: &metricsv1.NumberDataPoint_AsDouble{AsDouble: value}},
	}}}}
}

func counter(name string, at time.Time, value int64) *metricsv1.Metric {
	return &metricsv1.Metric{Name: name, Data: &metricsv1.Metric_Sum{Sum: &metricsv1.Sum{
		IsMonotonic: true, AggregationTemporality: metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE,
		DataPoints: []*metricsv1.NumberDataPoint{
			{TimeUnixNano: uint64(at.UnixNano()), Value: &metricsv1.NumberDataPoint_AsInt{AsInt: value}},
		},
	}}}
}

// metricsBatch returns a batch from the service "pay".
func metricsBatch(t testing.TB, position uint64, metrics ...*metricsv1.Metric) handoff.Batch {
	return resourceBatch(t, position, map[string]string{"service.name": "pay"}, metrics)
}

func resourceBatch(t testing.TB, position uint64, resource map[string]string, metrics []*metricsv1.Metric) handoff.Batch {
	var attributes []*commonv1.KeyValue
	for key, value := range resource {
		attributes = append(attributes, &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: value}}})
	}

	payload, err := proto.Marshal(&collectorv1.ExportMetricsServiceRequest{ResourceMetrics: []*metricsv1.ResourceMetrics{{
		Resource: &resourcev1.Resource{Attributes: attributes}, ScopeMetrics: []*metricsv1.ScopeMetrics{{Metrics: metrics}},
	}}})
	require.NoError(t, err)
	return handoff.Batch{Sender: "a", Position: position, Items: len(metrics), Signal: handoffv1.Signal_SIGNAL_METRICS, Payload: payload, Done: func() {}}
}

// push delivers a batch twice, as after a lost acknowledgement, and expects both to be
// acknowledged.
func (h *harness) push(position uint64, metrics ...*metricsv1.Metric) {
	for range 2 {
		h.deliver(metricsBatch(h.t, position, metrics...))
	}
}

func (h *harness) deliver(b handoff.Batch) {
	done := make(chan struct{})
	b.Tenant, b.ReceiveTime, b.Done = h.tenant, h.deps.Now(), func() { close(done) }
	require.NoError(h.t, h.s.Push(h.t.Context(), b))
	<-done
}

func (h *harness) values(name string) []float64 {
	out, err := h.QuerySeries(h.t.Context(), &anomalyv1.QuerySeriesRequest{Name: name, Service: "pay"})
	require.NoError(h.t, err)
	if len(out.GetSeries()) == 0 {
		return nil
	}
	require.Len(h.t, out.GetSeries(), 1)
	return out.GetSeries()[0].GetValues()
}

func TestDetectsGaugesAndCounters(t *testing.T) {
	r := newHarness(t, nil)
	total := int64(0)
	for i := range 40 {
		r.clock.Add(int64(10 * time.Second))

		busy, rate := 0.2, int64(500)
		if i >= 30 {
			busy, rate = 0.9, 0
		}

		total += rate
		r.push(uint64(i+1), gauge("process.cpu.utilization", r.deps.Now(), busy), counter("orders", r.deps.Now(), total))
		if i == 15 {
			r.restart(time.Second) // counters and baselines must survive
		}
	}
	require.Equal(t, []string{"pay orders 62-", "pay process.cpu.utilization 62-"}, r.anomalies())
	require.Len(t, r.values("process.cpu.utilization"), 40)
	rates := r.values("orders")
	require.Len(t, rates, 39)
	require.Equal(t, 50.0, rates[0])
	require.Zero(t, rates[38])
}

func TestSparseSeriesDoesNotTimeOut(t *testing.T) {
	r := newHarness(t, nil)
	for i := range 30 {
		r.wait(time.Second)

		busy := 0.2
		if i >= 20 {
			busy = 0.9
		}
		r.push(uint64(i+1), gauge("process.cpu.utilization", r.deps.Now(), busy))
		r.wait(79 * time.Second)
	}

	got := r.list(&anomalyv1.ListAnomaliesRequest{}).GetAnomalies()
	require.Len(t, got, 1)
	require.Nil(t, got[0].GetEndTime())
}

func TestReservedMetricNamesAreIgnored(t *testing.T) {
	r := newHarness(t, nil)
	r.push(1, gauge("service.error.ratio", begin, 1), gauge("edge.fanout", begin, 1), gauge("log.template.rate", begin, 1))
	require.Empty(t, r.values("service.error.ratio"))
	require.Contains(t, r.unevaluated(), "reserved_name")
	r.push(2, gauge("service.queue.size", begin, 1))
	require.Len(t, r.values("service.queue.size"), 1)
}

func TestUndecodableBatchIsAcknowledged(t *testing.T) {
	r := newHarness(t, nil)
	b := metricsBatch(t, 1)
	b.Payload = []byte("\xff\xff")
	r.deliver(b)
}

func TestWrongSignalIsRejectedPermanently(t *testing.T) {
	r := newHarness(t, nil)
	b := metricsBatch(t, 1)
	b.Signal, b.Done = handoffv1.Signal_SIGNAL_LOGS, func() { t.Error("rejected batch was acknowledged") }
	require.True(t, handoff.IsPermanent(r.s.Push(t.Context(), b)))
}

func TestInvalidExemplarIDKeepsPoints(t *testing.T) {
	r := newHarness(t, nil)
	odd := gauge("queue", r.deps.Now(), 3)
	odd.GetGauge().GetDataPoints()[0].Exemplars = []*metricsv1.Exemplar{{TraceId: make([]byte, 8), SpanId: []byte{1}, Value: &metricsv1.Exemplar_AsInt{AsInt: 1}}}
	r.push(1, gauge("load", r.deps.Now(), 2), odd)
	require.Equal(t, []float64{2}, r.values("load"))
	require.Equal(t, []float64{3}, r.values("queue"))
}

func TestCanceledPushSurvivesRestart(t *testing.T) {
	r := newHarness(t, nil)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	batch := metricsBatch(t, 1, gauge("load", begin, 2))
	if r.s.Push(ctx, batch) != nil {
		r.deliver(batch)
	}
	r.restart(time.Second)
	require.Equal(t, []float64{2}, r.values("load"))
}
