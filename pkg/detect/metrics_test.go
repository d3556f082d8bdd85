package detect_test

import (
	"math"
	"testing"
	"time"

	"github.com/triflow/triflow/pkg/entity"
)

// withInterval returns a metric that is exported at an offset in each interval of some minutes.
func withInterval(m metric, minutes, offset float64) metric {
	m.interval = time.Duration(minutes * float64(time.Minute))
	m.offset = time.Duration(offset * float64(time.Minute))

	return m
}

// served returns the histogram of the requests with a status code, which take 20 ms. It has one point a minute.
func served(from entity.Resource, status string, count func(float64) float64) metric {
	return metric{
		from: from, name: "http.server.request.duration", unit: "s", interval: time.Minute,
		labels: labels{"http.route": "/cart", "http.response.status_code": status}, count: count, value: steps(0.02),
	}
}

func TestRequestMetrics(t *testing.T) {
	api := service("api")

	second := api
	second.Instance = "api-2"

	slow := served(api, "200", steps(100))
	slow.value = steps(0.02, 10, 0.5)

	call := func(status string, count func(float64) float64) metric {
		m := served(api, status, count)
		m.name = "http.client.request.duration"
		m.labels = labels{"server.address": "payments", "http.response.status_code": status}

		return m
	}

	// Most requests take 20 ms. The slowest 5% have the rest of the sum, which is 0.7 s or 0.9 s each.
	longTail := served(api, "200", steps(100))
	longTail.value = steps(0.054, 3, 0.064)
	longTail.quantileSeconds = 0.02

	succeeding, failing := steps(240, 10, 0, 15, 240), steps(0, 10, 240, 15, 0)

	runAll(t, map[string]scenario{
		"an outage pages with its second point": {
			minutes: 30, metrics: []metric{served(api, "200", succeeding), served(api, "500", failing)},
			want: []string{"api failed critical 12-18"},
		},
		"one bad point is not enough": {minutes: 30, metrics: []metric{served(api, "200", steps(100)), served(api, "500", steps(0, 10, 50, 11, 0))}},
		"requests slow down":          {minutes: 14, metrics: []metric{slow}, want: []string{"api slow warning 12-"}},
		"a long tail grows slightly":  {minutes: 14, metrics: []metric{longTail}},
		"a healthy instance does not hide a faulty one": {
			minutes: 14,
			metrics: []metric{served(api, "200", succeeding), served(api, "500", failing), withInterval(served(second, "200", steps(240)), 1, 0.5)},
			want:    []string{"api failed critical 12-"},
		},
		"a client charges its peer": {
			minutes: 14, metrics: []metric{call("200", succeeding), call("503", failing)},
			want: []string{"payments failed critical 12-"},
		},
		"spans lack the failures": {
			minutes: 14, requests: steps(20), metrics: []metric{served(web, "200", succeeding), served(web, "500", failing)},
			want: []string{"web failed critical 12-"},
		},
		"spans have the failures": {
			minutes: 14, requests: steps(20), failures: steps(0, 10, 20), metrics: []metric{served(web, "200", succeeding), served(web, "500", failing)},
			want: []string{"web failed critical 10-"},
		},
		"the metrics stop": {
			minutes: 20, metrics: []metric{other, served(api, "200", steps(100, 10, absent))},
			want: []string{"api lost_telemetry notice 13-"},
		},
		"the scrapes fail": {
			minutes: 14,
			metrics: []metric{
				withInterval(served(scrapeTarget("api"), "200", steps(100, 10, absent)), 0.25, 0), {from: scrapeTarget("api"), name: "up", value: steps(1, 10, 0)},
			},
			want: []string{"api silence warning 11-"},
		},
	})
}

func TestGauges(t *testing.T) {
	gauge := func(name, unit string, value func(float64) float64) metric {
		return metric{from: service("api"), name: name, unit: unit, interval: 15 * time.Second, value: value}
	}
	latency := func(value func(float64) float64) metric { return gauge("request_latency", "ms", value) }

	successor := latency(steps(absent, 10, 400, 11.5, 20))
	successor.from.Instance = "api-2"

	// Each of two instances has one spike, in consecutive minutes.
	firstSpike := withInterval(latency(steps(20, 10, 200, 11, 20)), 1, 0)
	secondSpike := withInterval(latency(steps(20, 11, 200, 12, 20)), 1, 0)
	secondSpike.from.Instance = "api-2"

	slowInstance := withInterval(latency(steps(20, 10, 200)), 1, 0)
	slowInstance.from.Instance = "api-2"

	scattered := func(last float64) metric {
		return withInterval(latency(steps(20, 1, 80, 2, 30, 3, 100, 4, 40, 6, last)), 1, 0)
	}

	runAll(t, map[string]scenario{
		"latency stays high": {minutes: 25, metrics: []metric{latency(steps(20, 10, 200, 15, 20))}, want: []string{"api slow warning 11-16"}},
		"the latency of calls to unnamed peers is not tested": {
			minutes: 15, metrics: []metric{gauge("http.client.request.duration", "s", steps(0.005, 10, 30))},
		},
		"a spike is averaged over a minute": {minutes: 25, metrics: []metric{latency(steps(20, 10, 200, 11, 20))}},
		"a wide range is usual": {
			minutes: 60, metrics: []metric{latency(func(minute float64) float64 { return 20 + 200*math.Floor(math.Mod(minute, 5)/4) })},
		},
		"the spikes of two instances are no slowdown": {minutes: 15, metrics: []metric{firstSpike, secondSpike}},
		"one instance stays slow": {
			minutes: 15, metrics: []metric{withInterval(latency(steps(20)), 1, 0), slowInstance}, want: []string{"api slow warning 12-"},
		},
		"a few scattered levels allow a higher one":            {minutes: 10, metrics: []metric{scattered(160)}},
		"a few scattered levels do not allow a far higher one": {minutes: 10, metrics: []metric{scattered(800)}, want: []string{"api slow warning 8-"}},
		"few requests say nothing":                             {minutes: 15, metrics: []metric{latency(steps(20, 10, 200)), gauge("request_rate", "", steps(0.05))}},
		"a new instance may start slowly":                      {minutes: 20, metrics: []metric{latency(steps(20, 10, absent)), successor}},
		"availability falls": {
			minutes: 12, metrics: []metric{gauge("availability", "%", steps(100, 10, 60))}, want: []string{"api failed warning 10-"},
		},
		"an availability of 0 was never measured": {minutes: 15, metrics: []metric{gauge("availability", "%", steps(0))}},
		"a backlog pages": {
			minutes: 15, metrics: []metric{gauge("queue_depth", "", steps(2, 10, 500))}, want: []string{"api lag warning 11-"},
		},
		"memory usage is a notice": {
			minutes: 15, metrics: []metric{gauge("process.memory.usage", "By", steps(1e8, 10, 9e8))}, want: []string{"api memory notice 10-"},
		},
		"memory usage is a notice beside healthy spans": {
			minutes: 15, requests: steps(20), metrics: []metric{{from: web, name: "process.memory.usage", unit: "By", value: steps(1e8, 10, 9e8)}},
			want: []string{"web memory notice 11-"},
		},
		"a counter of errors appears": {
			minutes: 15, metrics: []metric{latency(steps(20)), {from: service("api"), name: "payment_errors_total", count: steps(absent, 10, 30)}},
			want: []string{"api failed warning 11-"},
		},
	})
}
