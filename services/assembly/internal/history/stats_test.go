package history

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

func TestSkewAndDelayDoNotChangeStatistics(t *testing.T) {
	h := newHarness(t)
	offsets := []time.Duration{0, -4 * time.Second, -20 * time.Second, -5 * time.Minute, 12 * time.Second, 5 * time.Minute}
	for _, at := range offsets {
		h.serveSteadily(700, request{service: fmt.Sprint("steady(", at), at: at, duration: time.Second / 2})
		h.serveSteadily(23, request{service: fmt.Sprint("new", at), at: at})
		h.serve(request{service: fmt.Sprint("single", at), at: at})
	}

	for _, at := range offsets {
		for _, window := range []time.Duration{10 * time.Second, time.Minute, 10 * time.Minute} {
			s := h.service(fmt.Sprint("steady(", at), Range{Window: window})
			rates := []float64{s.GetService().GetRed().GetRate(), s.GetOperations()[0].GetRed().GetRate(), s.GetCallees()[0].GetRed().GetRate()}
			assert.Equal(t, []float64{1, 1, 1}, rates, "offset %v, window %v", at, window)
			assert.Equal(t, 0.5, s.GetService().GetRed().GetMeanConcurrency())
			assert.Equal(t, 0.5, s.GetService().GetRed().GetPeakConcurrency())
		}
		assert.EqualValues(t, 23, h.service(fmt.Sprint("new", at), lastMinute).GetService().GetRed().GetRequests(), at)
		single := h.service(fmt.Sprint("single", at), lastMinute).GetService()
		assert.Equal(t, at > -time.Minute, single.GetRed().GetRequests() == 1, at)
	}
}

func TestWrongClockDoesNotHideOtherRequests(t *testing.T) {
	h := newHarness(t)
	h.serveSteadily(100, request{service: "outlier"})
	h.serve(request{service: "outlier", at: 5 * time.Minute})
	assert.EqualValues(t, 60, h.service("outlier", lastMinute).GetService().GetRed().GetRequests())

	h.serveSteadily(100, request{service: "mixed", instance: "punctual"})
	h.serveSteadily(100, request{service: "mixed", instance: "ahead", at: 5 * time.Minute})
	assert.EqualValues(t, 120, h.service("mixed", lastMinute).GetService().GetRed().GetRequests())
}

func TestStoppedServiceIsListedWithoutRequests(t *testing.T) {
	h := newHarness(t)
	h.serveSteadily(100, request{service: "api"})

	now := writeTime.Add(2 * time.Minute)
	h.Now = func() time.Time { return now }
	s := h.service("api", lastMinute)
	assert.Zero(t, s.GetService().GetRed().GetRequests())
	assert.Len(t, s.GetCallees(), 1)
	_, err := h.Service(t.Context(), "api", Range{Window: time.Minute, End: now})
	require.ErrorIs(t, err, ErrNotFound)

	now = now.Add(48 * time.Hour)
	_, err = h.Service(t.Context(), "api", lastMinute)
	require.ErrorIs(t, err, ErrNotFound)
	assert.EqualValues(t, 100, h.service("api", Range{Window: 72 * time.Hour}).GetService().GetRed().GetRequests())
}

func TestServicesAreIdentifiedByID(t *testing.T) {
	h := newHarness(t)
	h.serve(request{service: "api,namespace=shop", instance: "a", version: "1"})
	h.serve(request{service: "api,namespace=shop", instance: "b", version: "2", failed: true})
	h.serve(request{service: "api,namespace=billing"})
	h.serve(request{service: "cart,environment=prod"})
	_, err := h.Service(t.Context(), "api", lastMinute)
	require.ErrorIs(t, err, ErrAmbiguous)
	assert.ErrorContains(t, err, `["api,namespace=billing" "api,namespace=shop"]`)
	assert.Equal(t, "prod", h.service("cart", lastMinute).GetService().GetEnvironment())
	assert.EqualValues(t, 4, h.service("db", lastMinute).GetService().GetRed().GetRequests())

	s := h.service("api,namespace=shop", lastMinute)
	assert.Equal(t, 0.5, s.GetService().GetRed().GetErrorRatio())

	for i := range 2 {
		assert.EqualValues(t, i, s.GetInstances()[i].GetRed().GetErrors())
		assert.EqualValues(t, i, s.GetVersions()[i].GetRed().GetErrors())
	}

	foreign, err := h.Graph(tenant.NewContext(t.Context(), "other"), lastMinute, allStatistics)
	require.NoError(t, err)
	assert.Empty(t, foreign.GetServices())
}

func TestTransitAndConnectionWaitAreNotCalls(t *testing.T) {
	h := newHarness(t)
	edge := []string{spanseries.Client, "web", spanseries.Server, "api"}
	h.observe(spanseries.EdgeClient, 0, time.Second, edge...)
	h.observe(spanseries.EdgeTransit, 0, 30*time.Millisecond, edge...)
	h.observe(spanseries.EdgeConnect, 0, 7*time.Millisecond, append(edge, spanseries.Failed, spanseries.True)...)
	e := h.service("api", lastMinute).GetCallers()[0]
	assert.EqualValues(t, 1, e.GetRed().GetRequests())
	assert.EqualValues(t, 1, e.GetConnectionErrors())
	assert.Equal(t, 30*time.Millisecond, e.GetTransit().GetMean().AsDuration())
	assert.Equal(t, 7*time.Millisecond, e.GetConnectionWait().GetMean().AsDuration())
}

func TestQuantilesAreWithinFivePercent(t *testing.T) {
	h := newHarness(t)
	for d := 100 * time.Millisecond; d < 110*time.Millisecond; d += time.Millisecond {
		h.serve(request{service: d.String(), duration: d})
		assert.InEpsilon(t, d, h.service(d.String(), lastMinute).GetService().GetRed().GetP99().AsDuration(), 0.05)
	}
}

func TestStatisticsAgreeWithPromQL(t *testing.T) {
	h, random := newHarness(t), rand.New(rand.NewPCG(1, 2))
	for at := -8 * time.Hour; at < 0; at += time.Duration(random.IntN(20)) * time.Second {
		duration := time.Duration(random.ExpFloat64()*20) * time.Millisecond // sometimes zero
		h.serve(request{service: "api,namespace=shop", instance: "a", at: at, duration: duration, failed: random.IntN(4) == 0})
	}

	for _, length := range []time.Duration{47 * time.Second, time.Minute, 17 * time.Minute, 7 * time.Hour} {
		end := writeTime.Add(-time.Duration(random.IntN(1800)) * time.Second)
		increase := func(format, selector string) float64 {
			return h.promQL(fmt.Sprintf(format, fmt.Sprintf("sum(%[1]s - %[1]s offset %[2]v)", selector, length.Seconds())), end)
		}
		check := func(red *assemblyv1.Red, calls, failed, latency string) {
			assert.EqualValues(t, increase("%s", calls), red.GetRequests(), calls)
			assert.EqualValues(t, increase("%s", failed), red.GetErrors(), failed)
			assert.InDelta(t, increase("histogram_quantile(0.5, %s)", latency), red.GetP50().AsDuration().Seconds(), 1e-9, latency)
			assert.InDelta(t, increase("histogram_quantile(0.99, %s)", latency), red.GetP99().AsDuration().Seconds(), 1e-9, latency)
		}
		s := h.service("api", Range{Start: end.Add(-length), End: end})
		check(s.GetService().GetRed(), `traces_span_metrics_calls_total{service_name="api",service_namespace="shop"}`,
			`traces_spanmetrics_calls_total{service="api",status_code="STATUS_CODE_ERROR"}`, "traces_span_metrics_duration_seconds")
		check(s.GetInstances()[0].GetRed(), `triflow_instance_requests_total{service_instance_id="a"}`,
			"triflow_instance_requests_failed_total", "triflow_instance_latency_seconds")
		check(s.GetCallees()[0].GetRed(), `traces_service_graph_request_total{client="api",server="db"}`,
			"traces_service_graph_request_failed_total", "traces_service_graph_request_client_seconds")
		if red := s.GetService().GetRed(); length == time.Minute {
			assert.InDelta(t, h.promQL("triflow_service_concurrency_mean", end), red.GetMeanConcurrency(), 1e-9)
			assert.InDelta(t, h.promQL("triflow_service_concurrency_peak", end), red.GetPeakConcurrency(), 1e-9)
		}
	}
}
