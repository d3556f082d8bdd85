package history

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/entity"
)

func TestRatesOmitTheTimeWithoutData(t *testing.T) {
	const minute, hour = time.Minute, time.Hour

	// Each period has one request per second. Times are relative to the present.
	type period struct{ from, to time.Duration }

	for name, c := range map[string]struct {
		periods  []period
		window   time.Duration
		wantRate float64
	}{
		"started two minutes ago":      {periods: []period{{-2 * minute, 0}}, window: 15 * minute, wantRate: 1},
		"the same, in a range of days": {periods: []period{{-2 * minute, 0}}, window: 72 * hour, wantRate: 1},
		"off for hours":                {periods: []period{{-5*hour - 3*minute, -5 * hour}, {-2 * minute, 0}}, window: 24 * hour, wantRate: 1},
		"a recording that has ended":   {periods: []period{{-45 * minute, -40 * minute}}, window: hour, wantRate: 1},
		"a pause in the traffic":       {periods: []period{{-8 * minute, -6 * minute}, {-2 * minute, 0}}, window: hour, wantRate: 0.5},
		"traffic has just stopped":     {periods: []period{{-4 * minute, -2 * minute}}, window: hour, wantRate: 0.5},
		"a pause at the start":         {periods: []period{{-8 * minute, -6 * minute}, {-2 * minute, 0}}, window: 4 * minute, wantRate: 0.5},
	} {
		h := newHarness(t)

		for _, p := range c.periods {
			for at := p.to; at > p.from; at -= time.Second {
				h.serve(request{service: "api", at: at, duration: time.Second / 2})
				h.count(entity.ItemsSeries, at, 1, "signal", "traces")
			}
		}

		red := h.service("api", Range{Window: c.window}).GetService().GetRed()
		assert.InEpsilon(t, c.wantRate, red.GetRate(), 0.05, name)
		assert.InEpsilon(t, c.wantRate/2, red.GetMeanConcurrency(), 0.05, name)
	}
}

// The probe selects the services with the latest spans, so here it knows nothing of the earlier periods.
func TestOtherResourcesCoverWhatTheProbeDoesNot(t *testing.T) {
	h := newHarness(t)
	h.serveSteadily(120, request{service: "api"})

	for at := time.Duration(0); at > -2*time.Minute; at -= time.Second {
		h.count(entity.ItemsSeries, at, 1, "signal", "traces", "service_id", "api")
		h.count(entity.ItemsSeries, at-8*time.Minute, 1, "signal", "logs", "service_id", "cron")
		h.count(entity.ItemsSeries, at-40*time.Minute, 1, "signal", "metrics", "service_id", "node")
	}

	const coveredSeconds = 10*60 + 2*60

	red := h.service("api", Range{Window: time.Hour}).GetService().GetRed()
	assert.InEpsilon(t, 120.0/coveredSeconds, red.GetRate(), 0.02)
}

func TestManyGapsAreReadAsOne(t *testing.T) {
	in := interval{0, 100}

	assert.Equal(t, []interval{{0, 10}, {30, 100}}, gapsBetween([]interval{{10, 20}, {20, 30}}, in))
	assert.Empty(t, gapsBetween([]interval{in}, in))
	assert.Equal(t, []interval{{5, 100}}, gapsBetween([]interval{{0, 5}, {10, 15}, {20, 25}, {30, 35}, {40, 45}}, in))
}
