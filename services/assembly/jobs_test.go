package assembly

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/spanseries"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// order returns a request to shop that starts a job in worker, and further spans of worker. Span 3 is the job.
func order(trace uint64, requestEnd, jobEnd int, further ...*tracev1.Span) []*tracev1.ResourceSpans {
	return []*tracev1.ResourceSpans{
		ServiceSpans("shop", NewSpan(trace, 1, 0, "POST", KindServer, 0, requestEnd), NewSpan(trace, 2, 1, "start", KindClient, 0, 10)),
		ServiceSpans("worker", append(further, NewSpan(trace, 3, 2, "run", KindServer, 0, jobEnd))...),
	}
}

// activity returns the spans with which span 3 starts a job that runs a query.
func activity(trace uint64, end int) []*tracev1.Span {
	return []*tracev1.Span{
		NewSpan(trace, 4, 3, "start activity", KindClient, 20, 20),
		NewSpan(trace, 5, 4, "run activity", KindServer, 20, end),
		dbCall(NewSpan(trace, 6, 5, "SELECT", KindClient, 20, end), "db"),
	}
}

// repeated returns the spans of the traces 1 to 4.
func repeated(spansOf func(trace uint64) []*tracev1.ResourceSpans) (all []*tracev1.ResourceSpans) {
	for trace := range uint64(4) {
		all = append(all, spansOf(trace+1)...)
	}
	return all
}

func TestJobsAreInferredFromBehavior(t *testing.T) {
	orders := repeated(func(trace uint64) []*tracev1.ResourceSpans { return order(trace, 10, 100) })

	failedActivity := activity(9, 90)
	WithError(failedActivity[1], "")
	WithError(failedActivity[2], "")

	failedWorkflow := order(9, 10, 100, failedActivity...)
	WithError(failedWorkflow[1].GetScopeSpans()[0].GetSpans()[3], "")

	workflows := repeated(func(trace uint64) []*tracev1.ResourceSpans { return order(trace, 10, 100, activity(trace, 90)...) })

	for _, c := range []struct {
		name  string
		spans []*tracev1.ResourceSpans
		// seconds has the name of the entry, the owner and the time. outcomes has that name, the outcome and the owner.
		seconds, outcomes []string
	}{{
		name:    "server span outlasts its call",
		spans:   orders,
		seconds: []string{"POST shop 0.04", "run worker 0.4"},
	}, {
		name:    "server span outlasts its call once",
		spans:   order(1, 10, 100),
		seconds: []string{"POST worker 0.01"},
	}, {
		name: "calls time out",
		spans: repeated(func(trace uint64) []*tracev1.ResourceSpans {
			spans := order(trace, 10, 100)
			WithError(spans[0].GetScopeSpans()[0].GetSpans()[1], "timeout")
			return spans
		}),
		seconds:  []string{"POST worker 0.04"},
		outcomes: []string{"POST degraded worker 4"},
	}, {
		name: "clock of the callee is ahead",
		spans: repeated(func(trace uint64) []*tracev1.ResourceSpans {
			return append(order(trace, 10, 0)[:1], ServiceSpans("worker", NewSpan(trace, 3, 2, "run", KindServer, 500, 510)))
		}),
		seconds: []string{"POST worker 0.04"},
	}, {
		name: "HTTP server continues after its response",
		spans: repeated(func(trace uint64) []*tracev1.ResourceSpans {
			spans := order(trace, 10, 100)
			httpServer(spans[1].GetScopeSpans()[0].GetSpans()[0], "202")
			return spans
		}),
		seconds: []string{"POST worker 0.04"},
	}, {
		name: "job cannot be started",
		spans: append(slices.Clone(orders), ServiceSpans("shop",
			WithError(NewSpan(9, 1, 0, "POST", KindServer, 0, 10), ""), WithError(NewSpan(9, 2, 1, "start", KindClient, 0, 10), "refused"))),
		seconds:  []string{"POST shop 0.05", "run worker 0.4"},
		outcomes: []string{"POST failed shop 1"},
	}, {
		name: "further attempts are no entries",
		spans: slices.Concat(orders,
			order(9, 10, 100, NewSpan(9, 4, 2, "run", KindServer, 0, 200), NewSpan(9, 5, 2, "run", KindServer, 300, 400))),
		seconds:  []string{"POST shop 0.05", "run worker 0.5"},
		outcomes: []string{"run failed worker 1"},
	}, {
		name:    "workflow sleeps",
		spans:   slices.Concat(workflows, order(9, 10, 60_000, activity(9, 90)...)),
		seconds: []string{"POST shop 0.05", "run activity postgresql@db 0.35"},
	}, {
		name:     "workflow fails with its activity",
		spans:    slices.Concat(workflows, failedWorkflow),
		seconds:  []string{"POST shop 0.05", "run activity postgresql@db 0.35"},
		outcomes: []string{"run activity failed postgresql@db 1", "run failed postgresql@db 1"},
	}, {
		name:    "request waits for its workflow",
		spans:   repeated(func(trace uint64) []*tracev1.ResourceSpans { return order(trace, 110, 100, activity(trace, 90)...) }),
		seconds: []string{"POST postgresql@db 0.28", "POST shop 0.04", "POST worker 0.12", "run activity postgresql@db 0.28"},
	}} {
		t.Run(c.name, func(t *testing.T) {
			backward := splitSpans(c.spans)
			slices.Reverse(backward)

			for _, spans := range [][]*tracev1.ResourceSpans{splitSpans(c.spans), backward} {
				h := newHarness(t)
				for i, s := range spans {
					h.push(uint64(i+1), s)
					h.publish()
				}

				assert.Equal(t, c.seconds, slices.DeleteFunc(h.totals(spanseries.ChargedSeconds, spanseries.SpanName, spanseries.Owner), isResidue))
				assert.Equal(t, c.outcomes, h.totals(spanseries.ChargedEntries, spanseries.SpanName, spanseries.Outcome, spanseries.Owner))
				h.close()
			}
		})
	}
}

func TestSampledTraceHasInferredKindsAfterARestart(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	h.push(1, repeated(func(trace uint64) []*tracev1.ResourceSpans {
		return order(trace, 10, 100, NewSpan(trace, 4, 2, "run", KindServer, 200, 300))
	})...)
	h.wait(time.Minute)
	h.expireJournal()
	h.crash()

	var got []string
	for _, s := range h.sample(8).GetTraces()[0].GetSpans() {
		got = append(got, fmt.Sprint(tracev1.Span_SpanKind(s.GetKind()), " ", s.GetFailed()))
	}

	require.Equal(t, []string{"SPAN_KIND_SERVER false", "SPAN_KIND_PRODUCER false", "SPAN_KIND_CONSUMER true", "SPAN_KIND_CONSUMER false"}, got)
}
