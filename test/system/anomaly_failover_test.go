package system

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
)

// The active instance is killed and replaced by one with an empty disk, which takes over from the
// standby as in a rolling update.
func TestIntegrationAnomalyFailsOverAndLosesItsDisk(t *testing.T) {
	t.Parallel()
	s, startReplica := startWithReplicas(t, map[string][]string{"anomaly": {"--clickhouse", clickhousetest.New(t).URL}})
	first := startReplica("anomaly", 0)
	first.match("instance is active")

	second := startReplica("anomaly", 1)
	now := time.Now()
	sendGauge := func(at time.Time) {
		point := &metricspb.NumberDataPoint{TimeUnixNano: uint64(at.UnixNano()), Value: &metricspb.NumberDataPoint_AsInt{AsInt: 1}}
		gauge := &metricspb.Metric{Name: "depth", Data: &metricspb.Metric_Gauge{Gauge: &metricspb.Gauge{DataPoints: []*metricspb.NumberDataPoint{point}}}}
		resp, body := s.postOTLP(newPayload("/v1/metrics", &metricspb.MetricsData{ResourceMetrics: []*metricspb.ResourceMetrics{
			{Resource: resourceWith("service.name", "queue"), ScopeMetrics: []*metricspb.ScopeMetrics{{Metrics: []*metricspb.Metric{gauge}}}},
		}}))
		require.Equal(t, http.StatusOK, resp.StatusCode, body)
	}
	// query returns the value of a PromQL expression at the time now, or "" if it fails.
	query := func(expression string) string {
		var got struct {
			Data struct{ Result []struct{ Value [2]any } }
		}
		path := fmt.Sprintf("/prometheus/api/v1/query?time=%d&query=%s", now.Unix()+10, url.QueryEscape(expression))
		if s.get(path, &got) != http.StatusOK {
			return ""
		}
		if len(got.Data.Result) == 0 {
			return "none"
		}
		return fmt.Sprint(got.Data.Result[0].Value[1])
	}
	await := func(expression, want string) {
		s.gateway.await(time.Minute, expression+" to be "+want, func() bool { return query(expression) == want })
	}
	// complete requires that the first successful response has all requests.
	complete := func(service string) {
		var got string
		s.gateway.await(time.Minute, "a response", func() bool { got = query(requestsOf(service)); return got != "" })
		require.Equal(t, "600", got)
	}

	sendGauge(now.Add(-time.Minute))

	// Each window is judged once, so the recording of cart precedes the recording of stock.
	s.sendFailingService("cart", now.Add(-10*time.Minute))
	await(requestsOf("cart"), "600")
	await("count_over_time(depth[1h])", "1")

	anomaly, incident := s.awaitAnomaly("service.error.ratio", time.Time{}), s.awaitIncidentOf("cart", now)
	second.match("msg=serving")

	first.kill()
	sendGauge(now)
	s.sendFailingService("stock", now)
	complete("cart")
	await(requestsOf("stock"), "600")
	await("count_over_time(depth[1h])", "2")

	replacement := startReplica("anomaly", 0)
	replacement.match("restoring the metric store")
	replacement.match("msg=serving")
	second.stop()
	complete("cart")
	complete("stock")
	require.Equal(t, "2", query("count_over_time(depth[1h])"))
	require.Equal(t, http.StatusOK, s.get("/api/v1/anomalies/"+anomaly, nil))
	s.awaitIncidentOf("stock", now)
	require.Equal(t, incident, s.awaitIncidentOf("cart", now))
}

func requestsOf(service string) string {
	return fmt.Sprintf("sum(triflow_instance_requests_total{service_name=%q})", service)
}

// awaitIncidentOf returns the ID of the only incident that began at least 30 s before a time and has
// the service as its first cause.
func (s *system) awaitIncidentOf(service string, before time.Time) string {
	var ids []string
	s.gateway.await(diagnosisTimeout, "an incident of "+service, func() bool {
		type cause struct{ Service string }
		var list struct {
			Incidents []struct {
				ID        string
				StartTime time.Time
				Causes    []cause
			}
		}
		s.get("/api/v1/incidents", &list)

		for _, i := range list.Incidents {
			if before.Sub(i.StartTime) >= 30*time.Second && slices.Index(i.Causes, cause{service}) == 0 {
				ids = append(ids, i.ID)
			}
		}
		return len(ids) > 0
	})
	require.Len(s.t, ids, 1)
	return ids[0]
}
