package diff

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/summary"
)

func TestGapInMetricsThatAnotherServiceSharesIsNotNotable(t *testing.T) {
	const missed = periodStart + 40_000

	notable := func(lacking ...string) []string {
		s := newShop()

		for _, name := range []string{"web", "worker"} {
			sender := Sender{Sender: identity.Sender{Signal: entity.Metrics}}
			sender.Service.Name = name

			for window := s.Baseline[0].Start; window <= periodEnd; window += 10_000 {
				if window != missed || !slices.Contains(lacking, name) {
					sender.Windows = append(sender.Windows, window)
				}
			}

			s.Senders = append(s.Senders, sender)
		}

		texts, err := s.notable()
		require.NoError(t, err)

		return texts
	}

	require.Equal(t, []string{"web sends no metrics for 20s (longest pause before: 10s)."}, notable("web"))
	require.Empty(t, notable("web", "worker"))
}

func TestReachingTheCPULimitIsSaturation(t *testing.T) {
	const name = "k8s.pod.cpu_limit_utilization"

	tests := []struct {
		name          string
		usual, level  float64
		wantSaturated bool
	}{
		{name: "a busy process reaches its limit", usual: 0.6, level: 1, wantSaturated: true},
		{name: "the limit is not reached", usual: 0.1, level: 0.7},
		{name: "the process is always near its limit", usual: 0.85, level: 1},
		{name: "the values are percentages", usual: 0.5, level: 40},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			m := &Metric{
				Name: name, Meaning: semantics.Default().Resolve(semantics.Series{Name: name, Unit: "1"}),
				Times: []int64{periodEnd}, Values: []float64{test.level},
			}
			c := comparison{Input: &newShop().Input}
			e := &identity.Entity{IsTraced: true}

			s, isShift := c.findShift(m, e, slices.Repeat([]float64{test.usual}, 10))
			require.Equal(t, test.wantSaturated, isShift && metricFact(e, s).Strength == 1)
		})
	}
}

func TestScopeThatMatchesNothingIsAnError(t *testing.T) {
	for _, scope := range []Scope{{Services: []string{"other"}}, {Routes: []string{"/other"}}, {Environment: "other"}} {
		s := newShop()
		s.Scope = scope

		_, err := s.notable()
		require.ErrorAs(t, err, new(*NoMatchError))
	}
}

func TestBaselineOmitsIncidentsAndUnreportedFaults(t *testing.T) {
	incident := summary.Range{Start: 18 * minute, End: 25 * minute}
	unreported := summary.Range{Start: 14 * minute, End: 15 * minute}

	var windows []summary.Totals

	for window := int64(5000); window <= periodStart; window += 5000 {
		totals := summary.Totals{Window: window, Entries: 50, EntrySeconds: 1, Errors: 1}
		if unreported.Contains(window) {
			totals.Errors = 20
		}

		windows = append(windows, totals)
	}

	baseline := ChooseBaseline(BaselineCandidates(summary.Range{End: periodStart}, []summary.Range{incident}), windows)
	margin := sliceTime.Milliseconds()

	require.Equal(t, baselineTime, baseline.Duration())
	require.Len(t, baseline, 2)
	require.Equal(t, unreported.Start-margin, baseline[0].End)
	require.Equal(t, summary.Range{Start: unreported.End + margin, End: incident.Start}, baseline[1])
}

func TestFailedAndSlowEntriesAreSeparateFacts(t *testing.T) {
	s := newShop()
	s.cart.fail("500", "")
	s.search.duration = time.Second

	texts, err := s.notable()
	require.NoError(t, err)
	require.Contains(t, texts, "60 of 120 requests to web (GET /cart) have unusual errors, 60 with status 500. Before: 0 of 1200.")
	require.Contains(t, texts, "Requests to web (GET /search) take 1.0 s (mean of 60). Before: 5.0 ms.")
}

func TestLogsOfAnotherRouteAreNotNotable(t *testing.T) {
	s := newShop()
	s.cart.fail("500", "out of memory")
	s.logError("cannot load the cart")
	s.Scope.Routes = []string{"/search"}

	texts, err := s.notable()
	require.NoError(t, err)
	require.Empty(t, texts)
}

func TestRouteOfAnotherServiceNamesTheService(t *testing.T) {
	s := newShop()
	s.Scope = Scope{Services: []string{"worker"}, Routes: []string{"/cart"}}

	_, err := s.notable()
	require.EqualError(t, err, `route "/cart" matches no telemetry of the period or its baseline in worker`)
}

func TestJobWhoseCallsFailDoesNotStillWork(t *testing.T) {
	s := newShop()
	s.job.Flags = summary.Background

	call := s.job
	call.Name = "POST"
	call.Role = summary.Call
	call.fail("503", "")
	s.added = append(s.added, call)

	s.Rows = s.rows(1)
	s.BaselineRows = newShop().rows(10)

	findings, err := Compare(&s.Input, identity.New(nil, slices.Concat(s.Rows, s.BaselineRows), nil))
	require.NoError(t, err)

	var texts []string
	for _, f := range findings {
		texts = append(texts, f.Text)
	}

	require.Contains(t, texts, "Requests that still work: web GET /cart (120), web GET /search (60).")
}

func TestScopeOfAnIdleConsumerHasItsProducer(t *testing.T) {
	const logged = `web (replica a) logs 60 errors: "message too large". Before: none.`

	s := newShop()
	s.Scope.Services = []string{"worker"}
	s.logError("message too large")

	texts, err := s.notable()
	require.NoError(t, err)
	require.NotContains(t, texts, logged)

	s.send.perMinute = 0
	s.job.perMinute = 0

	texts, err = s.notable()
	require.NoError(t, err)
	require.Contains(t, texts, logged)
}

func TestFactsOfOtherRoutesComeLast(t *testing.T) {
	s := newShop()
	s.Scope.Routes = []string{"/search"}
	s.search.duration = time.Second
	s.write.fail("", "database space exceeded")
	s.Rows = s.rows(1)
	s.BaselineRows = newShop().rows(10)

	table := identity.New(nil, slices.Concat(s.Rows, s.BaselineRows), nil)

	own, err := Compare(&s.Input, table)
	require.NoError(t, err)

	all, err := AppendOtherRoutes(own, s.Input, table)
	require.NoError(t, err)
	require.Equal(t, own, all[:len(all)-1])
	require.Contains(t, all[len(own)].Text, "Outside the affected routes: 60 of 60 calls from web to postgresql@db (UPDATE) fail")
}

func TestControlsMustWorkDuringTheHarm(t *testing.T) {
	const harmedSlots = 0b0011111100

	for name, test := range map[string]struct {
		controlSlots uint64
		want         bool
	}{
		"side by side":         {controlSlots: 0b1111111111, want: true},
		"replaced":             {controlSlots: 0b0000000111},
		"finishes its work":    {controlSlots: 0b0000001111},
		"replaced and back in": {controlSlots: 0b1110000111},
	} {
		harmed := &row{Row: &summary.Row{Counts: summary.Counts{Slots: harmedSlots}}}
		control := &row{Row: &summary.Row{Counts: summary.Counts{Slots: test.controlSlots}}}

		got := overlapInTime([]*row{harmed}, []*row{harmed, control}, func(r *row) bool { return r == control })
		require.Equal(t, test.want, got, name)
	}
}

func TestRequestsThatEndAfterThePeriodHang(t *testing.T) {
	for duration, wantsFact := range map[time.Duration]bool{5 * time.Millisecond: true, 8 * time.Second: false} {
		s := newShop()
		s.search.duration = duration

		hanging := work{Key: summary.Key{Step: s.read.Step, Measure: summary.Hanging}, perMinute: 20}
		s.added = []work{hanging}

		texts, err := s.notable()
		require.NoError(t, err)

		const want = "20 requests to web (replica a) have begun, but not ended. Before: none. " +
			"In 20, the last finished spans are calls from web to postgresql@db (SELECT)."
		require.Equal(t, wantsFact, slices.Contains(texts, want), texts)
	}
}

func TestRequestMetricsConfineFailures(t *testing.T) {
	for _, test := range []struct {
		name              string
		versions, failing []string
		want              string
	}{
		{name: "a version", versions: []string{"1", "2", "2"}, failing: []string{"b", "c"}, want: "only in version 2."},
		{name: "a replica", versions: []string{"1", "1", "1"}, failing: []string{"b"}, want: "only in replica b."},
		{name: "both versions", versions: []string{"1", "2", "2"}, failing: []string{"a", "b", "c"}, want: "in the versions 1 and 2."},
	} {
		t.Run(test.name, func(t *testing.T) {
			in := &newShop().Input

			var senders []identity.Sender

			for n, replica := range []string{"a", "b", "c"} {
				sender := identity.Sender{Signal: entity.Metrics}
				sender.Resource = entity.Resource{Service: entity.Service{Name: "legacy"}, Instance: replica, Version: test.versions[n]}
				senders = append(senders, sender)

				m := Metric{Service: "legacy", Replica: replica, Name: "requests", IsCount: true, Times: []int64{periodEnd}, Values: []float64{40}}
				m.Meaning = &semantics.Meaning{Failed: slices.Contains(test.failing, replica)}

				in.Senders = append(in.Senders, Sender{Sender: sender, Windows: []int64{periodStart, periodEnd}})
				in.Metrics = append(in.Metrics, m)
			}

			findings, err := Compare(in, identity.New(senders, nil, nil))
			require.NoError(t, err)
			require.True(t, slices.ContainsFunc(findings, func(f *Finding) bool { return f.Text == "The metric requests of legacy has risen "+test.want }))
		})
	}
}

func TestCallsFailEarlyUnlessTheirCalleeIsSlower(t *testing.T) {
	const usual = 10 * time.Millisecond

	rows := func(minutes float64, outside, inside time.Duration, errorText string) []*summary.Row {
		call := newShop().read
		call.Peer = summary.Peer{}
		call.Callee = summary.Callee{Service: "worker", Request: "mail"}
		call.duration = outside

		if errorText != "" {
			call.fail("", errorText)
		}

		served := newShop().job
		served.Measure = summary.Duration
		served.duration = inside

		return []*summary.Row{call.row(minutes), served.row(minutes)}
	}

	for _, test := range []struct {
		name            string
		outside, inside time.Duration
		want            bool
	}{
		{name: "nothing is slower", outside: time.Millisecond, inside: usual, want: true},
		{name: "the callee is slower", outside: time.Millisecond, inside: 2 * usual},
		{name: "the calls queue", outside: time.Second, inside: usual},
	} {
		t.Run(test.name, func(t *testing.T) {
			in := &newShop().Input
			in.Rows = rows(1, test.outside, test.inside, "timeout")
			in.BaselineRows = rows(10, time.Millisecond, usual, "")

			findings, err := Compare(in, identity.New(nil, slices.Concat(in.Rows, in.BaselineRows), nil))
			require.NoError(t, err)

			at := slices.IndexFunc(findings, func(f *Finding) bool { return f.Kind == KindFailure })
			require.Equal(t, test.want, findings[at].facts[0].Symptom == fact.ShortTimeout)
		})
	}
}
