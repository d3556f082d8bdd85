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

	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// WriteMetrics writes to the store, if there is one.
func (w *watcher) WriteMetrics(ctx context.Context, in *anomalyv1.WriteMetricsRequest, _ ...grpc.CallOption) (*anomalyv1.WriteMetricsResponse, error) {
	if w.down {
		return nil, errDown
	}
	request := pmetricotlp.NewExportRequest()
	if err := request.UnmarshalProto(in.GetMetrics()); err != nil || w.store == nil {
		return &anomalyv1.WriteMetricsResponse{}, err
	}
	tally, err := w.store.Write(ctx, request.Metrics(), w.now())
	w.refused += tally.Late + tally.Over + tally.Invalid
	return &anomalyv1.WriteMetricsResponse{}, err
}

// promQL evaluates an instant query and returns the sorted series without job and __name__.
func (b *bench) ask(query string) []string {
	q, err := b.watch.store.Instant(context.Background(), query, b.clock.read(), 0)
	require.NoError(b.t, err)
	defer q.Close()
	result := q.Exec(context.Background())
	require.NoError(b.t, result.Err)
	vector, err := result.Vector()
	require.NoError(b.t, err)
	var lines []string
	for _, s := range vector {
		line := s.Metric.MatchLabels(false, "job", "__name__").String()
		lines = append(lines, line+strings.TrimSuffix(s.String()[strings.Index(s.String(), " => "):], " @["+s.String()[strings.Index(s.String(), "@[")+2:]))
	}
	sort.Strings(lines)
	return lines
}

func newAskedBench(t *testing.T) *bench {
	b := newBench(t)
	store, err := metricstore.Open(metricstore.Options{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Retention: 24 * time.Hour, MaxBytes: 1 << 30, MaxSeries: 10_000,
	})
	require.NoError(t, err)
	b.watch.store, b.watch.now = store, b.clock.read
	t.Cleanup(func() {
		require.Zero(t, b.watch.refused)
		require.NoError(t, store.Close())
		b.close()
	})
	return b
}

// These are the queries of Grafana's service graph view, with a range of 1m.
func TestGrafanaServiceGraphQueries(t *testing.T) {
	b := newAskedBench(t)
	for i := range 8 {
		parts := shopAt(uint64(i+1), 10_000+i*15_000)
		if i%2 == 1 {
			failing(parts[0].ScopeSpans[0].Spans[0], "late")
			failing(parts[0].ScopeSpans[0].Spans[1], "late")
		}
		b.push(uint64(i+1), parts...)
		b.wait(15 * time.Second)
		require.NoError(t, b.publisher.passTotals(t.Context()))
	}
	require.Equal(t, []string{`{client="cart", server="postgresql@orders"} => 4`, `{client="front", server="cart"} => 4`},
		b.ask(`sum by (client, server) (increase(traces_service_graph_request_total[1m]))`))
	require.Equal(t, []string{`{client="cart", server="postgresql@orders"} => 0`, `{client="front", server="cart"} => 4`},
		b.ask(`sum by (client, server) (traces_service_graph_request_failed_total)`))
	require.Equal(t, []string{`{client="cart", connection_type="database", server="postgresql@orders"} => 1`, `{client="front", server="cart"} => 1`},
		b.ask(`group by (client, connection_type, server) (traces_service_graph_request_server_seconds_sum)`))
	require.Equal(t, []string{`{client="front"} => 0.05`},
		b.ask(`round(sum by (client) (rate(traces_service_graph_request_server_seconds_sum{client="front"}[1m]) / rate(traces_service_graph_request_server_seconds_count[1m])), 0.001)`))
	require.Equal(t, []string{`{client="front"} => 0.07`},
		b.ask(`round(sum by (client) (histogram_avg(rate(traces_service_graph_request_client_seconds{client="front"}[1m]))), 0.001)`))
	require.Equal(t, []string{`{span_name="GET /"} => 4`, `{span_name="cart.get"} => 4`},
		b.ask(`topk(5, sum by (span_name) (increase(traces_spanmetrics_calls_total{span_kind="SPAN_KIND_SERVER"}[1m])))`))
	for _, query := range []string{
		`histogram_quantile(.9, sum(rate(traces_spanmetrics_latency{span_name=~"GET /"}[1m])))`,
		`histogram_quantile(.9, sum(rate(traces_span_metrics_duration_seconds{span_name=~"GET /"}[1m])))`,
		`histogram_quantile(.9, sum by (le) (rate(traces_span_metrics_duration_seconds_bucket{span_name=~"GET /"}[1m])))`,
		`histogram_quantile(.9, sum by (le) (rate(traces_spanmetrics_latency_bucket{span_name=~"GET /"}[1m])))`,
	} {
		require.Equal(t, []string{`{} => 0.1`}, b.ask("round("+query+", 0.1)"), query)
	}
	require.Equal(t, []string{
		`{service_name="cart", span_kind="SPAN_KIND_CLIENT", span_name="SELECT", status_code="STATUS_CODE_UNSET"} => 8`,
		`{service_name="cart", span_kind="SPAN_KIND_SERVER", span_name="cart.get", status_code="STATUS_CODE_UNSET"} => 8`,
		`{service_name="front", span_kind="SPAN_KIND_CLIENT", span_name="call cart", status_code="STATUS_CODE_ERROR"} => 4`,
		`{service_name="front", span_kind="SPAN_KIND_CLIENT", span_name="call cart", status_code="STATUS_CODE_UNSET"} => 4`,
		`{service_name="front", span_kind="SPAN_KIND_SERVER", span_name="GET /", status_code="STATUS_CODE_ERROR"} => 4`,
		`{service_name="front", span_kind="SPAN_KIND_SERVER", span_name="GET /", status_code="STATUS_CODE_UNSET"} => 4`,
	}, b.ask("traces_span_metrics_calls_total"))
}

func TestFirstErrorCountsInRate(t *testing.T) {
	b := newAskedBench(t)
	b.push(1, shopAt(1, 10_000)...)
	b.wait(15 * time.Second)
	require.NoError(t, b.publisher.passTotals(t.Context()))
	parts := shopAt(2, 25_000)
	failing(parts[0].ScopeSpans[0].Spans[0], "late")
	b.push(2, parts...)
	b.wait(15 * time.Second)
	require.NoError(t, b.publisher.passTotals(t.Context()))
	require.Equal(t, []string{`{span_name="GET /"} => 1`},
		b.ask(`sum by (span_name) (increase(traces_span_metrics_calls_total{status_code="STATUS_CODE_ERROR"}[1m]))`))
}

func TestExemplarsReferToKeptTraces(t *testing.T) {
	b := newAskedBench(t)
	b.push(1, unwanted(shopAt(1, 10_000)...)...)
	b.push(2, shopAt(2, 10_000)...)
	b.push(3, unwanted(shopAt(3, 10_000)...)...)
	b.wait(5 * time.Second)
	require.NoError(t, b.publisher.passTotals(t.Context()))
	expr, err := b.watch.store.Parse(`traces_span_metrics_duration_seconds`)
	require.NoError(t, err)
	found, err := b.watch.store.Exemplars(t.Context(), expr, time.Time{}, time.Time{})
	require.NoError(t, err)
	require.Len(t, found, 4, "one per span")
	expr, err = b.watch.store.Parse(`{__name__=~"traces_service_graph_request_(client|server)_seconds"}`)
	require.NoError(t, err)
	calls, err := b.watch.store.Exemplars(t.Context(), expr, time.Time{}, time.Time{})
	require.NoError(t, err)
	require.Len(t, calls, 4, "client and server side of two edges")
	expr, err = b.watch.store.Parse(`histogram_quantile(.9, sum by (le) (rate(traces_span_metrics_duration_seconds_bucket[1m])))`)
	require.NoError(t, err)
	classic, err := b.watch.store.Exemplars(t.Context(), expr, time.Time{}, time.Time{})
	require.NoError(t, err)
	require.Len(t, classic, 2, "one per server span")
	for _, s := range slices.Concat(found, calls, classic) {
		require.Equal(t, traceOf(2).String(), s.Exemplars[0].Labels.Get("trace_id"))
	}
}

func TestTotalsAreRetried(t *testing.T) {
	b := newAskedBench(t)
	b.push(1, shopAt(1, 10_000)...)
	b.watch.down = true
	require.ErrorIs(t, b.publisher.passTotals(t.Context()), errDown)
	require.NoError(t, b.publisher.passTotals(t.Context()), "the retry is not due yet")
	b.watch.down = false
	b.push(2, shopAt(2, 10_000)...)
	b.wait(totalsRetry)
	require.NoError(t, b.publisher.passTotals(t.Context()))
	require.Equal(t, []string{`{} => 2`}, b.ask(`sum(traces_span_metrics_calls_total{span_name="GET /"})`))
}

func TestNameImpliesWaiting(t *testing.T) {
	for name, want := range map[string]bool{
		"GET /v1/watch/pods": true, "StreamingPull": true, "/triflow.v1.Live/WatchDocuments": true, "long-poll": true, "SSE events": true,
		"GET /upstream": false, "GET /": false, "watchmaker.list": false, "": false,
	} {
		require.Equal(t, want, saysItWaits(name), name)
	}
}

func TestWaitsByDesignMetric(t *testing.T) {
	b := newAskedBench(t)
	b.push(1,
		from("cart", span(1, 1, 0, "GET /slow", serving, 10_000, 12_000)),
		from("chat", with(span(1, 2, 0, "GET /chat", serving, 10_000, 12_000), text("network.protocol.name", "websocket"))),
		from("feed", span(1, 3, 0, "feed.Subscribe", serving, 10_000, 12_000)))
	b.wait(5 * time.Second)
	require.NoError(t, b.publisher.passTotals(t.Context()))
	require.Equal(t, []string{`{service_name="chat", span_name="GET /chat"} => 1`, `{service_name="feed", span_name="feed.Subscribe"} => 1`},
		b.ask("triflow_operation_waits_by_design"))
}

func TestConcurrencyMetrics(t *testing.T) {
	b := newAskedBench(t)
	b.push(1, from("cart", span(1, 1, 0, "GET /cart", serving, 0, 5000), span(2, 2, 0, "GET /cart", serving, 0, 5000), span(3, 3, 0, "POST /cart", serving, 0, 5000)))
	b.wait(15 * time.Second)
	require.NoError(t, b.publisher.passTotals(t.Context()))
	require.Equal(t, []string{`{service_name="cart"} => 0.25`}, b.ask("triflow_service_concurrency_mean"), "15 s of 60")
	require.Equal(t, []string{`{service_name="cart"} => 3`}, b.ask("triflow_service_concurrency_peak"))
	require.Equal(t, []string{`{service_name="cart", span_name="GET /cart"} => 2`, `{service_name="cart", span_name="POST /cart"} => 1`},
		b.ask("triflow_operation_concurrency_peak"))
	require.Equal(t, []string{`{} => 2`}, b.ask("count(triflow_operation_utilisation > 0.08 < 0.09)"), "5 s of 60")
}
