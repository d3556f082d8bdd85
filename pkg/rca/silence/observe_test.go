package silence_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/silence"
	"github.com/triflow/triflow/pkg/rca/symptom"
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

func TestObserve(t *testing.T) {
	web := items("web", "w", evidence.Spans, 0, end)
	webMetrics := items("web", "w", evidence.Metrics, 0, end)
	calls := extend(evidence.Series{Entity: "web", Peer: "api", Source: evidence.Spans, Signal: evidence.Errors}, 0, 0, stop)
	up := extend(evidence.Series{Entity: "api", Instance: "a", Source: evidence.Metrics, Name: "up"}, 1, 0, stop)

	for name, test := range map[string]struct {
		others []evidence.Series
		want   string
	}{
		"service":          {[]evidence.Series{web}, "api sent no telemetry for 5m0s."},
		"one replica":      {[]evidence.Series{items("api", "b", evidence.Spans, 0, end)}, "api sent no telemetry for 5m0s; only instance a is affected."},
		"replaced":         {others: []evidence.Series{items("api", "b", evidence.Spans, stop, end)}},
		"metrics continue": {others: []evidence.Series{web, items("api", "a", evidence.Metrics, 0, end)}},
		"all spans end":    {others: []evidence.Series{webMetrics}},
		"calls end":        {others: []evidence.Series{web, calls}},
		"calls succeed":    {others: []evidence.Series{web, extend(calls, 0, stop, end)}},
		"calls and metrics end": {
			[]evidence.Series{web, webMetrics, calls, items("api", "a", evidence.Metrics, 0, stop)},
			"api sent no telemetry for 5m0s.",
		},
		"scrapes fail": {
			[]evidence.Series{web, items("api", "a", evidence.Metrics, 0, end), extend(up, 0, stop, end)},
			"api sent no telemetry for 5m0s. Its scrapes failed.",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := &evidence.Snapshot{Series: append(test.others, items("api", "a", evidence.Spans, 0, stop))}
			w := symptom.Window{Baseline: []evidence.Range{{End: at(stop)}}, Fault: evidence.Range{Start: at(stop), End: at(end)}}

			var got string
			for _, o := range silence.Observe(s, series.Prepare(s), w) {
				if o.Entity == "api" && o.Strength > 0.2 {
					got = o.Statement
				}
			}

			assert.Equal(t, test.want, got)
		})
	}
}
