package silence_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/silence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// sharedHost describes a system in which web calls api and sends messages to mailer, whose spans end at stop.
type sharedHost struct {
	apiHost     string
	mailerHosts []string
	// apiSilence has the seconds between which api sends no spans.
	apiSilence      [2]int
	apiFailureRatio float64
	others          []evidence.Series
}

func (h sharedHost) snapshot() *evidence.Snapshot {
	seen := evidence.Range{Start: at(0), End: at(stop)}
	callsTo := func(peer string) evidence.Series {
		return extend(evidence.Series{Entity: "web", Peer: peer, Source: evidence.Spans, Signal: evidence.Errors}, 0, 0, stop)
	}

	mailer := evidence.Entity{ID: "mailer", Kind: evidence.Service}
	for _, host := range h.mailerHosts {
		mailer.Instances = append(mailer.Instances, evidence.Instance{ID: "m" + host, Host: host, Seen: seen})
	}

	return &evidence.Snapshot{
		Entities: []evidence.Entity{
			{ID: "api", Kind: evidence.Service, Instances: []evidence.Instance{{ID: "a", Host: h.apiHost, Seen: seen}}},
			{ID: "orders", Kind: evidence.Queue},
			mailer,
		},
		Edges: []evidence.Edge{{Caller: "web", Callee: "api"}, {Caller: "orders", Callee: "mailer", Async: true}},
		Series: append(h.others,
			items("web", "w", evidence.Spans, 0, end),
			items("mailer", "m", evidence.Spans, 0, stop),
			extend(items("api", "a", evidence.Spans, 0, h.apiSilence[0]), 1, h.apiSilence[1], end),
			extend(callsTo("api"), h.apiFailureRatio, stop, end),
			extend(callsTo("orders"), 0, stop, end),
		),
	}
}

func TestMetricThatCountsEarlierCallsShowsNoWorkingNeighbor(t *testing.T) {
	isLost := func(exports ...int) bool {
		s := sharedHost{apiHost: "node-b", mailerHosts: []string{"node-b"}, apiSilence: [2]int{stop, end}}.snapshot()
		calls := series.Prepared{Ratio: true}
		calls.Series = evidence.Series{Entity: "mailer", Peer: "api", Source: evidence.Metrics}

		for _, second := range exports {
			calls.Times = append(calls.Times, at(second))
			calls.Values = append(calls.Values, 0)
			calls.Counts = append(calls.Counts, 10)
		}
		return silence.IsLost(s, []series.Prepared{calls}, "mailer", evidence.Range{Start: at(stop), End: at(end)})
	}

	assert.False(t, isLost(stop-30, stop+30))
	assert.True(t, isLost(stop-30, stop+30, stop+90))
}

func TestConsumerIsLostWithItsHost(t *testing.T) {
	failedCalls := extend(evidence.Series{Entity: "web", Peer: "mailer", Source: evidence.Spans, Signal: evidence.Errors}, 1, stop, end)
	up := extend(evidence.Series{Entity: "mailer", Instance: "m", Source: evidence.Metrics, Name: "up"}, 1, 0, stop)
	failedScrapes := []evidence.Series{items("mailer", "m", evidence.Metrics, 0, end), extend(up, 0, stop, end)}

	for name, test := range map[string]struct {
		change func(*sharedHost)
		isLost bool
	}{
		"same window":                 {change: func(*sharedHost) {}, isLost: true},
		"next window":                 {change: func(h *sharedHost) { h.apiSilence[0] = stop + 5 }, isLost: true},
		"neighbor stopped earlier":    {change: func(h *sharedHost) { h.apiSilence[0] = stop - 30 }},
		"neighbor stopped later":      {change: func(h *sharedHost) { h.apiSilence[0] = stop + 30 }},
		"neighbor has resumed":        {change: func(h *sharedHost) { h.apiSilence[1] = end - 60 }},
		"neighbor fails":              {change: func(h *sharedHost) { h.apiFailureRatio = 1 }},
		"neighbor has a live replica": {change: func(h *sharedHost) { h.others = append(h.others, items("api", "b", evidence.Spans, 0, end)) }},
		"different hosts":             {change: func(h *sharedHost) { h.apiHost = "node-a" }},
		"unknown hosts":               {change: func(h *sharedHost) { h.apiHost, h.mailerHosts = "", []string{""} }},
		"also silent on another host": {change: func(h *sharedHost) { h.mailerHosts = append(h.mailerHosts, "node-a") }},
		"calls to the consumer fail":  {change: func(h *sharedHost) { h.others = append(h.others, failedCalls) }},
		"its scrapes fail":            {change: func(h *sharedHost) { h.others = failedScrapes }},
	} {
		t.Run(name, func(t *testing.T) {
			system := sharedHost{apiHost: "node-b", mailerHosts: []string{"node-b"}, apiSilence: [2]int{stop, end}}
			test.change(&system)

			s := system.snapshot()
			prepared := series.Prepare(s)
			fault := evidence.Range{Start: at(stop), End: at(end)}

			assert.Equal(t, test.isLost, silence.IsLost(s, prepared, "mailer", fault))
			assert.False(t, silence.IsLost(s, prepared, "mailer", evidence.Range{Start: at(stop - 60), End: at(end)}),
				"harm that began before the silence")

			var isDown, isSymptom bool
			for _, p := range silence.Find(silence.Input{Snapshot: s, Prepared: prepared, Stopped: func(string, evidence.Range) bool { return false }}) {
				isDown = isDown || p.Entity == "mailer" && p.Reason == silence.Down
			}

			for _, o := range silence.Observe(s, prepared, symptom.Window{Baseline: []evidence.Range{{End: at(stop)}}, Fault: fault}) {
				isSymptom = isSymptom || o.Entity == "mailer"
			}

			assert.Equal(t, !test.isLost, isDown)
			assert.Equal(t, !test.isLost, isSymptom)
		})
	}
}
