package detect_test

import (
	"testing"
	"time"
)

func TestCoverage(t *testing.T) {
	latency := func(value func(float64) float64) metric {
		return metric{from: web, name: "request_latency", unit: "ms", interval: 15 * time.Second, value: value}
	}

	// counted has one point in each window, so web is known to run.
	counted := func(perWindow func(float64) float64) metric {
		m := served(web, "200", perWindow)
		m.interval = 5 * time.Second

		return m
	}

	successor := counted(steps(absent, 10, 20))
	successor.from.Instance = "web-2"

	runAll(t, map[string]scenario{
		"spans replace a gauge": {minutes: 15, requests: steps(20), metrics: []metric{latency(steps(20, 10, 200))}},
		"a gauge is tested while spans have no baseline": {
			minutes: 15, requests: steps(0, 10, 20), metrics: []metric{latency(steps(20, 10, 200))}, want: []string{"web slow warning 11-"},
		},
		"spans that begin later replace a gauge in the end": {minutes: 25, requests: steps(0, 10, 20), metrics: []metric{latency(steps(20, 20, 200))}},
		"a gauge ends its alert after spans have begun": {
			minutes: 30, requests: steps(0, 12, 20), metrics: []metric{latency(steps(20, 10, 200, 20, 20))}, want: []string{"web slow warning 11-21"},
		},
		"only the spans stop": {
			minutes: 20, requests: steps(20, 10, 0), metrics: []metric{counted(steps(20))}, want: []string{"web lost_telemetry notice 11-"},
		},
		"a new instance sends no spans": {
			minutes: 20, requests: steps(20, 10, 0), metrics: []metric{counted(steps(20, 10, absent)), successor},
			want: []string{"web lost_telemetry notice 11-"},
		},
		"the requests stop": {
			minutes: 20, requests: steps(20, 10, 0), metrics: []metric{counted(steps(20, 10, 0))}, want: []string{"web silence warning 12-"},
		},
		"only health checks without spans continue": {
			minutes: 20, requests: steps(20, 10, 0), metrics: []metric{counted(steps(25, 10, 5))}, want: []string{"web silence warning 12-"},
		},
		"a gauge replaces lost spans": {
			minutes: 25, requests: steps(20, 10, 0), metrics: []metric{counted(steps(20)), latency(steps(20, 20, 200))},
			want: []string{"web lost_telemetry notice 11-", "web slow warning 21-"},
		},
	})
}
