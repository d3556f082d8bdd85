package flow

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// checkSymptoms compares the present symptoms with a sorted, comma-separated list.
func checkSymptoms(t *testing.T, s *evidence.Snapshot, w symptom.Window, want string) {
	t.Helper()
	var present []string
	for _, o := range Observe(s, w) {
		if math.IsNaN(o.Strength + o.Score + o.Before + o.During) {
			t.Errorf("observation has NaN: %+v", o)
		}
		if o.Strength < presentStrength {
			continue
		}
		if len(o.TraceIDs) == 0 && o.Series == nil {
			t.Errorf("%s of %s has no examples", o.Kind, o.Entity)
		}

		line := fmt.Sprintln(o.Kind, o.Entity, o.Peer, strings.Join(o.Instances, " "), o.ErrorText)
		present = append(present, strings.Join(strings.Fields(line), " "))
	}
	slices.Sort(present)
	if got := strings.Join(slices.Compact(present), ", "); got != want {
		t.Errorf("symptoms:\n got %s\nwant %s", got, want)
	}
}

func earlyReturn(s *shop) { s.orders.calls, s.web.calls = s.orders.calls[:2], s.web.calls[:1] }

func slowLink(s *shop) { s.payments.transit = 300 * ms }

func logError(s *shop) { s.orders.logs = append(s.orders.logs, logRejected) }

func loseContext(s *shop) { s.payments.untraced, s.extra = true, s.payments }

func TestObserveLocatesFault(t *testing.T) {
	for _, tt := range []struct {
		name  string
		fault func(*shop)
		want  string
	}{
		{"slow code", func(s *shop) { s.orders.self += 30 * ms }, "critical_path orders, self_time orders"},
		{"slow instance", func(s *shop) {
			if s.orders.instance == "orders-1" {
				s.orders.self += 90 * ms
			}
		}, "critical_path orders orders-1, self_time orders orders-1"},
		{"queueing", slowLink, "critical_path payments, transit orders payments"},
		{"delay on all edges", func(s *shop) {
			s.orders.transit, s.db.transit, s.payments.transit, s.mail.transit = 90*ms, 100*ms, 110*ms, 100*ms
		}, "critical_path orders, transit orders"},
		{"slow query", func(s *shop) { s.db.transit = 50 * ms }, "call_latency orders db, critical_path db"},
		{"pool wait", func(s *shop) { s.pool.transit = 900 * ms }, "critical_path orders, pool_wait orders db"},
		{"refused connection", func(s *shop) { s.pool.err = "ECONNREFUSED"; s.fail() }, "error_origin db ECONNREFUSED"},
		{"exception", func(s *shop) { s.payments.err = "nil card"; s.fail() }, "error_origin payments nil card"},
		{"error text from log", func(s *shop) { logError(s); s.fail() }, "error_origin orders ERROR order 7 rejected"},
		{"down", func(s *shop) {
			s.payments.err, s.payments.untraced, s.orders.calls = "EOF", true, s.orders.calls[:3]
			s.fail()
		}, "error_origin payments EOF, unanswered orders payments EOF"},
		{"timeout above a slow query", func(s *shop) {
			s.db.transit, s.orders.timeout = 900*ms, 500*ms
		}, "call_latency orders db, critical_path db, error_origin db deadline exceeded"},
		{"timeout too short", func(s *shop) { s.orders.timeout = 5 * ms }, "error_origin web deadline exceeded"},
		{"retries", func(s *shop) {
			s.mail.err, s.orders.calls = "busy", append(s.orders.calls, s.mail)
		}, "error_origin mail busy, retries orders mail"},
		{"early return", earlyReturn, "code_path orders"},
		{"early return in a leaf", func(s *shop) { s.payments.self, s.orders.calls = ms/10, s.orders.calls[:3] }, "code_path payments"},
		{"missing log", func(s *shop) { s.orders.logs = s.orders.logs[:2] }, "code_path orders"},
		{"handled exception", logError, "code_path orders ERROR order 7 rejected"},
		{"N+1 queries", func(s *shop) {
			s.orders.calls = append(s.orders.calls, slices.Repeat([]*node{s.db}, 9)...)
		}, "code_path orders"},
		{"lost context", loseContext, "lost_context orders"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := recording{before: 40, during: 30, fault: tt.fault, usual: func(s *shop) {
				if s.sequence%7 == 0 {
					s.ads.err = fmt.Sprintf("no ad for user %d", s.sequence)
				}
			}}
			checkSymptoms(t, r.snapshot(), r.window(), tt.want)
		})
	}
}

func TestCallersThatStopAtOneCalleeImplicateIt(t *testing.T) {
	r := recording{
		before: 20, during: 20,
		usual: func(s *shop) { s.ads.calls = []*node{s.payments, s.mail} },
		fault: func(s *shop) { s.ads.calls, s.orders.calls = s.ads.calls[:1], s.orders.calls[:3] },
	}
	checkSymptoms(t, r.snapshot(), r.window(), "code_path payments")
}

func TestRequestCutShortIsLocatedWithoutErrorStatus(t *testing.T) {
	const handler = "BasicErrorController.error"
	for name, tt := range map[string]struct {
		recording
		want string
	}{
		"error handlers": {want: "payments", recording: recording{fault: func(s *shop) {
			s.orders.calls = s.orders.calls[:3]
			s.web.calls = s.web.calls[:1]
			for _, n := range []*node{s.payments, s.orders, s.web} {
				n.handler = handler
			}
		}}},
		"before a usual error": {want: "orders", recording: recording{usual: logError, fault: func(s *shop) {
			s.orders.logs = s.orders.logs[:1]
			s.web.calls = s.web.calls[:1]
		}}},
	} {
		t.Run(name, func(t *testing.T) {
			tt.before = 8
			tt.during = 6
			s := tt.snapshot()

			for _, trace := range s.Traces {
				for i := range trace.Logs {
					trace.Logs[i].Span = -1
				}

				for i := range trace.Spans {
					trace.Spans[i].Kind = 0
				}
			}
			checkSymptoms(t, s, tt.window(), "code_path "+tt.want)
			if got := changesIn(s); !slices.ContainsFunc(got, func(c Change) bool { return c.Entity == tt.want }) {
				t.Errorf("episodes = %+v, want one of %s", got, tt.want)
			}
		})
	}
}

func TestLateErrorLogPrecedesTheCaller(t *testing.T) {
	r := recording{before: 20, during: 20, fault: func(s *shop) {
		logError(s)
		s.web.calls = s.web.calls[:1]
	}}
	s := r.snapshot()
	for _, trace := range s.Traces {
		for i := range trace.Logs {
			trace.Logs[i].Span = -1
			trace.Logs[i].Offset += time.Second
		}
	}
	checkSymptoms(t, s, r.window(), "code_path orders ERROR order 7 rejected")
}

func TestExceptionIsPreferredToResponseCode(t *testing.T) {
	r := recording{before: 20, during: 20, fault: func(s *shop) {
		s.payments.err = "nil card"
		s.payments.handler = "http send"
	}}
	s := r.snapshot()
	for _, trace := range s.Traces {
		if i := slices.IndexFunc(trace.Spans, func(s evidence.Span) bool { return s.Name == "http send" }); i >= 0 {
			trace.Spans[i].Failed = true
			trace.Spans[i].Error = "HTTP 500"
		}
	}
	checkSymptoms(t, s, r.window(), "error_origin payments nil card")
}

func TestStatementNamesTracesWithSeveralRequests(t *testing.T) {
	for calls, want := range map[int]string{0: "20 of 20 sampled requests to payments", 2: "20 of 20 sampled traces with requests to payments"} {
		r := recording{
			before: 20, during: 20,
			usual: func(s *shop) { s.orders.calls = append(s.orders.calls, slices.Repeat([]*node{s.payments}, calls)...) },
			fault: func(s *shop) { s.payments.err = "nil card" },
		}
		all := Observe(r.snapshot(), r.window())
		if !slices.ContainsFunc(all, func(o symptom.Observation) bool { return strings.Contains(o.Statement, want) }) {
			t.Errorf("no statement contains %q: %+v", want, all)
		}
	}
}

func TestRejectionsAreFaultsOnlyIfTheyReplaceSuccesses(t *testing.T) {
	for name, tt := range map[string]struct {
		fault func(*shop)
		want  string
	}{
		"entry service": {func(s *shop) { s.web.rejection, s.web.calls = "HTTP 403", nil }, "error_origin web HTTP 403"},
		"removed route": {func(s *shop) { s.web.rejection, s.web.name, s.web.calls = "HTTP 404", "POST", nil }, "error_origin web HTTP 404"},
		"callee":        {func(s *shop) { s.ads.rejection = "gRPC status 7" }, "error_origin ads gRPC status 7"},
		"proxied":       {func(s *shop) { s.ads.rejection, s.web.rejection = "HTTP 404", "HTTP 404" }, "error_origin ads HTTP 404"},
		"dependency":    {func(s *shop) { s.db.rejection = "HTTP 401" }, "error_origin db HTTP 401"},
		"one route": {func(s *shop) {
			if s.sequence%3 != 2 {
				s.web.rejection = "HTTP 404"
			}
		}, "error_origin web HTTP 404"},
		"scan while traffic falls": {func(s *shop) {
			if s.sequence%3 != 2 {
				s.web.rejection, s.web.name, s.web.calls = "HTTP 404", "GET", nil
			}
		}, ""},
		"malformed": {func(s *shop) { s.ads.rejection = "HTTP 400" }, ""},
		"crawler": {func(s *shop) {
			s.extra = &node{entity: "web", name: s.web.name, self: time.Second, rejection: "HTTP 404"}
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := recording{before: 100, during: 100, fault: tt.fault}
			checkSymptoms(t, r.snapshot(), r.window(), tt.want)
		})
	}
}

func TestLoopIsNotARetry(t *testing.T) {
	r := recording{
		before: 20, during: 20,
		usual: func(s *shop) { s.orders.calls = append(s.orders.calls, s.mail) },
		fault: func(s *shop) { s.mail.err = "busy" },
	}
	checkSymptoms(t, r.snapshot(), r.window(), "error_origin mail busy")
}

func TestObserveWithLittleData(t *testing.T) {
	t.Run("no baseline", func(t *testing.T) {
		r := recording{during: 20, fault: slowLink}
		checkSymptoms(t, r.snapshot(), r.window(), "critical_path payments, transit orders payments")
	})
	t.Run("one request", func(t *testing.T) {
		r := recording{before: 4, during: 1, fault: earlyReturn}
		checkSymptoms(t, r.snapshot(), r.window(), "code_path orders")
	})
	t.Run("late window", func(t *testing.T) {
		r := recording{before: 10, during: 30, fault: earlyReturn}
		checkSymptoms(t, r.snapshot(), recording{before: 25, during: 15}.window(), "code_path orders")
	})
	t.Run("logs only", func(t *testing.T) {
		r := recording{before: 10, during: 10, fault: func(s *shop) { s.orders.logs = s.orders.logs[:2] }}
		s := r.snapshot()
		for i := range s.Traces {
			s.Traces[i].Spans = nil
			for j := range s.Traces[i].Logs {
				s.Traces[i].Logs[j].Span = -1
			}
		}
		checkSymptoms(t, s, r.window(), "code_path orders")
	})
	t.Run("no traces", func(t *testing.T) { checkSymptoms(t, &evidence.Snapshot{}, symptom.Window{}, "") })
}

func TestSamplingBiasIsNotASymptom(t *testing.T) {
	r := recording{before: 100, during: 40, usual: func(s *shop) {
		if s.sequence%20 == 0 || s.sequence >= 100 && s.sequence%2 == 0 {
			s.ads.err = "no ad"
		}
	}}
	s := r.snapshot()
	checkSymptoms(t, s, r.window(), "error_origin ads ads-0 no ad")

	for i := 101; i < len(s.Traces); i += 2 {
		s.Traces[i].Weight = 19
	}
	checkSymptoms(t, s, r.window(), "")
}

func TestErrorLogsMustOutgrowTraffic(t *testing.T) {
	for growth, want := range map[float64]string{1: "error_logs orders ERROR order 7 rejected", 10: ""} {
		s, times := recording{}.snapshot(), []evidence.Time{timeOf(0), timeOf(1)}
		s.Series = []evidence.Series{
			{Entity: "orders", Source: evidence.Spans, Signal: evidence.Items, Times: times, Values: []float64{9, 9 * growth}},
			{Entity: "orders", Signal: evidence.LogRecords, Name: "rejected", Times: times, Values: []float64{1, 10}, Counts: []float64{3, 30}},
		}
		checkSymptoms(t, s, recording{before: 1, during: 1}.window(), want)
	}
}

func TestEpisodesWithShortBaseline(t *testing.T) {
	for kind, fault := range map[symptom.Kind]func(*shop){
		symptom.CodePath: skipPayment, symptom.LostContext: loseContext,
	} {
		for _, r := range []recording{{before: 5, during: 6, fault: fault}, {before: 5, during: 20, after: 5, fault: fault}} {
			got := changesIn(r.snapshot())
			if len(got) != 1 || got[0].Kind != kind || got[0].Entity != "orders" || got[0].Range != r.window().Fault ||
				got[0].Ongoing != (r.after == 0) || got[0].Significance < Threshold {
				t.Errorf("episodes = %+v, want %s of orders in %v", got, kind, r.window().Fault)
			}
		}
	}
}

func TestHarmlessChangesHaveNoEpisodes(t *testing.T) {
	for name, r := range map[string]recording{
		"late spans":     {fault: func(s *shop) { s.orders.untraced = true }},
		"late logs":      {fault: func(s *shop) { s.orders.logs = nil }},
		"log level":      {fault: func(s *shop) { s.orders.logs = []int{logReceived, logSaved} }},
		"warm pool":      {fault: func(s *shop) { s.orders.calls = s.orders.calls[1:] }},
		"renamed span":   {fault: func(s *shop) { s.db.name, s.orders.instance = "SELECT orders", "orders-2" }},
		"new route":      {fault: func(s *shop) { s.extra = &node{entity: "web", name: "GET /health"} }},
		"unnamed probes": {fault: func(s *shop) { s.extra = &node{entity: "web", name: s.web.name} }},
		"warm cache": {
			usual: func(s *shop) { s.ads.calls = []*node{store("redis", "GET"), s.db, store("redis", "SET")} },
			fault: func(s *shop) { s.ads.calls = s.ads.calls[:1] },
		},
		"cache in the process": {fault: func(s *shop) { s.orders.calls, s.orders.handler = nil, "cache hit" }},
		"recovery":             {usual: logError, fault: func(s *shop) { s.orders.logs, s.orders.calls = s.orders.logs[:3], s.orders.calls[:3] }},
		"traffic mix": {usual: func(s *shop) {
			if s.sequence%5 == 0 {
				s.orders.calls = nil
			} else if s.sequence >= 40 {
				s.web = s.ads
			}
		}},
	} {
		r.before, r.during = 40, 60
		if got := changesIn(r.snapshot()); len(got) > 0 {
			t.Errorf("%s: episodes = %+v, want none", name, got)
		}
	}
}

func TestRandomBranchesRarelyHaveEpisodes(t *testing.T) {
	// Each of the two branches is tested at the 1% level.
	const recordings, allowed = 200, 4
	alarms := 0
	for seed := range uint64(recordings) {
		r := recording{before: 10 + int(seed%50), seed: seed, usual: func(s *shop) {
			for _, branch := range []func(*shop){earlyReturn, logError} {
				if s.random.Uint64N(10) <= seed%9 {
					branch(s)
				}
			}
		}}
		alarms += min(1, len(changesIn(r.snapshot())))
	}
	if alarms > allowed {
		t.Errorf("%d of %d healthy recordings have episodes, want at most %d", alarms, recordings, allowed)
	}
}

// randomTrace returns a trace that is valid but follows no conventions.
func randomTrace(seed uint64) (t evidence.Trace) {
	r := rand.New(rand.NewPCG(seed, 2))
	name := func() string { return []string{"", "orders", "web"}[r.IntN(3)] }
	duration := func() time.Duration { return time.Duration(r.IntN(3)*r.IntN(500)) * ms }
	for i := range r.IntN(10) {
		t.Spans = append(t.Spans, evidence.Span{
			Parent: r.IntN(i+1) - 1, Entity: name(), Peer: name(), Kind: r.IntN(6), Connect: r.IntN(9) == 0, Failed: r.IntN(9) == 0,
			Offset: duration(), Duration: duration(), Critical: duration(),
		})
	}

	for range r.IntN(4) {
		t.Logs = append(t.Logs, evidence.Log{Template: r.IntN(4), Span: r.IntN(len(t.Spans)+1) - 1})
	}
	return t
}

func TestArbitraryTracesGiveRepeatableResults(t *testing.T) {
	for seed := range uint64(60) {
		s, w := recording{}.snapshot(), recording{before: int(seed % 20), during: 15}.window()
		for i := range 30 {
			trace := randomTrace(seed + uint64(i/10) + uint64(i)%(1+seed%2))
			trace.Start = timeOf(i)
			s.Traces = append(s.Traces, trace)
		}
		// A NaN also makes the results differ.
		if !reflect.DeepEqual(Observe(s, w), Observe(s, w)) || !slices.Equal(changesIn(s), changesIn(s)) {
			t.Fatalf("seed %d: results differ between calls", seed)
		}
	}
}

func TestFisherMatchesClosedForm(t *testing.T) {
	for _, tt := range []struct {
		a, b tally
		p    float64
	}{
		{tally{N: 4}, tally{N: 4, Hits: 4}, 1.0 / 70},
		{tally{N: 4, Hits: 1}, tally{N: 4, Hits: 3}, 17.0 / 70},
		{tally{N: 12, Hits: 1}, tally{N: 12, Hits: 9}, (12*220 + 66) / 1961256.0},
	} {
		if got := fisher(tt.a, tt.b); math.Abs(got+math.Log10(tt.p)) > 1e-9 {
			t.Errorf("fisher(%v, %v) = %v, want %v", tt.a, tt.b, got, -math.Log10(tt.p))
		}
	}
}

// BenchmarkAnalysis uses about 100,000 spans.
func BenchmarkAnalysis(b *testing.B) {
	r := recording{before: 8500, during: 1300, fault: earlyReturn}
	s := r.snapshot()
	b.Run("Observe", func(b *testing.B) {
		for b.Loop() {
			Observe(s, r.window())
		}
	})
	b.Run("Advance", func(b *testing.B) {
		for b.Loop() {
			changesIn(s)
		}
	})
}

func TestSlowDatabaseQuotesSlowStatement(t *testing.T) {
	r := recording{
		before: 40, during: 30,
		usual: func(s *shop) {
			fast := store("db", "SELECT")
			fast.query, s.db.query = "SELECT ? FROM users", "SELECT ? FROM orders"
			s.orders.calls = append([]*node{fast, fast}, s.orders.calls...)
		},
		fault: func(s *shop) { s.db.transit = 500 * ms },
	}
	observations := Observe(r.snapshot(), r.window())
	i := slices.IndexFunc(observations, func(o symptom.Observation) bool { return o.Kind == symptom.CriticalPath && o.Entity == "db" })
	if i < 0 || observations[i].Query != "SELECT ? FROM orders" {
		t.Errorf("no observation quotes the slow statement: %+v", observations)
	}
}

func TestRunNearTheSmallestRatioStaysOngoing(t *testing.T) {
	const seeds, normal, total = 100, 500, 1500
	ended := 0
	for seed := range uint64(seeds) {
		random := rand.New(rand.NewPCG(seed, 0))
		var ts trials
		for i := range total {
			ts = ts.with(&request{trace: &evidence.Trace{Start: evidence.Time(300 * i)}}, i >= normal && random.Float64() < 0.33)
		}
		if runs := ts.runs(); !runs[len(runs)-1].ongoing() {
			ended++
		}
	}
	if ended > 3 { // recoveryP allows 1%
		t.Errorf("%d of %d runs ended during the fault", ended, seeds)
	}
}

func TestCallsOfAnAbandonedRequestAreNotUnanswered(t *testing.T) {
	for timeout, want := range map[time.Duration]bool{ms: false, 0: true} {
		r := recording{before: 20, during: 20, fault: func(s *shop) {
			s.orders.timeout = timeout
			s.payments.untraced = true
			s.payments.err = "context canceled"
		}}
		unanswered := slices.ContainsFunc(Observe(r.snapshot(), r.window()), func(o symptom.Observation) bool {
			return o.Kind == symptom.Unanswered && o.Peer == "payments" && o.Strength >= presentStrength
		})
		if unanswered != want {
			t.Errorf("with a timeout of %v, unanswered is %v, want %v", timeout, unanswered, want)
		}
	}
}
