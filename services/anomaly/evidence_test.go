package anomaly

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"

	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// readSeries reads the windows in (from, to]. Series are keyed by their service and name.
func (h *harness) readSeries(in *evidencev1.ReadSeriesRequest, from, to int) (map[string]*evidencev1.Series, []string) {
	in.Range = &evidencev1.Range{Start: windowEnd(from).UnixMilli(), End: windowEnd(to).UnixMilli()}

	out, err := h.evidence.ReadSeries(h.t.Context(), in)
	require.NoError(h.t, err)

	byName := map[string]*evidencev1.Series{}
	for _, s := range out.GetSeries() {
		byName[s.GetResource().GetServiceId()+" "+s.GetName()] = s
	}
	return byName, out.GetWarnings()
}

func TestOtherMetricsDoNotDisplaceStateMetrics(t *testing.T) {
	h := newHarness(t, nil)
	var metrics []*metricsv1.Metric

	for i := range 5600 {
		metrics = append(metrics, gauge(fmt.Sprint("m", i), windowEnd(1), 1))
	}
	h.deliver(metricsBatch(t, 1, metrics...))
	h.deliver(resourceBatch(t, 2, map[string]string{"service.name": "db"}, []*metricsv1.Metric{gauge("backup_age_hours", windowEnd(1), 30)}))

	// The series of a service with an anomaly exceed the limit by themselves.
	h.s.anomalies.Stage(tenant.Default, "a", &anomalyv1.Anomaly{Id: "a", ServiceId: "pay", Series: &anomalyv1.Series{Name: "m1"}})
	require.NoError(t, h.s.anomalies.Flush())

	out, err := h.evidence.ReadSeries(t.Context(), &evidencev1.ReadSeriesRequest{
		StateMetrics: []string{"backup_age_hours"},
		Range:        &evidencev1.Range{Start: windowEnd(0).UnixMilli(), End: windowEnd(1).UnixMilli()},
	})
	require.NoError(t, err)
	require.True(t, slices.ContainsFunc(out.GetSeries(), func(s *evidencev1.Series) bool { return s.GetName() == "backup_age_hours" }))
}

// readNames returns the sorted keys of the result of readSeries for the first window.
func (h *harness) readNames(in *evidencev1.ReadSeriesRequest) []string {
	got, warnings := h.readSeries(in, 0, 1)
	require.Empty(h.t, warnings)
	return slices.Sorted(maps.Keys(got))
}

func TestLimitPrefersRequestedAndAnomalousMetrics(t *testing.T) {
	h := newHarness(t, nil)

	var metrics []*metricsv1.Metric
	for i := range 5100 {
		metrics = append(metrics, gauge(fmt.Sprint("m", i), windowEnd(1), 1))
	}

	h.deliver(metricsBatch(t, 1, metrics...))
	h.deliver(resourceBatch(t, 2, map[string]string{"service.name": "cart"}, metrics[:1]))

	ofPod := gauge("throttled", windowEnd(1), 1)
	ofPod.GetGauge().GetDataPoints()[0].Attributes = []*commonv1.KeyValue{
		{Key: "pod", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: "cart-7d9f8b6c5-x2k4p"}}},
	}
	h.deliver(resourceBatch(t, 3, map[string]string{"service.name": "kubelet"}, []*metricsv1.Metric{ofPod}))

	got, warnings := h.readSeries(&evidencev1.ReadSeriesRequest{}, 0, 1)
	require.Contains(t, warnings[0], "Only 5000 metric series")

	preferred := []string{"cart m0", "kubelet throttled", "pay m5099"}
	for _, name := range preferred {
		require.NotContains(t, got, name)
	}

	h.s.anomalies.Stage(tenant.Default, "a", &anomalyv1.Anomaly{Id: "a", ServiceId: "pay", Series: &anomalyv1.Series{Name: "m5099"}})
	require.NoError(t, h.s.anomalies.Flush())

	in := &evidencev1.ReadSeriesRequest{Services: []string{"cart", "pay"}}
	got, _ = h.readSeries(in, 0, 1)

	for _, name := range preferred {
		require.Contains(t, got, name)
	}
}

func TestNamedMetricsAndStateMetricsAreRead(t *testing.T) {
	h := newHarness(t, nil)
	metrics := []*metricsv1.Metric{gauge("memory", windowEnd(1), 1), gauge("restarts", windowEnd(1), 1), gauge("other", windowEnd(1), 1)}
	h.deliver(metricsBatch(t, 1, metrics...))
	h.deliver(resourceBatch(t, 2, map[string]string{"service.name": "cart"}, metrics[2:]))

	in := &evidencev1.ReadSeriesRequest{
		HealthMetrics: []string{"memory"}, StateMetrics: []string{"restarts"},
	}
	require.Equal(t, []string{"pay memory", "pay restarts"}, h.readNames(in))

	in.HealthMetrics = nil
	require.Equal(t, []string{"cart other", "pay memory", "pay other", "pay restarts"}, h.readNames(in))
}
