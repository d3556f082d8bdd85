package signaltest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

func (s *system) onlyIncident(t *testing.T) incident.Incident {
	t.Helper()

	found := s.analyze()
	require.Len(t, found, 1)
	return found[0].Incident
}

func TestFailuresHiddenFromUsersAreInfo(t *testing.T) {
	s := newSystem(600)
	s.chain(constant(10), healthy("web"))
	s.chain(constant(10), healthy("ads").failing(1, 100, ongoing))
	s.Edges = append(s.Edges, evidence.Edge{Caller: "web", Callee: "ads"})
	s.add(evidence.Series{Entity: "web", Peer: "ads", Source: evidence.Spans, Signal: evidence.Errors}, window, constant(0).with(1, 100, ongoing), constant(50))

	found := s.onlyIncident(t)
	require.Equal(t, incident.Info, found.Severity)
	require.Zero(t, found.Impact.Failed)
	require.Equal(t, "5000 of 5000 requests to ads failed, although those of its callers succeeded.", found.Impact.String())
}

func TestSlowCallsForWhichNoRequestWaitsAreNoIncident(t *testing.T) {
	s := newSystem(600)
	s.chain(constant(10), healthy("web"))

	calls := evidence.Series{Entity: "web", Peer: "audit", Source: evidence.Spans, Signal: evidence.Latency}
	s.add(calls, window, s.noisy(constant(0.02).with(2, 300, ongoing)), constant(50))
	check(t, s.analyze())
}

func TestOneFaultyInstanceIsGradedByTheShareOfAllRequests(t *testing.T) {
	s := newSystem(400)
	for i := range 10 {
		failed := constant(0)
		if i == 0 {
			failed = failed.with(100, 300, ongoing)
		}

		instance := fmt.Sprint("web-", i)
		s.requestMetric(instance, "/pay", "200", func(t int) float64 { return 100 - failed(t) })
		s.requestMetric(instance, "/pay", "500", failed)
	}

	found := s.onlyIncident(t)
	require.Equal(t, incident.Warning, found.Severity)
	require.Equal(t, "1000 of 10000 requests to web (/pay) failed.", found.Impact.String())
}

func TestGaugesGiveSharesAndLevelsInsteadOfCounts(t *testing.T) {
	for metric, test := range map[string]struct {
		value    curve
		summary  string
		severity incident.Severity
	}{
		"error_ratio":         {constant(0).with(0.4, 300, ongoing), `^About \d\d\.?\d?% of the requests to api failed\.$`, incident.Critical},
		"latency_ms":          {constant(50).with(3000, 300, ongoing), `^The latency of api rose from \S+ ms to \S+ s\.$`, incident.Critical},
		"latency_p99_ms":      {constant(50).with(3000, 300, ongoing), `^The p99 latency of api rose from \S+ ms to \S+ s\.$`, incident.Warning},
		"latency":             {constant(5).with(300, 300, ongoing), `^The latency of api rose from \S+ to \S+\.$`, incident.Warning},
		"process_cpu_percent": {constant(5).with(90, 300, ongoing), `^1 service is affected\.$`, incident.Info},
	} {
		t.Run(metric, func(t *testing.T) {
			s := newSystem(900)
			s.gauge("api", metric, 15, test.value)

			found := s.onlyIncident(t)
			require.Regexp(t, test.summary, found.Impact.String())
			require.Equal(t, test.severity, found.Severity)
			require.Zero(t, found.Impact.Requests)
		})
	}
}

func TestResourceUsageDoesNotExtendOrReopenAnIncident(t *testing.T) {
	for _, from := range []int{100, 170, 400} {
		s := newSystem(600)
		s.chain(constant(10), healthy("web"), healthy("api").failing(0.5, 100, 160))
		s.gauge("node", "system.cpu.utilization", 5, constant(0.1).with(0.95, from, ongoing))
		found := s.onlyIncident(t)
		require.False(t, found.Ongoing)
		require.Equal(t, evidence.Range{Start: at(100), End: at(160)}, found.Window.Fault)
	}
}

func TestCPUOfATracedServiceNeedsHarm(t *testing.T) {
	s := newSystem(600)
	s.chain(constant(10), healthy("api"))
	s.gauge("api", "container.cpu.utilization", 5, constant(0.1).with(0.95, 300, ongoing))
	check(t, s.analyze())
}

func TestErrorLogsOfSuccessfulRequestsAreNoIncident(t *testing.T) {
	s := newSystem(300)
	s.chain(constant(10), healthy("api"))
	s.log("api", "INFO served <*>", constant(10))
	s.log("api", "ERROR query failed: context canceled", constant(0).with(2, 150, ongoing))
	check(t, s.analyze())
}

func TestColdStartIsNoBaseline(t *testing.T) {
	s := newSystem(300)
	s.chain(constant(100), healthy("api").failing(1, 0, 10).failing(0.5, 100, 160))
	require.InDelta(t, 3000, s.onlyIncident(t).Impact.Failed, 0)
}

func TestRoutesOfAMetricAreJudgedSeparately(t *testing.T) {
	s := newSystem(1200)
	add := func(route, status string, count curve) {
		attributes := map[string]string{"http.route": route, "http.response.status_code": status}
		s.add(evidence.Series{Entity: "web", Name: "http.server.request.duration", Unit: "s", Attributes: attributes}, 60, s.noisy(constant(0.1)), count)
		s.Series[len(s.Series)-1].Source = evidence.Metrics // after add, which gives metrics no counts
	}
	add("/", "200", constant(6000))
	add("/pay", "200", constant(20).with(0, 900, ongoing))
	add("/pay", "500", constant(0).with(20, 900, ongoing))

	found := s.onlyIncident(t)
	require.Equal(t, incident.Critical, found.Severity)
	require.InDelta(t, 100, found.Impact.Requests, 0)
}

func TestServiceWithSpansAndMetricsIsCountedOnce(t *testing.T) {
	s := newSystem(600)
	s.chain(constant(10), healthy("web").failing(0.5, 300, ongoing))
	s.requestMetric("", "/", "200", constant(600))
	s.requestMetric("", "/pay", "200", constant(100).with(50, 300, ongoing))
	s.requestMetric("", "/pay", "500", constant(0).with(50, 300, ongoing))
	impact := s.onlyIncident(t).Impact
	require.InDelta(t, 1500, impact.Failed, 50)
	require.Equal(t, "/pay", impact.Series.Operation)
}

func TestSeriesOfTheImpactCoversAllInstances(t *testing.T) {
	s := newSystem(600)
	for instance, failed := range map[string]float64{"web-0": 100, "web-1": 0} {
		s.requestMetric(instance, "/pay", "200", constant(100).with(100-failed, 300, ongoing))
		s.requestMetric(instance, "/pay", "500", constant(0).with(failed, 300, ongoing))
	}

	ratios := s.onlyIncident(t).Impact.Series.Values
	require.InDelta(t, 0, ratios[0], 0.001)
	require.InDelta(t, 0.5, ratios[len(ratios)-1], 0.001)
}

// requestMetric adds a histogram of the requests to web, with their count per 10 seconds.
func (s *system) requestMetric(instance, route, status string, count curve) {
	attributes := map[string]string{"http.route": route, "http.response.status_code": status}
	s.add(evidence.Series{Entity: "web", Instance: instance, Name: "http.server.request.duration", Unit: "s", Attributes: attributes}, 10, s.noisy(constant(0.1)), count)
	s.Series[len(s.Series)-1].Source = evidence.Metrics // after add, which gives metrics no counts
}

func TestServiceWithoutTracesIsDownIfOthersBecomeIdleWithIt(t *testing.T) {
	steady := constant(100)
	stops := steady.with(0, 300, ongoing)

	for want, others := range map[string]curve{"web": stops, "": steady} {
		s := newSystem(600)
		s.requestMetric("", "/", "200", stops)
		s.add(evidence.Series{Entity: "web", Source: evidence.Metrics, Signal: evidence.Items}, 10, steady, stops)
		s.add(evidence.Series{Entity: "api", Source: evidence.Metrics, Signal: evidence.Items}, 10, steady, steady)
		s.add(evidence.Series{Entity: "api", Source: evidence.Metrics, Name: "http_requests_total", Rate: true}, 10, others, steady)

		checkCauses(t, s.analyze(), want)
	}
}

// chargeUntil adds a ledger in which web is healthy.
func (s *system) chargeUntil(second int) {
	times := evidence.Range{End: at(second)}.Select(s.Series[0].Times)
	one, none := slices.Repeat([]float64{1}, len(times)), make([]float64, len(times))

	s.Entries = []evidence.Entry{{Entity: "web", Times: times, Requests: one, Timed: one, Charges: []evidence.Charge{{
		Owner: "web", Part: evidence.PartSelf, Calls: one, Seconds: one,
		FailedCalls: none, FailedSeconds: none, Failed: none, Degraded: none, Rejected: none, Unfinished: none,
	}}}}
}

func TestEntityWithChargesIsScannedOnlyForBadStates(t *testing.T) {
	for metric, test := range map[string]struct {
		value curve
		want  []string
	}{
		"rss_bytes":                 {constant(1e8).with(9e8, 300, ongoing), []string{"web"}},
		"consumer_lag":              {constant(2).with(900, 300, ongoing), []string{"web"}},
		"container.cpu.utilization": {constant(0.1).with(0.95, 300, ongoing), nil},
	} {
		t.Run(metric, func(t *testing.T) {
			s := newSystem(600)
			s.gauge("web", metric, window, test.value)
			s.log("web", "ERROR query failed", constant(0).with(5, 300, ongoing))
			s.chargeUntil(600)

			incidents := s.analyze()
			checkCauses(t, incidents, test.want...)

			for _, i := range incidents {
				require.Len(t, i.Episodes, 1)
			}
		})
	}
}

func TestRequestsOfAnEntityWithChargesOpenNoIncident(t *testing.T) {
	s := newSystem(600)
	s.chain(constant(10), healthy("web").failing(0.5, 300, ongoing))
	s.gauge("web", "latency", 10, constant(0.02).with(2, 300, ongoing))
	require.Equal(t, incident.Critical, s.onlyIncident(t).Severity)

	for _, end := range []int{600, 400} {
		s.chargeUntil(end)
		require.Empty(t, s.analyze(), "charges until %d s", end)
	}

	s.chargeUntil(100)
	require.Equal(t, fact.Latency, s.onlyIncident(t).Episodes[0].Kind, "the metric counts after tracing has stopped")
}
