package harm_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
)

// The requests to web change at onsetSecond, and its telemetry ends at lastSecond.
const onsetSecond, lastSecond = 300, 450

func atSecond(second int) evidence.Time { return evidence.Time(1_800_000_000_000 + 1000*second) }

type steadyTraffic struct{}

func (steadyTraffic) IsUsualPause(string, evidence.Range, time.Duration) bool { return false }

// webSnapshot has 10 requests per window until the onset, and then the given number.
func webSnapshot(later float64) *evidence.Snapshot {
	entry := evidence.Entry{Entity: "web", Operation: "GET /pay", Kind: otlp.KindServer}
	items := evidence.Series{Entity: "web", Source: evidence.Spans, Signal: evidence.Items}

	for second := 5; second <= lastSecond; second += 5 {
		items.Times = append(items.Times, atSecond(second))

		requests := 10.0
		if second > onsetSecond {
			requests = later
		}

		if requests > 0 {
			entry.Times = append(entry.Times, atSecond(second))
			entry.Requests = append(entry.Requests, requests)
		}
	}

	all := evidence.Series{Entity: "web", Source: evidence.Spans, Signal: evidence.Requests, Times: entry.Times, Counts: entry.Requests}

	return &evidence.Snapshot{Complete: atSecond(lastSecond), Entries: []evidence.Entry{entry}, Series: []evidence.Series{items, all}}
}

func missingIn(s *evidence.Snapshot) []harm.Harm {
	return harm.NewFinder(s, nil, func(string) []evidence.Range { return nil }).Missing(steadyTraffic{})
}

func TestRequestsHangOnlyIfTheirLastStepsAreMissing(t *testing.T) {
	request := evidence.Span{Parent: -1, Entity: "web", Name: "GET /pay", Kind: int(otlp.KindServer)}
	step := evidence.Span{Entity: "web", Kind: int(otlp.KindClient)}
	orphan := evidence.Span{Parent: -1, Entity: "web", Kind: int(otlp.KindClient), Orphan: true}

	for name, test := range map[string]struct {
		later            []evidence.Span
		hasOthers, hangs bool
	}{
		"the second step is missing":   {later: []evidence.Span{orphan}, hangs: true},
		"a filter drops the request":   {later: []evidence.Span{orphan, orphan}},
		"a filter drops another route": {hasOthers: true},
		"nobody calls the route":       {},
	} {
		s := webSnapshot(0)

		for second := 1; second < lastSecond; second++ {
			spans := []evidence.Span{request, step, step}
			if second > onsetSecond {
				spans = test.later
			}

			s.Traces = append(s.Traces, evidence.Trace{Start: atSecond(second), Spans: spans})

			if test.hasOthers {
				s.Traces = append(s.Traces, evidence.Trace{Start: atSecond(second), Spans: []evidence.Span{orphan}})
			}
		}

		assert.Equal(t, test.hangs, slices.ContainsFunc(missingIn(s), func(h harm.Harm) bool { return h.Hanging }), name)
	}
}

func TestRepeatedStartsAreHarmOnlyIfRequestsAreMissing(t *testing.T) {
	for name, test := range map[string]struct {
		requests        float64
		lifetimeSeconds int
		isHarm          bool
	}{
		"crash loop":                       {requests: 1, lifetimeSeconds: 5, isHarm: true},
		"recycled workers":                 {requests: 10, lifetimeSeconds: 5},
		"rolling restart as traffic falls": {requests: 1, lifetimeSeconds: 80},
	} {
		s := webSnapshot(test.requests)

		for _, second := range []int{onsetSecond + 5, onsetSecond + 30, onsetSecond + 70} {
			instance := fmt.Sprint("web-", second)
			times := []evidence.Time{atSecond(second), atSecond(second + test.lifetimeSeconds)}

			s.Changes = append(s.Changes, evidence.Change{Time: times[0], Kind: evidence.Restart, Entity: "web", Instance: instance})
			s.Series = append(s.Series, evidence.Series{Entity: "web", Instance: instance, Source: evidence.Logs, Signal: evidence.Items, Times: times})
		}

		assert.Equal(t, test.isHarm, len(missingIn(s)) > 0, name)
	}
}
