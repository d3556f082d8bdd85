package silence_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/silence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// entry returns an entry with a constant number of requests per window until a second.
func entry(service string, kind uint8, requests float64, until int) evidence.Entry {
	s := extend(evidence.Series{}, requests, 0, until)
	return evidence.Entry{Entity: service, Kind: kind, Times: s.Times, Requests: s.Values}
}

func TestUnlinkedJobsStopWhileTheirProducerContinues(t *testing.T) {
	const last = end + 120

	for name, test := range map[string]struct {
		messages  float64
		sentUntil int
		spanKind  uint8
		others    []evidence.Entry
		isDown    bool
	}{
		"producer continues": {messages: 10, sentUntil: last, spanKind: otlp.KindProducer, isDown: true},
		"producer stops":     {messages: 10, sentUntil: stop, spanKind: otlp.KindProducer},
		"another rate":       {messages: 30, sentUntil: last, spanKind: otlp.KindProducer},
		"calls, no messages": {messages: 10, sentUntil: last, spanKind: otlp.KindClient},
		"another consumer": {
			messages: 10, sentUntil: last, spanKind: otlp.KindProducer, others: []evidence.Entry{entry("mailer", otlp.KindConsumer, 10, last)},
		},
	} {
		web := entry("web", otlp.KindServer, test.messages, test.sentUntil)
		web.Charges = []evidence.Charge{{Owner: entity.Unidentified("web", ""), Client: "web", Part: evidence.PartDependency, Calls: web.Requests}}

		s := &evidence.Snapshot{
			Complete: at(last),
			Entries:  append(test.others, web, entry("worker", otlp.KindConsumer, 10, stop)),
			Traces:   []evidence.Trace{{Spans: []evidence.Span{{Parent: -1, Entity: "web", Kind: int(test.spanKind)}}}},
			Series: []evidence.Series{
				items("web", "w", evidence.Spans, 0, last),
				items("worker", "j", evidence.Spans, 0, stop),
				items("worker", "j", evidence.Metrics, 0, last),
			},
		}

		isDown := false
		for _, p := range silence.Find(silence.Input{Snapshot: s, Prepared: series.Prepare(s), Stopped: func(string, evidence.Range) bool { return false }}) {
			isDown = isDown || p.Entity == "worker" && p.Reason == silence.Down
		}

		hasLag := false
		w := symptom.Window{Baseline: []evidence.Range{{End: at(stop)}}, Fault: evidence.Range{Start: at(stop), End: at(last)}}
		for _, o := range silence.Observe(s, series.Prepare(s), w) {
			hasLag = hasLag || o.Entity == "worker" && o.Kind == symptom.Lag
		}

		assert.Equal(t, test.isDown, isDown, name)
		assert.Equal(t, test.isDown, hasLag, name)
	}
}
