package assembly

import (
	"context"
	"log/slog"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/pdata/pmetric/pmetricotlp"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/assembly/internal/spanmetrics"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// at returns the points with timestamp t, by series.
func (a *fakeAnomaly) at(t time.Time) map[string]*anomalyv1.Point {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := make(map[string]*anomalyv1.Point)
	for _, p := range a.points {
		l := p.GetSeries().GetLabels()
		if p.GetTime().AsTime().Equal(t) {
			all[p.GetSeries().GetName()+" "+l["service"]+l["client"]+" "+l["server"]] = p
		}
	}
	return all
}

// tick advances the clock by n seconds, flushing and publishing after each.
func (h *harness) tick(n int) {
	for range n {
		h.wait(time.Second)
		require.NoError(h.t, h.publisher.PublishSteps(context.Background()))
	}
}

func TestStepsArePublished(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.tick(10)
	parts := ShopTraceAt(1, 20_000)
	WithError(parts[0].ScopeSpans[0].Spans[0], "late")
	h.push(1, parts...)
	h.push(2, ShopTraceAt(2, 20_100)...)
	h.tick(15)
	step := h.anomaly.at(BaseTime().Add(25 * time.Second))
	require.InDelta(t, 0.4, step["service.request.rate front "].GetValue(), 1e-9)
	require.InDelta(t, 0.5, step["service.error.ratio front "].GetValue(), 1e-9)
	require.InEpsilon(t, 0.1, step["service.latency.p90 front "].GetValue(), 0.05)
	require.InEpsilon(t, 0.03, step["service.self_time.p90 front "].GetValue()-0.02, 0.1, "30 ms outside the call and 20 ms in the network")
	require.InDelta(t, 0.5, step["service.own_error.ratio front "].GetValue(), 1e-9)
	require.InDelta(t, 1, step["service.root.ratio front "].GetValue(), 1e-9)
	require.InDelta(t, 0, step["service.root.ratio cart "].GetValue(), 1e-9)
	require.InEpsilon(t, 0.02, step["service.self_time.p90 cart "].GetValue(), 0.05, "the query is not self time")
	require.InDelta(t, 0.4, step["edge.request.rate front cart"].GetValue(), 1e-9)
	require.InDelta(t, 1, step["edge.fanout front cart"].GetValue(), 1e-9)
	require.InEpsilon(t, 0.03, step["edge.latency.p90 cart postgresql@orders"].GetValue(), 0.05)
	require.Equal(t, float64(2), step["service.latency.p90 front "].GetWeight())
	require.NotContains(t, step, "service.request.rate postgresql@orders ")

	silent := h.anomaly.at(BaseTime().Add(30 * time.Second))
	require.Zero(t, silent["service.request.rate front "].GetValue())
	require.Zero(t, silent["edge.request.rate front cart"].GetValue())
	require.Len(t, silent, 4, "rates of two services and two edges")
}

func TestLongPollsAreExcludedFromEdgeLatency(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.tick(10)
	for i := range uint64(20) { // most are long polls
		h.push(i+1,
			ServiceSpans("front", NewSpan(i+1, 1, 0, "GET /", KindServer, 19_000, 22_000), NewSpan(i+1, 2, 1, "call feed", KindClient, 19_000, 22_000),
				WithAttrs(NewSpan(i+1, 5, 1, "poll orders", KindClient, 19_000, 22_000), StringAttr("messaging.system", "sqs"), StringAttr("messaging.operation.type", "receive"))),
			ServiceSpans("feed", NewSpan(i+1, 3, 2, "feed.Subscribe", KindServer, 19_000, 22_000)))
	}
	h.push(100,
		ServiceSpans("front", NewSpan(100, 1, 0, "GET /", KindServer, 21_000, 21_100), NewSpan(100, 2, 1, "call feed", KindClient, 21_000, 21_050),
			WithAttrs(NewSpan(100, 5, 1, "send orders", KindClient, 21_000, 21_050), StringAttr("messaging.system", "sqs"))),
		ServiceSpans("feed", NewSpan(100, 3, 2, "feed.Get", KindServer, 21_000, 21_050)))
	h.tick(15)
	step := h.anomaly.at(BaseTime().Add(25 * time.Second))
	for _, edge := range []string{"front feed", "front sqs"} {
		require.InEpsilon(t, 0.05, step["edge.latency.p90 "+edge].GetValue(), 0.05, edge)
		require.InDelta(t, 21.0/5, step["edge.request.rate "+edge].GetValue(), 1e-9, edge)
	}
}

func TestPointsAreRetriedWithoutDuplicates(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.tick(10)
	h.push(1, ShopTraceAt(1, 20_000)...)
	h.anomaly.down = true
	h.wait(15 * time.Second)
	require.ErrorIs(t, h.publisher.PublishSteps(context.Background()), errDown)
	require.Empty(t, h.anomaly.points)
	h.anomaly.down = false
	h.tick(2)
	seen := make(map[string]bool)
	for _, p := range h.anomaly.points {
		key := p.GetSeries().String() + p.GetTime().String()
		require.False(t, seen[key])
		seen[key] = true
	}
	require.Contains(t, h.anomaly.at(BaseTime().Add(25*time.Second)), "service.request.rate cart ")
}

func TestFirstPartialStepIsSkipped(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.clock.advance(2 * time.Second)
	h.push(1, ShopTraceAt(1, 10_000)...)
	h.tick(20)
	for _, p := range h.anomaly.points {
		require.True(t, p.GetTime().AsTime().After(timestamppb.New(BaseTime().Add(15*time.Second)).AsTime()))
	}
}

// WriteMetrics writes to the store, if there is one.
func (a *fakeAnomaly) WriteMetrics(ctx context.Context, in *anomalyv1.WriteMetricsRequest, _ ...grpc.CallOption) (*anomalyv1.WriteMetricsResponse, error) {
	if a.down {
		return nil, errDown
	}
	request := pmetricotlp.NewExportRequest()
	if err := request.UnmarshalProto(in.GetMetrics()); err != nil || a.store == nil {
		return &anomalyv1.WriteMetricsResponse{}, err
	}
	counts, err := a.store.Write(ctx, metricstore.Batch{Metrics: request.Metrics(), Received: a.now()})
	a.rejected += request.Metrics().DataPointCount() - int(counts[metricstore.Stored]+counts[metricstore.Duplicate])
	return &anomalyv1.WriteMetricsResponse{}, err
}

// promQL evaluates an instant query and returns the sorted series without job and __name__.
func (h *harness) promQL(query string) []string {
	q, err := h.anomaly.store.InstantQuery(context.Background(), query, h.clock.read(), 0)
	require.NoError(h.t, err)
	defer q.Close()
	result := q.Exec(context.Background())
	require.NoError(h.t, result.Err)
	vector, err := result.Vector()
	require.NoError(h.t, err)
	var lines []string
	for _, s := range vector {
		line := s.Metric.MatchLabels(false, "job", "__name__").String()
		lines = append(lines, line+strings.TrimSuffix(s.String()[strings.Index(s.String(), " => "):], " @["+s.String()[strings.Index(s.String(), "@[")+2:]))
	}
	sort.Strings(lines)
	return lines
}

func newPromQLHarness(t *testing.T) *harness {
	h := newHarness(t)
	store, err := metricstore.Open(metricstore.Options{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Retention: 24 * time.Hour, MaxBytes: 1 << 30, MaxSeries: 10_000,
	})
	require.NoError(t, err)
	h.anomaly.store, h.anomaly.now = store, h.clock.read
	t.Cleanup(func() {
		require.Zero(t, h.anomaly.rejected)
		require.NoError(t, store.Close())
		h.close()
	})
	return h
}

// These are the queries of Grafana's service graph view, with a range of 1m.
func TestGrafanaServiceGraphQueries(t *testing.T) {
	h := newPromQLHarness(t)
	for i := range 8 {
		parts := ShopTraceAt(uint64(i+1), 10_000+i*15_000)
		if i%2 == 1 {
			WithError(parts[0].ScopeSpans[0].Spans[0], "late")
			WithError(parts[0].ScopeSpans[0].Spans[1], "late")
		}
		h.push(uint64(i+1), parts...)
		h.wait(15 * time.Second)
		require.NoError(t, h.publisher.PublishTotals(t.Context()))
	}
	require.Equal(t, []string{`{client="cart", server="postgresql@orders"} => 4`, `{client="front", server="cart"} => 4`},
		h.promQL(`sum by (client, server) (increase(traces_service_graph_request_total[1m]))`))
	require.Equal(t, []string{`{client="cart", server="postgresql@orders"} => 0`, `{client="front", server="cart"} => 4`},
		h.promQL(`sum by (client, server) (traces_service_graph_request_failed_total)`))
	require.Equal(t, []string{`{client="cart", connection_type="database", server="postgresql@orders"} => 1`, `{client="front", server="cart"} => 1`},
		h.promQL(`group by (client, connection_type, server) (traces_service_graph_request_server_seconds_sum)`))
	require.Equal(t, []string{`{client="front"} => 0.05`},
		h.promQL(`round(sum by (client) (rate(traces_service_graph_request_server_seconds_sum{client="front"}[1m]) / rate(traces_service_graph_request_server_seconds_count[1m])), 0.001)`))
	require.Equal(t, []string{`{client="front"} => 0.07`},
		h.promQL(`round(sum by (client) (histogram_avg(rate(traces_service_graph_request_client_seconds{client="front"}[1m]))), 0.001)`))
	require.Equal(t, []string{`{span_name="GET /"} => 4`, `{span_name="cart.get"} => 4`},
		h.promQL(`topk(5, sum by (span_name) (increase(traces_spanmetrics_calls_total{span_kind="SPAN_KIND_SERVER"}[1m])))`))
	for _, query := range []string{
		`histogram_quantile(.9, sum(rate(traces_spanmetrics_latency{span_name=~"GET /"}[1m])))`,
		`histogram_quantile(.9, sum(rate(traces_span_metrics_duration_seconds{span_name=~"GET /"}[1m])))`,
		`histogram_quantile(.9, sum by (le) (rate(traces_span_metrics_duration_seconds_bucket{span_name=~"GET /"}[1m])))`,
		`histogram_quantile(.9, sum by (le) (rate(traces_spanmetrics_latency_bucket{span_name=~"GET /"}[1m])))`,
	} {
		require.Equal(t, []string{`{} => 0.1`}, h.promQL("round("+query+", 0.1)"), query)
	}
	require.Equal(t, []string{
		`{service_name="cart", span_kind="SPAN_KIND_CLIENT", span_name="SELECT", status_code="STATUS_CODE_UNSET"} => 8`,
		`{service_name="cart", span_kind="SPAN_KIND_SERVER", span_name="cart.get", status_code="STATUS_CODE_UNSET"} => 8`,
		`{service_name="front", span_kind="SPAN_KIND_CLIENT", span_name="call cart", status_code="STATUS_CODE_ERROR"} => 4`,
		`{service_name="front", span_kind="SPAN_KIND_CLIENT", span_name="call cart", status_code="STATUS_CODE_UNSET"} => 4`,
		`{service_name="front", span_kind="SPAN_KIND_SERVER", span_name="GET /", status_code="STATUS_CODE_ERROR"} => 4`,
		`{service_name="front", span_kind="SPAN_KIND_SERVER", span_name="GET /", status_code="STATUS_CODE_UNSET"} => 4`,
	}, h.promQL("traces_span_metrics_calls_total"))
}

func TestFirstErrorCountsInRate(t *testing.T) {
	h := newPromQLHarness(t)
	h.push(1, ShopTraceAt(1, 10_000)...)
	h.wait(15 * time.Second)
	require.NoError(t, h.publisher.PublishTotals(t.Context()))
	parts := ShopTraceAt(2, 25_000)
	WithError(parts[0].ScopeSpans[0].Spans[0], "late")
	h.push(2, parts...)
	h.wait(15 * time.Second)
	require.NoError(t, h.publisher.PublishTotals(t.Context()))
	require.Equal(t, []string{`{span_name="GET /"} => 1`},
		h.promQL(`sum by (span_name) (increase(traces_span_metrics_calls_total{status_code="STATUS_CODE_ERROR"}[1m]))`))
}

func TestExemplarsReferToKeptTraces(t *testing.T) {
	h := newPromQLHarness(t)
	h.push(1, unwanted(ShopTraceAt(1, 10_000)...)...)
	h.push(2, ShopTraceAt(2, 10_000)...)
	h.push(3, unwanted(ShopTraceAt(3, 10_000)...)...)
	h.wait(5 * time.Second)
	require.NoError(t, h.publisher.PublishTotals(t.Context()))
	expr, err := h.anomaly.store.Parse(`traces_span_metrics_duration_seconds`)
	require.NoError(t, err)
	found, err := h.anomaly.store.Exemplars(t.Context(), expr, time.Time{}, time.Time{})
	require.NoError(t, err)
	require.Len(t, found, 4, "one per span")
	expr, err = h.anomaly.store.Parse(`{__name__=~"traces_service_graph_request_(client|server)_seconds"}`)
	require.NoError(t, err)
	calls, err := h.anomaly.store.Exemplars(t.Context(), expr, time.Time{}, time.Time{})
	require.NoError(t, err)
	require.Len(t, calls, 4, "client and server side of two edges")
	expr, err = h.anomaly.store.Parse(`histogram_quantile(.9, sum by (le) (rate(traces_span_metrics_duration_seconds_bucket[1m])))`)
	require.NoError(t, err)
	classic, err := h.anomaly.store.Exemplars(t.Context(), expr, time.Time{}, time.Time{})
	require.NoError(t, err)
	require.Len(t, classic, 2, "one per server span")
	for _, s := range slices.Concat(found, calls, classic) {
		require.Equal(t, TraceID(2).String(), s.Exemplars[0].Labels.Get("trace_id"))
	}
}

func TestTotalsAreRetried(t *testing.T) {
	h := newPromQLHarness(t)
	h.push(1, ShopTraceAt(1, 10_000)...)
	h.anomaly.down = true
	require.ErrorIs(t, h.publisher.PublishTotals(t.Context()), errDown)
	require.NoError(t, h.publisher.PublishTotals(t.Context()), "the retry is not due yet")
	h.anomaly.down = false
	h.push(2, ShopTraceAt(2, 10_000)...)
	h.wait(spanmetrics.TotalsRetry)
	require.NoError(t, h.publisher.PublishTotals(t.Context()))
	require.Equal(t, []string{`{} => 2`}, h.promQL(`sum(traces_span_metrics_calls_total{span_name="GET /"})`))
}

func TestWaitsByDesignMetric(t *testing.T) {
	h := newPromQLHarness(t)
	h.push(1,
		ServiceSpans("cart", NewSpan(1, 1, 0, "GET /slow", KindServer, 10_000, 12_000)),
		ServiceSpans("chat", WithAttrs(NewSpan(1, 2, 0, "GET /chat", KindServer, 10_000, 12_000), StringAttr("network.protocol.name", "websocket"))),
		ServiceSpans("feed", NewSpan(1, 3, 0, "feed.Subscribe", KindServer, 10_000, 12_000)))
	h.wait(5 * time.Second)
	require.NoError(t, h.publisher.PublishTotals(t.Context()))
	require.Equal(t, []string{`{service_name="chat", span_name="GET /chat"} => 1`, `{service_name="feed", span_name="feed.Subscribe"} => 1`},
		h.promQL("triflow_operation_waits_by_design"))
}

func TestConcurrencyMetrics(t *testing.T) {
	h := newPromQLHarness(t)
	h.push(1, ServiceSpans("cart", NewSpan(1, 1, 0, "GET /cart", KindServer, 0, 5000), NewSpan(2, 2, 0, "GET /cart", KindServer, 0, 5000), NewSpan(3, 3, 0, "POST /cart", KindServer, 0, 5000)))
	h.wait(15 * time.Second)
	require.NoError(t, h.publisher.PublishTotals(t.Context()))
	require.Equal(t, []string{`{service_name="cart"} => 0.25`}, h.promQL("triflow_service_concurrency_mean"), "15 s of 60")
	require.Equal(t, []string{`{service_name="cart"} => 3`}, h.promQL("triflow_service_concurrency_peak"))
	require.Equal(t, []string{`{service_name="cart", span_name="GET /cart"} => 2`, `{service_name="cart", span_name="POST /cart"} => 1`},
		h.promQL("triflow_operation_concurrency_peak"))
	require.Equal(t, []string{`{} => 2`}, h.promQL("count(triflow_operation_utilisation > 0.08 < 0.09)"), "5 s of 60")
}
