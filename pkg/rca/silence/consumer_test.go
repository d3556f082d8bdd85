package silence_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/silence"
)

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

		assert.Equal(t, test.isLost, silence.IsLost(s, series.Prepare(s), "mailer", evidence.Range{Start: at(stop), End: at(end)}), name)
	}
}
