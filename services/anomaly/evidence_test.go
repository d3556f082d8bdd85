package anomaly

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"

	"github.com/triflow/triflow/internal/testing/incrementstest"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// readEvidence reads the windows in (from, to] with history. Series are keyed by their non-empty names.
func (h *harness) readEvidence(source evidencev1.Source, from, to int) (map[string]*evidencev1.Series, []string) {
	return h.readSeries(&evidencev1.ReadSeriesRequest{Source: source}, from, to)
}

// readSeries is like readEvidence for a request whose range it sets.
func (h *harness) readSeries(in *evidencev1.ReadSeriesRequest, from, to int) (map[string]*evidencev1.Series, []string) {
	in.History = true
	in.Range = &evidencev1.Range{Start: windowEnd(from).UnixMilli(), End: windowEnd(to).UnixMilli()}

	out, err := h.evidence.ReadSeries(h.t.Context(), in)
	require.NoError(h.t, err)

	byName := map[string]*evidencev1.Series{}
	for _, s := range out.GetSeries() {
		names := fmt.Sprintln(s.GetResource().GetServiceId(), s.GetPeer().GetServiceId(), s.GetOperation(), s.GetSignal(), s.GetName())
		byName[strings.Join(strings.Fields(names), " ")] = s
	}
	return byName, out.GetWarnings()
}

// addEvents adds five events of 2 s to a derived series of a service.
func (h *harness) addEvents(window int, name, service, label, value string) {
	h.sequence++
	_, err := h.series.AddIncrements(h.t.Context(), &anomalyv1.AddIncrementsRequest{Source: "test", Sequence: h.sequence, Series: incrementstest.Encode([]*anomalyv1.IncrementSeries{{
		Name: name, Labels: map[string]string{spanseries.Service: service, label: value},
		Increments: []*anomalyv1.Increment{{Time: windowEnd(window).UnixMilli(), Count: 5, Distribution: &anomalyv1.Distribution{Sum: 10}}},
	}})})
	require.NoError(h.t, err)
}

func TestSpanEvidence(t *testing.T) {
	const daysAgo = -50_000
	h := newHarness(t, nil)
	h.send(load{window: daysAgo, service: "cart", ok: 10}, load{window: 1, service: "cart", ok: 15, failed: 5}, load{window: 1, service: "cart", server: "db", failed: 5})
	h.addEvents(daysAgo, entity.ItemsSeries, "cart", entity.SignalLabel, string(entity.Traces))
	h.addEvents(1, spanseries.InstanceRequests, "cart", spanseries.LongRunning, spanseries.True)
	h.addEvents(1, spanseries.InstanceRequests, "cart", spanseries.Excluded, spanseries.True)
	h.addEvents(1, spanseries.InferredRequests, "cart", spanseries.SpanName, "cron")
	h.addEvents(1, spanseries.InferredRequests, "legacy", spanseries.SpanName, "get")
	got, _ := h.readSeries(&evidencev1.ReadSeriesRequest{Source: evidencev1.Source_SOURCE_SPANS, Services: []string{"cart", "legacy"}}, 0, 1)
	for name, want := range map[string][]float64{
		"cart requests": {2, 5}, "cart errors": {0, 0.2}, "cart latency": {0x1p-5, 0x1p-5}, "cart db errors": {1},
		"legacy requests": {1}, "legacy get latency": {2}, "cart cron latency": nil,
	} {
		require.Equal(t, want, got[name].GetValues(), name)
	}
}

func TestMetricHistorySuitsEachIntervalAfterGap(t *testing.T) {
	h := newHarness(t, nil)
	last := begin.AddDate(0, -3, 0)
	var metrics []*metricsv1.Metric

	for i := -400; i <= 0; i++ {
		metrics = append(metrics, gauge("slow", last.Add(time.Duration(i)*5*time.Minute), float64(i)), gauge("fast", last.Add(time.Duration(i)*time.Second), float64(i)))
	}
	h.push(1, gauge("slow", windowEnd(1), 1), gauge("fast", windowEnd(1), 1))
	h.push(2, metrics...)

	since := func(first float64) (values []float64) {
		for v := first; v <= 1; v++ {
			values = append(values, v)
		}

		return values
	}

	// The slow stream has enough points after the period of 5 hours.
	got, _ := h.readEvidence(evidencev1.Source_SOURCE_METRICS, 0, 1)
	require.Equal(t, since(-74), got["pay slow"].GetValues())
	require.Equal(t, since(-359), got["pay fast"].GetValues())
}

func TestStreamsOfAMetricHaveTheSameHistory(t *testing.T) {
	h := newHarness(t, nil)
	var metrics []*metricsv1.Metric

	for i := -1000; i <= 1; i++ {
		at := begin.Add(time.Duration(i) * 5 * time.Second)
		metrics = append(metrics, gauge("m", at, 1))
		if i%10 == 0 {
			rare := gauge("m", at, 2)
			rare.GetGauge().GetDataPoints()[0].Attributes = []*commonv1.KeyValue{{Key: "route", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: "/rare"}}}}
			metrics = append(metrics, rare)
		}
	}
	h.push(1, metrics...)
	out, err := h.evidence.ReadSeries(t.Context(), &evidencev1.ReadSeriesRequest{
		Source: evidencev1.Source_SOURCE_METRICS, History: true, Range: &evidencev1.Range{Start: begin.UnixMilli(), End: windowEnd(1).UnixMilli()},
	})
	require.NoError(t, err)
	var points []int
	for _, s := range out.GetSeries() {
		if s.GetName() == "m" {
			points = append(points, len(s.GetTimes()))
		}
	}
	require.ElementsMatch(t, []int{181, 18}, points)
}

func TestMetricEvidenceHasInitialTotal(t *testing.T) {
	h := newHarness(t, nil)
	var metrics []*metricsv1.Metric

	for i := -400; i <= 1; i++ {
		metrics = append(metrics, counter("old", windowEnd(i), int64(1000+i)))
		if i >= -5 {
			metrics = append(metrics, counter("new", windowEnd(i), int64(12+i)))
		}
	}
	h.push(1, metrics...)

	got, _ := h.readEvidence(evidencev1.Source_SOURCE_METRICS, 0, 1)
	require.InDelta(t, 7, got["pay new"].GetInitialTotal(), 0)
	require.Nil(t, got["pay old"].InitialTotal, "its history is truncated")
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
		Source: evidencev1.Source_SOURCE_METRICS, StateMetrics: []string{"backup_age_hours"},
		Range: &evidencev1.Range{Start: windowEnd(0).UnixMilli(), End: windowEnd(1).UnixMilli()},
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

	got, warnings := h.readEvidence(evidencev1.Source_SOURCE_METRICS, 0, 1)
	require.Contains(t, warnings[0], "Only 5000 metric series")

	preferred := []string{"cart m0", "kubelet throttled", "pay m5099"}
	for _, name := range preferred {
		require.NotContains(t, got, name)
	}

	h.s.anomalies.Stage(tenant.Default, "a", &anomalyv1.Anomaly{Id: "a", ServiceId: "pay", Series: &anomalyv1.Series{Name: "m5099"}})
	require.NoError(t, h.s.anomalies.Flush())

	in := &evidencev1.ReadSeriesRequest{Source: evidencev1.Source_SOURCE_METRICS, Services: []string{"cart", "pay"}}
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
		Source: evidencev1.Source_SOURCE_METRICS, HealthMetrics: []string{"memory"}, StateMetrics: []string{"restarts"},
	}
	require.Equal(t, []string{"cart items", "pay items", "pay memory", "pay restarts"}, h.readNames(in))

	in.HealthMetrics = nil
	require.Equal(t, []string{"cart items", "cart other", "pay items", "pay memory", "pay other", "pay restarts"}, h.readNames(in))
}

func TestOnlyRequestedServicesHaveTheSeriesOfTheirInstances(t *testing.T) {
	h := newHarness(t, nil)
	h.addEvents(1, spanseries.InstanceRequests, "web", spanseries.Instance, "web-1")
	h.addEvents(1, spanseries.InstanceRequests, "cart", spanseries.Instance, "cart-1")

	out, err := h.evidence.ReadSeries(t.Context(), &evidencev1.ReadSeriesRequest{
		Source: evidencev1.Source_SOURCE_SPANS, Services: []string{"web"},
		Range: &evidencev1.Range{Start: windowEnd(0).UnixMilli(), End: windowEnd(1).UnixMilli()},
	})
	require.NoError(t, err)

	var instances []string

	for _, s := range out.GetSeries() {
		if id := s.GetResource().GetInstance(); id != "" && s.GetSignal() == "requests" {
			instances = append(instances, id)
		}
	}

	require.Equal(t, []string{"web-1"}, instances)
}

func TestViewsDivideSpanEvidence(t *testing.T) {
	h := newHarness(t, nil)
	h.addEvents(1, spanseries.Entries, "web", spanseries.SpanName, "GET /")
	h.addEvents(1, spanseries.InferredRequests, "legacy", spanseries.Instance, "")

	names := func(view evidencev1.SpanView) []string {
		return h.readNames(&evidencev1.ReadSeriesRequest{Source: evidencev1.Source_SOURCE_SPANS, View: view})
	}

	require.Equal(t, []string{"ledger " + spanseries.Entries}, names(evidencev1.SpanView_SPAN_VIEW_LEDGER))
	require.Equal(t, []string{"legacy errors", "legacy latency", "legacy requests"}, names(evidencev1.SpanView_SPAN_VIEW_SERVICES))
}
