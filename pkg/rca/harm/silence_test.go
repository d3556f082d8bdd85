package harm_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
)

// The series have a point every 5 seconds. The fault begins at stop.
const stop, end = 300, 600

func at(second int) evidence.Time { return evidence.Time(1_700_000_000+second) * 1000 }

// extend returns s with a constant value in the seconds (from, to].
func extend(s evidence.Series, value float64, from, to int) evidence.Series {
	for second := from + 5; second <= to; second += 5 {
		s.Times = append(s.Times, at(second))
		s.Values = append(s.Values, value)

		if s.Source == evidence.Spans {
			s.Counts = append(s.Counts, 10)
		}
	}
	return s
}

func items(entity, instance string, source evidence.Source, from, to int) evidence.Series {
	return extend(evidence.Series{Entity: entity, Instance: instance, Source: source, Signal: evidence.Items}, 1, from, to)
}

func newFinder(s *evidence.Snapshot) *harm.Finder {
	return harm.NewFinder(s, nil, func(string) []evidence.Range { return nil })
}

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
			fault := evidence.Range{Start: at(stop), End: at(end)}

			assert.Equal(t, test.isLost, newFinder(s).IsTelemetryLost("mailer", fault))
			assert.False(t, newFinder(s).IsTelemetryLost("mailer", evidence.Range{Start: at(stop - 60), End: at(end)}),
				"harm that began before the silence")

			var isDown bool
			for _, found := range newFinder(s).Silences(func(string, evidence.Range) bool { return false }) {
				isDown = isDown || found.Entity == "mailer" && found.IsDown
			}

			assert.Equal(t, !test.isLost, isDown)
		})
	}
}

func TestMetricsShowThatAConsumerWithoutSpansWorks(t *testing.T) {
	const queue = "kafka@orders"

	handled := func(until int) evidence.Series {
		s := extend(evidence.Series{Entity: "mailer", Instance: "m", Source: evidence.Metrics, Name: "messaging.process.duration", Unit: "s"}, 0.1, 0, until)
		s.Counts = slices.Repeat([]float64{10}, len(s.Times))

		return s
	}
	lag := func(group string, messages float64, until int) evidence.Series {
		labels := map[string]string{"topic": "orders", "consumergroup": group}
		s := evidence.Series{Entity: queue, Source: evidence.Metrics, Name: "kafka_consumergroup_lag", Attributes: labels}

		return extend(extend(s, 3, 0, stop), messages, stop, until)
	}
	ready := extend(evidence.Series{Entity: queue, Source: evidence.Metrics, Name: "rabbitmq_queue_messages_ready"}, 0, 0, end)

	for name, test := range map[string]struct {
		metrics []evidence.Series
		isLost  bool
	}{
		"no metric":                 {},
		"handles messages":          {metrics: []evidence.Series{handled(end)}, isLost: true},
		"stops later":               {metrics: []evidence.Series{handled(stop + 60)}},
		"steady lag":                {metrics: []evidence.Series{lag("mailer", 5, end)}, isLost: true},
		"growing lag":               {metrics: []evidence.Series{lag("mailer", 600, end)}},
		"its lag is stale":          {metrics: []evidence.Series{lag("mailer", 5, stop+30), lag("audit", 5, end)}},
		"commits without handling":  {metrics: []evidence.Series{handled(stop), lag("mailer", 5, end)}},
		"receives without handling": {metrics: []evidence.Series{ready}},
	} {
		s := &evidence.Snapshot{
			Entities: []evidence.Entity{{ID: queue, Kind: evidence.Queue}},
			Edges:    []evidence.Edge{{Caller: queue, Callee: "mailer", Async: true}},
			Series: append(test.metrics,
				items("web", "w", evidence.Spans, 0, end),
				items("mailer", "m", evidence.Spans, 0, stop),
				items("mailer", "m", evidence.Metrics, 0, end),
				extend(evidence.Series{Entity: "web", Peer: queue, Source: evidence.Spans, Signal: evidence.Errors}, 0, 0, end),
			),
		}

		assert.Equal(t, test.isLost, newFinder(s).IsTelemetryLost("mailer", evidence.Range{Start: at(stop), End: at(end)}), name)
	}
}

func TestBriefDropDoesNotExplainALongAbsence(t *testing.T) {
	s := &evidence.Snapshot{Drops: []evidence.Drop{{Entity: "web", Range: evidence.Range{Start: at(stop), End: at(stop + 60)}}}}

	assert.True(t, newFinder(s).IsTelemetryLost("web", evidence.Range{Start: at(stop), End: at(stop + 90)}))
	assert.False(t, newFinder(s).IsTelemetryLost("web", evidence.Range{Start: at(stop), End: at(end)}))
}
