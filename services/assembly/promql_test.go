package assembly

import (
	"context"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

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
	h := newHarness(t).withMetricStore(t)
	t.Cleanup(h.close)
	return h
}

// These are the queries of Grafana's service graph view, with a range of 20s.
func TestGrafanaServiceGraphQueries(t *testing.T) {
	h := newPromQLHarness(t)
	for i := range 8 {
		parts := ShopTraceAt(uint64(i+1), 10_000+i*5000)
		if i%2 == 1 {
			WithError(parts[0].ScopeSpans[0].Spans[0], "late")
			WithError(parts[0].ScopeSpans[0].Spans[1], "late")
		}
		h.push(uint64(i+1), parts...)
		h.wait(5 * time.Second)
	}
	require.Equal(t, []string{`{client="cart", server="postgresql@orders"} => 4`, `{client="front", server="cart"} => 4`},
		h.promQL(`sum by (client, server) (increase(traces_service_graph_request_total[20s]))`))
	require.Equal(t, []string{`{client="cart", server="postgresql@orders"} => 0`, `{client="front", server="cart"} => 4`},
		h.promQL(`sum by (client, server) (traces_service_graph_request_failed_total)`))
	require.Equal(t, []string{`{client="cart", connection_type="database", server="postgresql@orders"} => 1`, `{client="front", server="cart"} => 1`},
		h.promQL(`group by (client, connection_type, server) (traces_service_graph_request_server_seconds_sum)`))
	require.Equal(t, []string{`{client="front"} => 0.05`},
		h.promQL(`round(sum by (client) (rate(traces_service_graph_request_server_seconds_sum{client="front"}[20s]) / rate(traces_service_graph_request_server_seconds_count[20s])), 0.001)`))
	require.Equal(t, []string{`{client="front"} => 0.07`},
		h.promQL(`round(sum by (client) (histogram_avg(rate(traces_service_graph_request_client_seconds{client="front"}[20s]))), 0.001)`))
	require.Equal(t, []string{`{span_name="GET /"} => 4`, `{span_name="cart.get"} => 4`},
		h.promQL(`topk(5, sum by (span_name) (increase(traces_spanmetrics_calls_total{span_kind="SPAN_KIND_SERVER"}[20s])))`))

	for _, query := range []string{
		`histogram_quantile(.9, sum(rate(traces_spanmetrics_latency{span_name=~"GET /"}[20s])))`,
		`histogram_quantile(.9, sum(rate(traces_span_metrics_duration_seconds{span_name=~"GET /"}[20s])))`,
		`histogram_quantile(.9, sum by (le) (rate(traces_span_metrics_duration_seconds_bucket{span_name=~"GET /"}[20s])))`,
		`histogram_quantile(.9, sum by (le) (rate(traces_spanmetrics_latency_bucket{span_name=~"GET /"}[20s])))`,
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

	parts := ShopTraceAt(2, 25_000)
	WithError(parts[0].ScopeSpans[0].Spans[0], "late")
	h.push(2, parts...)
	h.wait(15 * time.Second)
	require.Equal(t, []string{`{span_name="GET /"} => 1`},
		h.promQL(`sum by (span_name) (increase(traces_span_metrics_calls_total{status_code="STATUS_CODE_ERROR"}[1m]))`))
}

func TestExemplarsReferToKeptTraces(t *testing.T) {
	h := newPromQLHarness(t)
	h.push(1, unwanted(ShopTraceAt(1, 10_000)...)...)
	h.push(2, ShopTraceAt(2, 10_000)...)
	h.push(3, unwanted(ShopTraceAt(3, 10_000)...)...)
	h.wait(5 * time.Second)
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

func TestWaitsByDesignMetric(t *testing.T) {
	h := newPromQLHarness(t)
	h.push(1,
		ServiceSpans("cart", NewSpan(1, 1, 0, "GET /slow", KindServer, 10_000, 12_000)),
		ServiceSpans("chat", WithAttrs(NewSpan(1, 2, 0, "GET /chat", KindServer, 10_000, 12_000), StringAttr("network.protocol.name", "websocket"))),
		ServiceSpans("feed", NewSpan(1, 3, 0, "feed.Subscribe", KindServer, 10_000, 12_000)))
	h.wait(5 * time.Second)
	require.Equal(t, []string{`{service_name="chat", span_name="GET /chat"} => 1`, `{service_name="feed", span_name="feed.Subscribe"} => 1`},
		h.promQL("triflow_operation_waits_by_design"))
}

func TestConcurrencyMetrics(t *testing.T) {
	h := newPromQLHarness(t)
	h.push(1, ServiceSpans("cart", NewSpan(1, 1, 0, "GET /cart", KindServer, 0, 5000), NewSpan(2, 2, 0, "GET /cart", KindServer, 0, 5000), NewSpan(3, 3, 0, "POST /cart", KindServer, 0, 5000)))
	h.wait(15 * time.Second)
	require.Equal(t, []string{`{service_name="cart"} => 0.25`}, h.promQL("triflow_service_concurrency_mean"), "15 s of 60")
	require.Equal(t, []string{`{service_name="cart"} => 3`}, h.promQL("triflow_service_concurrency_peak"))
	require.Equal(t, []string{`{service_name="cart", span_name="GET /cart"} => 2`, `{service_name="cart", span_name="POST /cart"} => 1`},
		h.promQL("triflow_operation_concurrency_peak"))
	require.Equal(t, []string{`{} => 2`}, h.promQL("count(triflow_operation_utilisation > 0.08 < 0.09)"), "5 s of 60")
}

func TestChargedSecondsEqualEntryDurations(t *testing.T) {
	h := newPromQLHarness(t)
	for i := range 8 {
		// Each span arrives on its own, so earlier charges are retracted.
		for j, span := range splitSpans(ShopTraceAt(uint64(i+1), 10_000+i*5000)) {
			h.push(uint64(10*i+j+1), span)
			h.publish()
		}
		h.wait(5 * time.Second)
	}

	want := []string{`{} => 0.4`}
	require.Equal(t, want, h.promQL(`round(sum(increase(triflow_charged_seconds_total[20s])), 0.0001)`))
	require.Equal(t, want, h.promQL(`round(histogram_sum(sum(increase(triflow_entry_duration_seconds{excluded="", long_running=""}[20s]))), 0.0001)`))
}
