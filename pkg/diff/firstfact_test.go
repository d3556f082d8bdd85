package diff

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/summary"
)

func TestFirstFact(t *testing.T) {
	tests := []struct {
		name   string
		change func(*shop)
		// want is empty if nothing is notable.
		want string
	}{
		{name: "healthy", change: func(*shop) {}},
		{name: "twice the traffic", change: func(s *shop) { s.search.perMinute *= 2 }},
		{
			name: "an error propagates",
			change: func(s *shop) {
				s.write.fail("", "database space exceeded")
				s.cart.fail("500", "")
				s.cart.Flags = 0
			},
			want: `60 of 60 calls from web to postgresql@db (UPDATE) fail after 5.0 ms: "database space exceeded". Before: 0 of 600.`,
		},
		{
			name:   "one replica fails",
			change: func(s *shop) { s.cartOnB.fail("500", "") },
			want: "60 of 120 requests to web (GET /cart) fail with status 500 after 5.0 ms. Before: 0 of 1200. " +
				"60 of them are on replica b; other replicas have 0 of 60.",
		},
		{
			name: "only a linked log has the error",
			change: func(s *shop) {
				s.search.fail("500", "")
				s.logError("index is missing")
			},
			want: `60 of 60 requests to web (GET /search) fail with status 500 after 5.0 ms. Before: 0 of 600. In the same traces, web reports "index is missing".`,
		},
		{
			name: "a similar log belongs to other traces",
			change: func(s *shop) {
				s.search.fail("500", "")
				s.logError("request failed: unexpected response from the upstream index")
				s.logError("request failed: unexpected response from the upstream mail")
				s.added[1].trace = 1
				s.added[1].perMinute = 61
			},
			want: `60 of 60 requests to web (GET /search) fail with status 500 after 5.0 ms. Before: 0 of 600. ` +
				`In the same traces, web reports "request failed: unexpected response from the upstream index".`,
		},
		{
			name:   "no span has the error",
			change: func(s *shop) { s.logError("relay access denied") },
			want:   `web (replica a) logs 60 errors: "relay access denied". Before: none.`,
		},
		{
			name:   "one statement is slow",
			change: func(s *shop) { s.write.duration = 2 * time.Second },
			want:   "Calls from web to postgresql@db (UPDATE) take 2.0 s (mean of 60). Before: 5.0 ms. 60 other calls take 5.0 ms (before: 5.0 ms).",
		},
		{
			name: "all statements are slow",
			change: func(s *shop) {
				s.read.duration = 80 * time.Millisecond
				s.write.duration = 80 * time.Millisecond
			},
			want: "Calls from web to postgresql@db take 80 ms (mean of 120). Before: 5.0 ms. 2 of 2 operations are slower.",
		},
		{
			name: "a statement ends after the period",
			change: func(s *shop) {
				s.write.Measure = summary.Stalled
				s.write.duration = 90 * time.Second
			},
			want: "Calls from web to postgresql@db (UPDATE) stall in the period, and take 90 s in the end (mean of 60). Before: 5.0 ms.",
		},
		{
			name:   "requests do not end",
			change: func(s *shop) { s.read.Measure = summary.Unfinished },
			want:   "60 requests to web (replica a) have begun, but not ended. Before: none. In 60, the last finished spans are calls from web to postgresql@db (SELECT).",
		},
		{
			name:   "calls multiply",
			change: func(s *shop) { s.read.perMinute = 2340 },
			want:   "Each request GET /cart makes 20 calls from web to postgresql@db (SELECT, and 1 other operation). Before: 1.",
		},
		{
			name:   "calls change their address",
			change: func(s *shop) { s.read.Peer.Address = "db:5433" },
			want:   "60 calls from web to postgresql@db (SELECT) go to the new address db:5433. Before: db:5432.",
		},
		{
			name:   "a route stops",
			change: func(s *shop) { s.search.perMinute = 0 },
			want:   "Requests to web (GET /search) have stopped. Before: 60 in the same time.",
		},
		{
			name: "its spans may still arrive",
			change: func(s *shop) {
				s.search.perMinute = 0
				s.Settled = periodStart
			},
		},
		{
			name:   "messages wait",
			change: func(s *shop) { s.send.Callee = summary.Callee{} },
			want:   "60 of 60 messages from web (enqueue) are not handled by worker within 10s. Before: 0 of 600.",
		},
		{
			name: "a replica is silent",
			change: func(s *shop) {
				s.sendSpans("a", "", 0, periodEnd)
				s.sendSpans("b", "", 0, periodStart)
			},
			want: "web (replica b) sends no spans for 1m0s (longest pause before: 5s). Another replica still sends spans.",
		},
		{
			name: "a deploy",
			change: func(s *shop) {
				s.sendSpans("a", "1", 0, periodStart+minute/2)
				s.sendSpans("a", "2", periodStart+minute/2, periodEnd)
			},
			want: "web changes from version 1 to 2, 30s into the period.",
		},
		{
			name: "a rollback",
			change: func(s *shop) {
				s.sendSpans("a", "1", 0, periodStart-minute)
				s.sendSpans("a", "2", periodStart-minute, periodStart+minute/2)
				s.sendSpans("a", "1", periodStart+minute/2, periodEnd)
			},
			want: "web returns from version 2 to 1, 30s into the period.",
		},
		{
			name: "a scrape fails",
			change: func(s *shop) {
				s.Metrics = []Metric{{
					Service: "worker", Name: "up", Meaning: semantics.Default().Resolve(semantics.Series{Name: "up"}),
					Times: []int64{periodStart - minute, periodStart, periodEnd}, Values: []float64{1, 1, 0},
				}}
			},
			want: "Metrics of worker: up goes from 1 to 0.",
		},
		{
			name: "a service without spans gets a series of failures",
			change: func(s *shop) {
				s.Metrics = []Metric{{
					Service: "legacy", Name: "requests", Attributes: map[string]string{"status": "500"}, Meaning: &semantics.Meaning{Failed: true},
					IsCount: true, Times: []int64{periodEnd}, Values: []float64{40},
				}}
			},
			want: "Metrics of legacy: requests{status=500} goes from 0 to 40 requests per export.",
		},
		{
			name: "the selected store fails",
			change: func(s *shop) {
				s.write.fail("", "deadlock")
				s.Scope.Services = []string{"postgresql@db"}
			},
			want: `60 of 60 calls from web to postgresql@db (UPDATE) fail after 5.0 ms: "deadlock". Before: 0 of 600.`,
		},
		{
			name: "most messages exceed the limit",
			change: func(s *shop) {
				s.write.fail("", "no such user ada")
				s.added = []work{s.write}
				s.added[0].perMinute = 1
				s.write.Message = summary.Message{Template: summary.Overflow}
			},
			want: `61 of 61 calls from web to postgresql@db (UPDATE) fail after 5.0 ms, such as "no such user ada". Before: 0 of 600.`,
		},
		{
			name: "another route fails",
			change: func(s *shop) {
				s.write.fail("", "deadlock")
				s.Scope.Routes = []string{"/search"}
			},
		},
		{
			name: "a job of the route fails without a baseline",
			change: func(s *shop) {
				s.job.fail("", "no template")
				s.job.Flags |= summary.Background
				s.Scope.Routes = []string{"/cart"}
				s.Baseline = nil
			},
			want: `60 of 60 jobs of worker (mail) fail after 5.0 ms: "no template".`,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := newShop()
			test.change(s)

			texts, err := s.notable()
			require.NoError(t, err)
			require.Equal(t, test.want, append(texts, "")[0])
		})
	}
}
