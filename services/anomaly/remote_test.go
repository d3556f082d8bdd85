package anomaly

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	promapi "github.com/prometheus/client_golang/api"
	promv1 "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/types/known/timestamppb"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

const (
	// delayWindows is the default write delay.
	delayWindows = 24
	requests     = "triflow_instance_requests_total"
)

func TestIntegrationRemoteStorage(t *testing.T) {
	for program, args := range map[string][]string{prometheus: {"--enable-feature=native-histograms"}, victoriaMetrics: nil} {
		t.Run(program, func(t *testing.T) {
			b := startBackend(t, program, args...)
			for name, test := range map[string]func(*testing.T, *proxy){
				"equality": testRemoteEquality, "tenants": testRemoteTenants, "outage": testRemoteOutage,
				"late": testRemoteLateData, "failover": testRemoteFailover,
			} {
				t.Run(name, func(t *testing.T) { test(t, newProxy(t, b)) })
			}
		})
	}
}

// remoteHarness is a service whose tenant is named after the test.
type remoteHarness struct {
	*harness
	proxy   *proxy
	metrics *sdkmetric.ManualReader
}

// newRemoteHarness starts a service with an empty data directory, and without a backend if p is nil.
func newRemoteHarness(t *testing.T, p *proxy) remoteHarness {
	h := remoteHarness{proxy: p, metrics: sdkmetric.NewManualReader()}
	var configure func(*Config)
	if p != nil {
		configure = p.config
	}

	h.harness = newHarnessWithMeter(t, configure, sdkmetric.NewMeterProvider(sdkmetric.WithReader(h.metrics)).Meter(""))
	h.tenant = t.Name()[strings.LastIndex(t.Name(), "/")+1:]
	return h
}

// at sets the clock to the end of a window and reports that nothing is queued.
func (h remoteHarness) at(window int) {
	h.clock.Store(int64(windowEnd(window).Sub(begin)))
	h.wait(0)
}

// export sends the samples up to the end of a window.
func (h remoteHarness) export(window int) error {
	h.at(window + delayWindows)
	defer h.proxy.flush()
	return h.s.remote.Export(h.t.Context())
}

// serve records ten requests in each window of [from, to].
func (h remoteHarness) serve(from, to int) {
	h.at(to)
	h.replay(from, to, func(n int) []load { return []load{{window: n, service: "cart", ok: 10}} })
}

// samples returns the result of a query by series, with the digits that every backend preserves.
func (h remoteHarness) samples(query string, window int) map[string][]string {
	matrix, warnings := h.promQL(query, windowEnd(window))
	require.Empty(h.t, warnings, query)

	all := map[string][]string{}
	for _, s := range matrix {
		name := model.LabelSet(s.Metric).String()
		for _, p := range s.Values {
			all[name] = append(all[name], fmt.Sprintf("%d %.9g", p.Timestamp, float64(p.Value)))
		}

		for _, p := range s.Histograms {
			encoded, err := p.MarshalJSON()
			require.NoError(h.t, err)

			all[name] = append(all[name], string(encoded))
		}
	}
	return all
}

func (h remoteHarness) value(query string, window int) float64 {
	matrix, _ := h.promQL(query, windowEnd(window))
	return h.valuesOf(matrix)[0]
}

// direct returns the result of a range selector in the backend.
func (h remoteHarness) direct(query string, window int) model.Matrix {
	client, err := promapi.NewClient(promapi.Config{Address: h.proxy.url.String()})
	require.NoError(h.t, err)
	defer client.(promapi.CloseIdler).CloseIdleConnections()

	result, _, _, err := promv1.NewAPI(client).Query(h.t.Context(), query, windowEnd(window))
	require.NoError(h.t, err)
	return result.(model.Matrix)
}

// exportedRequests returns the increase and the number of resets of the counter in the backend.
func (h remoteHarness) exportedRequests(window int) (increase float64, resets int) {
	found := h.direct(fmt.Sprintf("%s{triflow_tenant=%q}[1d]", requests, h.tenant), window)
	require.Len(h.t, found, 1)
	values := found[0].Values
	for i := 1; i < len(values); i++ {
		if values[i].Value < values[i-1].Value {
			increase, resets = increase+float64(values[i].Value), resets+1
		} else {
			increase += float64(values[i].Value - values[i-1].Value)
		}
	}
	return increase, resets
}

func (h remoteHarness) expectExported(window int, increase float64, resets int) {
	h.t.Helper()
	gotIncrease, gotResets := h.exportedRequests(window)
	require.Equal(h.t, []any{increase, resets}, []any{gotIncrease, gotResets}, "increase and resets")
}

// stats returns the metrics of remote storage by name and label value.
func (h remoteHarness) stats() map[string]float64 {
	var data metricdata.ResourceMetrics
	require.NoError(h.t, h.metrics.Collect(h.t.Context(), &data))

	all := map[string]float64{}
	for _, m := range data.ScopeMetrics[0].Metrics {
		name := strings.TrimPrefix(m.Name, "triflow.anomaly.remote.")
		switch d := m.Data.(type) {
		case metricdata.Gauge[float64]:
			all[name] = d.DataPoints[0].Value
		case metricdata.Sum[int64]:
			for _, p := range d.DataPoints {
				label, _ := p.Attributes.Get(0)
				all[strings.TrimSpace(name+" "+label.Value.AsString())] = float64(p.Value)
			}
		}
	}
	return all
}

// everyKind sends each kind of series for the windows in [from, to].
func (h remoteHarness) everyKind(from, to int) {
	const delta = metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA
	h.at(to)
	h.replay(from, to, func(n int) []load {
		return []load{
			{window: n, service: "cart", ok: float64(5 + n%3), failed: float64(n / 4 % 2), weight: 1.25},
			{window: n, service: "cart", server: "pay", ok: 3},
			{window: n, service: "cart", severity: "error", ok: 2},
		}
	})
	var all []*metricsv1.Metric
	for n := from + 1; n <= to; n += 2 {
		at := windowEnd(n).Add(-123 * time.Millisecond)
		start, end, sum := uint64(at.Add(-10*time.Second).UnixNano()), uint64(at.UnixNano()), 4.5
		deltas := counter("orders", at, 3)
		deltas.GetSum().AggregationTemporality, deltas.GetSum().DataPoints[0].StartTimeUnixNano = delta, start
		all = append(all, gauge("queue.length", at, float64(n%5)-1.5), counter("bytes", at, int64(100*n)), deltas,
			&metricsv1.Metric{Name: "classic", Data: &metricsv1.Metric_Histogram{Histogram: &metricsv1.Histogram{
				AggregationTemporality: delta, DataPoints: []*metricsv1.HistogramDataPoint{{
					StartTimeUnixNano: start, TimeUnixNano: end, Count: 3, Sum: &sum, ExplicitBounds: []float64{1}, BucketCounts: []uint64{1, 2},
				}},
			}}},
			&metricsv1.Metric{Name: "native", Data: &metricsv1.Metric_ExponentialHistogram{ExponentialHistogram: &metricsv1.ExponentialHistogram{
				AggregationTemporality: delta, DataPoints: []*metricsv1.ExponentialHistogramDataPoint{{
					StartTimeUnixNano: start, TimeUnixNano: end, Count: 7, Sum: &sum, Scale: 2, ZeroCount: 1,
					Positive: &metricsv1.ExponentialHistogramDataPoint_Buckets{Offset: int32(n%4) - 3, BucketCounts: []uint64{1, 0, 2}},
					Negative: &metricsv1.ExponentialHistogramDataPoint_Buckets{Offset: 5, BucketCounts: []uint64{2, 1}},
				}},
			}}})
	}
	h.deliver(resourceBatch(h.t, uint64(to), map[string]string{"service.name": "pay", "os.type": "linux"}, all))
}

func testRemoteEquality(t *testing.T, p *proxy) {
	const everything = `{__name__=~".+"}[10m]`
	h, local := newRemoteHarness(t, p), newRemoteHarness(t, nil)

	for _, end := range []int{10, 20, 30} {
		local.everyKind(end-9, end)
		h.everyKind(end-9, end)
		if end < 30 {
			require.NoError(t, h.export(end))
		}
	}
	local.at(60)
	h.at(60)

	want := local.samples(everything, 30)
	for _, name := range []string{
		"queue_length", "bytes_total", "orders_total", "classic_bucket", "native", "target_info", requests, "triflow_instance_latency_seconds",
		"traces_service_graph_request_client_seconds_bucket", "triflow_log_records_total", "triflow_log_template_rate",
	} {
		require.Contains(t, strings.Join(slices.Collect(maps.Keys(want)), ""), fmt.Sprintf("__name__=%q", name))
	}
	require.Equal(t, want, h.samples(everything, 30), "local samples continue the remote ones")

	require.NoError(t, h.export(30))
	require.Zero(t, h.stats()["samples rejected"])
	wiped := newRemoteHarness(t, p)
	wiped.at(60)

	queries := []string{
		`sum(rate(orders_total[1m]))`, `histogram_quantile(0.5, rate(classic_bucket[1m]))`, `bytes_total - bytes_total offset 1m`,
		`triflow_instance_requests_failed_total / ` + requests, `queue_length * on (job, instance) target_info`,
	}
	if p.program == prometheus {
		queries = append(queries, `histogram_quantile(0.9, rate(native[5m]))`, `histogram_count(increase(triflow_instance_latency_seconds[5m]))`)
	} else {
		maps.DeleteFunc(want, func(_ string, samples []string) bool { return strings.Contains(samples[0], "count") }) // native histograms
	}
	require.Equal(t, want, wiped.samples(everything, 30))

	for _, query := range queries {
		require.NotEmpty(t, local.samples(query, 30), query)
		require.Equal(t, local.samples(query, 30), wiped.samples(query, 30), query)
	}

	selection := `{__name__=~"classic.*|queue_length"}`
	require.Equal(t, local.listing(selection, "le"), wiped.listing(selection, "le"))
}

// listing returns the series, the label names and the values of one label.
func (h remoteHarness) listing(selector, label string) (all []string) {
	for _, endpoint := range []string{"series", "labels", "label_values"} {
		var data json.RawMessage
		warnings := h.prometheus(endpoint, url.Values{"match[]": {selector}, "name": {label}}, &data)
		all = append(append(all, string(data)), warnings...)
	}
	return all
}

func testRemoteTenants(t *testing.T, p *proxy) {
	h := newRemoteHarness(t, p)
	h.at(1)

	for name, resource := range map[string]map[string]string{
		"victim":   {"service.name": "secret", "secret.label": "secret"},
		"attacker": {"service.name": "own", "triflow.tenant": "victim"},
	} {
		h.tenant = name
		h.deliver(resourceBatch(t, 1, resource, []*metricsv1.Metric{gauge("shared", windowEnd(1), 1), gauge(resource["service.name"], windowEnd(1), 1)}))
	}
	require.NoError(t, h.export(1))

	for _, name := range []string{"victim", "attacker"} {
		_, sent := p.tenants.Load(name)
		require.True(t, sent, "tenant header")
	}

	h = newRemoteHarness(t, p)
	h.at(1)
	h.tenant = "victim"
	require.Len(t, h.samples(`shared{job="secret"}`, 1), 1)
	require.Len(t, h.samples(`shared`, 1), 1)
	h.tenant = "attacker"
	require.Len(t, h.samples(`shared{job="own",triflow_tenant="victim"}`, 1), 1, "the label of the series is preserved")

	for _, selector := range []string{
		`secret`, `shared`, `{__name__=~".+"}`, `{triflow_tenant="victim"}`, `{triflow_tenant=~".+"}`, `{__name__=~".+",triflow_tenant!="attacker"}`,
		`{job="\"} or {job=\"secret"}`, `{job="\\",job=~".+"}`, `{"job=\"x\"} or {job"="secret"}`, `{__graphite__="*"}`,
	} {
		assert.NotContains(t, fmt.Sprint(h.promQL(selector, windowEnd(1))), "secret", selector)

		for _, label := range []string{"job", "__name__", "../../label/job", "job/values?"} {
			assert.NotContains(t, fmt.Sprint(h.listing(selector, label)), "secret", selector)
		}
	}
	var values []string
	h.prometheus("label_values", url.Values{"name": {"triflow_tenant"}}, &values)
	require.Equal(t, []string{"victim"}, values, "only the label of its own series")
}

func testRemoteOutage(t *testing.T, p *proxy) {
	h := newRemoteHarness(t, p)
	h.serve(1, 20)
	require.NoError(t, h.export(20))

	p.down.Store(true)
	h.serve(21, 100)
	require.ErrorContains(t, h.export(100), "503")
	require.Equal(t, float64(5*(80+delayWindows)), h.stats()["lag"])
	matrix, warnings := h.promQL(requests, windowEnd(100))
	require.Equal(t, []float64{1000}, h.valuesOf(matrix))
	require.Contains(t, fmt.Sprint(warnings), "only local data")
	require.Equal(t, 1.0, h.stats()["failures query"])

	h.restart(0)
	require.Error(t, h.export(100))
	p.down.Store(false)
	p.failing.Store(2)
	require.ErrorContains(t, h.export(100), "504")
	h.serve(30, 30) // the repeated request must not change
	h.restart(0)
	h.serve(101, 150)
	require.NoError(t, h.export(150))
	h.expectExported(150, 1500, 0)
	require.LessOrEqual(t, h.stats()["lag"], float64(5*delayWindows))
}

func testRemoteLateData(t *testing.T, p *proxy) {
	h := newRemoteHarness(t, p)
	h.serve(1, 20)
	require.NoError(t, h.export(20))
	h.serve(-2000, -1991)
	require.Equal(t, 10.0, h.stats()["late_points"])
	h.serve(21, 40)
	require.Equal(t, 400.0, h.value(requests, 40), "before the export")
	require.Equal(t, 100.0, h.value(requests, -1991), "the replay is available locally")
	require.NoError(t, h.export(40))
	h.expectExported(40, 400, 0)
	require.Equal(t, 400.0, h.value(requests, 40))

	// Data that is queued in ingestion delays the export.
	h.backlog = &anomalyv1.ReportBacklogRequest{Backlogs: []*anomalyv1.Backlog{
		{Signal: handoffv1.Signal_SIGNAL_TRACES, ReceiveTime: timestamppb.New(h.deps.Now())},
	}}
	require.NoError(t, h.export(200))
	h.serve(66, 200)
	h.backlog = &anomalyv1.ReportBacklogRequest{}
	require.NoError(t, h.export(200))
	h.expectExported(200, 400+1350, 0)
}

func testRemoteFailover(t *testing.T, p *proxy) {
	a, b := newRemoteHarness(t, p), newRemoteHarness(t, p)
	a.serve(1, 50)
	require.NoError(t, a.export(50))
	b.serve(45, 60) // includes redelivered data
	require.Equal(t, 600.0, b.value(requests, 60), "before the export")
	require.NoError(t, b.export(60))
	b.expectExported(60, 600, 1)

	a.restart(0)
	a.serve(71, 80)
	require.NoError(t, a.export(80))
	a.expectExported(80, 700, 2)
	require.Equal(t, 2.0, a.value("resets("+requests+"[1h])", 80))
}

func TestIntegrationRemoteWriteRejections(t *testing.T) {
	b := startBackend(t, prometheus)
	h := newRemoteHarness(t, newProxy(t, b))
	// Two tenants with a backlog that exceeds the hour in which Prometheus accepts samples.
	for _, h.tenant = range []string{"a", "b"} {
		h.serve(1, 2)
		h.serve(999, 1000)
	}
	require.NoError(t, h.export(1000))

	for _, h.tenant = range []string{"a", "b"} {
		h.expectExported(1000, 40, 0)
	}
	require.Positive(t, h.stats()["samples native_histograms_disabled"])
	require.Zero(t, h.stats()["samples too_old"]+h.stats()["samples rejected"])

	h.tenant = "replay"
	h.serve(1, 2)
	h.serve(999, 1000)
	require.NoError(t, h.export(1000))
	require.Positive(t, h.stats()["samples too_old"])
	h.expectExported(1000, 20, 0)
	require.Equal(t, 40.0, h.value(fmt.Sprintf("%s - min_over_time(%[1]s[2h])", requests), 1000), "local samples precede the remote ones")
}
