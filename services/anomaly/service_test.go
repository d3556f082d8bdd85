package anomaly

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// utilization returns 20 points up to begin, of which the last five are high.
func utilization() (all []*metricsv1.Metric) {
	for n := -19; n <= 0; n++ {
		all = append(all, gauge("cpu.utilization", windowEnd(n), 0.2+0.7*float64((n+19)/15)))
	}
	return all
}

func TestOpenAnomaliesSurviveRestartAndTimeOut(t *testing.T) {
	h := newHarness(t, nil)
	h.push(1, utilization()...)
	h.replay(-20, 0, failing("pay", -5, 3))
	h.wait(time.Second)
	h.restart(time.Second)
	h.wait(time.Second)
	require.Equal(t, []string{"pay cpu.utilization -4-", "pay service.error.ratio -5-"}, h.anomalies())
	h.live(1, 18, failing("pay", -5, 3))
	require.Equal(t, []string{"pay cpu.utilization -4-0", "pay cpu.utilization 1- absent", "pay service.error.ratio -5-6"}, h.anomalies())
}

func TestOneFuturePointDoesNotMakeOthersLate(t *testing.T) {
	h := newHarness(t, nil)
	for i, m := range slices.Insert(utilization(), 5, gauge("cpu.utilization", windowEnd(100), 0.2)) {
		h.push(uint64(1+i), m)
	}
	h.wait(time.Second)
	require.Equal(t, []string{"pay cpu.utilization -4-"}, h.anomalies())
	require.Empty(t, h.unevaluated())
}

func TestMetricsOfAClockThatIsAheadAreJudged(t *testing.T) {
	h := newHarness(t, nil)
	for window := 40; window <= 100; window++ {
		h.export("a", threads(window, window, noisy(95, 100, 3)))
	}
	require.Equal(t, []string{"pay threads 95-"}, h.anomalies())
}

func TestLateMetricPointIsStoredButNotJudged(t *testing.T) {
	h := newHarness(t, nil)
	h.export("a", threads(-80, -11, steady))
	h.export("a", threads(-5, 0, steady))
	h.export("a", threads(-10, -6, noisy(-10, -6, 100)))
	h.wait(time.Second)

	require.Empty(t, h.anomalies())
	require.Equal(t, map[string]uint64{"late": 5}, h.unevaluated())

	stored, _ := h.promQL("threads", windowEnd(-6))
	require.Greater(t, h.valuesOf(stored)[0], 3000.0)
}

func TestTenantsAndNamespacesAreSeparate(t *testing.T) {
	h := newHarness(t, nil)
	h.replay(-20, 0, healthy("pay"))
	h.tenant = "acme"
	h.replay(-20, 0, failing("pay,namespace=eu", -5, 0))
	h.replay(-20, 0, healthy("pay,namespace=us"))
	h.push(1, utilization()...)
	h.wait(time.Second)
	h.restart(time.Second)
	h.wait(time.Second)
	require.Equal(t, []string{"pay cpu.utilization -4-", "pay,namespace=eu service.error.ratio -5-"}, h.anomalies())
	eu := h.list(&anomalyv1.ListAnomaliesRequest{Service: "pay,namespace=eu"}).GetAnomalies()
	require.Len(t, eu, 1)
	require.Equal(t, map[string]string{"service": "pay", "service_id": "pay,namespace=eu"}, eu[0].GetSeries().GetLabels())

	h.tenant = "default"
	require.Empty(t, h.anomalies())
	require.Empty(t, h.streams(&anomalyv1.QueryMetricsRequest{}))
	require.Zero(t, slices.Max(h.values("service.error.ratio")))
}

func TestOnlyNewWarningOrErrorTemplatesAreAnomalous(t *testing.T) {
	h := newHarness(t, nil)
	for _, severity := range []string{"info", "warn", "error"} {
		h.replay(-5, 0, func(n int) []load {
			return []load{{window: n, service: severity, severity: severity, ok: 20}, {window: n, service: "just started", severity: severity, ok: 20}}
		})
		h.replay(-30, 0, healthy(severity))
	}
	h.wait(time.Second)
	require.Equal(t, []string{"error log.template.rate -5-", "warn log.template.rate -5-"}, h.anomalies())
}

func TestMetricFloodDoesNotStopDetection(t *testing.T) {
	h := newHarness(t, func(c *Config) { c.maxSeries = 100 })
	flood := func(format string) (all []*metricsv1.Metric) {
		for i := range 300 {
			all = append(all, gauge(fmt.Sprintf(format, i), begin, 1))
		}
		return all
	}
	h.tenant = "noisy"
	h.push(1, flood("m%d.utilization")...)
	require.NotZero(t, h.unevaluated()["series_limit"])

	h.tenant = "default"
	require.Empty(t, h.unevaluated())
	h.push(2, append(utilization(), flood("m%d")...)...)
	h.replay(-20, 0, failing("pay", -5, 0))
	h.wait(time.Second)
	require.Equal(t, []string{"pay cpu.utilization -4-", "pay service.error.ratio -5-"}, h.anomalies())
}

func TestSeriesBeyondTheLimitAreCountedAndIdleOnesExpire(t *testing.T) {
	h := newHarness(t, func(c *Config) { c.maxSeries = 30 })
	h.replay(-200, -100, healthy("gone"))
	h.replay(-3, 0, healthy("new"))
	h.replay(-20, 0, func(n int) []load { return []load{{window: n, service: "pay", server: "db", ok: 10}} })
	h.wait(time.Second)
	h.replay(1, 30, func(n int) []load { return []load{{service: "proxy", server: fmt.Sprint(n), ok: 1}} })
	h.wait(12 * time.Second)
	require.NotZero(t, h.ledger().GetUnevaluatedSpanPoints()["series_limit"])
	require.Empty(t, h.unevaluated(), "no metrics were sent")
	h.wait(3 * time.Hour)
	h.wait(10 * time.Hour)
	h.wait(time.Minute)
	require.Zero(t, h.s.monitor.Stats().Series, "idle series must release their capacity; anomalies: %v", h.anomalies())
}

func TestLateWindowsAreStoredAndCounted(t *testing.T) {
	h := newHarness(t, nil)
	records := func(n int) []load { return []load{{window: n, service: "pay", severity: "info", ok: 5}} }
	h.replay(-200, 0, records)
	h.wait(13 * time.Second)
	h.replay(-190, -189, records)
	h.wait(5 * time.Second)
	require.Equal(t, map[string]uint64{"late": 2}, h.ledger().GetUnevaluatedLogPoints())
	require.Empty(t, h.unevaluated())
	require.Equal(t, []float64{1, 2, 2, 1}, h.values("log.template.rate")[9:13])
}

func TestStoppedServiceRejectsRequests(t *testing.T) {
	h := newHarness(t, nil)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.NoError(t, h.s.Run(ctx))
	require.ErrorIs(t, h.s.Push(t.Context(), metricsBatch(t, 1)), ErrStopped)
	_, err := h.ListAnomalies(t.Context(), &anomalyv1.ListAnomaliesRequest{})
	require.Equal(t, codes.Unavailable, status.Code(err))
}

func TestConcurrentUse(t *testing.T) {
	h := newHarness(t, nil)
	var wg sync.WaitGroup
	for i := range 20 {
		batch := metricsBatch(t, 1, utilization()...)
		batch.Sender = fmt.Sprint(i) // the batches of one sender are in order
		wg.Go(func() {
			assert.NoError(t, h.s.Push(t.Context(), batch))
			_, err := h.QuerySeries(t.Context(), &anomalyv1.QuerySeriesRequest{})
			assert.NoError(t, err)
		})
	}
	h.live(1, 5, healthy("pay"))
	wg.Wait()
	require.Equal(t, []string{"pay cpu.utilization -4-"}, h.anomalies())
}
