package diff

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/summary"
)

// facts returns the facts of s against a healthy shop that match.
func (s *shop) facts(t *testing.T, matches func(*fact.Fact) bool) []*fact.Fact {
	t.Helper()

	all, err := Facts(s.input())
	require.NoError(t, err)

	return slices.DeleteFunc(all, func(f *fact.Fact) bool { return !matches(f) })
}

func isCharge(f *fact.Fact) bool { return f.Source == fact.Charges }

func isHarm(f *fact.Fact) bool { return f.Harm > 0 }

// chargedCart returns the requests for the cart that are charged to its query, or else to the work of web.
func chargedCart(role summary.Role) work {
	w := newShop().cart
	w.Measure = summary.Charged
	w.Role = role
	w.Charge = summary.Charge{Owner: "web"}

	if role != summary.Request {
		w.Peer = newShop().read.Peer
		w.Charge = summary.Charge{Owner: w.Peer.ID, Client: "web"}
	}

	return w
}

func TestChargesCountTheUnusualHarmByItsOwner(t *testing.T) {
	failing := func(role summary.Role, text string, duration time.Duration) work {
		w := chargedCart(role)
		w.duration = duration
		w.fail("", text)

		return w
	}

	slow := chargedCart(summary.Call)
	slow.duration = 2 * time.Second

	scanned := chargedCart(summary.Request)
	scanned.Name = "GET"
	scanned.Detail = "/.env"
	scanned.fail("404", "")
	scanned.Outcome = summary.Rejected

	for _, test := range []struct {
		name        string
		usual, now  work
		affected    []string
		wantSymptom fact.Symptom
		wantEntity  string
	}{
		{name: "nothing differs", now: chargedCart(summary.Request)},
		{name: "a scanner is rejected", now: scanned},
		{name: "the failures are usual", usual: failing(summary.Request, "no stock", 0), now: failing(summary.Request, "no stock", 0)},
		{name: "the owner is not affected", now: slow, affected: []string{"worker"}},
		{name: "the service fails", now: failing(summary.Request, "no stock", 0), wantSymptom: fact.OwnErrors, wantEntity: "web"},
		{name: "queries are slow", now: slow, wantSymptom: fact.CallLatency, wantEntity: "postgresql@db"},
		{name: "the pool is empty", now: failing(summary.Connect, "timeout", 2*time.Second), wantSymptom: fact.PoolWait, wantEntity: "web"},
		{
			name: "connections are refused", now: failing(summary.Connect, "connection refused", 2*time.Second),
			wantSymptom: fact.Unanswered, wantEntity: "postgresql@db",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newShop()
			s.Affected = test.affected
			s.Charges = []*summary.Row{test.now.row(1)}
			s.BaselineCharges = []*summary.Row{chargedCart(summary.Request).row(10), test.usual.row(10)}

			charges := s.facts(t, isCharge)
			if test.wantSymptom == "" {
				require.Empty(t, charges)
				return
			}

			require.Len(t, charges, 1)
			assert.Equal(t, test.wantSymptom, charges[0].Symptom)
			assert.Equal(t, test.wantEntity, charges[0].Entity)
			assert.InDelta(t, 60, charges[0].Harm, 0.1)
		})
	}
}

func TestChronicFailuresAreChargedWithoutABaseline(t *testing.T) {
	failing := chargedCart(summary.Request)
	failing.fail("500", "")

	s := newShop()
	s.Baseline = nil
	s.Charges = []*summary.Row{failing.row(1)}

	charges := s.facts(t, isCharge)
	require.Len(t, charges, 1)
	assert.Equal(t, "60 harmed requests to web (GET /cart) lead to the work of web.", charges[0].Text)
	assert.Equal(t, "HTTP 500", charges[0].Quote)
}

func TestBadStateIsTheHarmUnlessRequestsAreHarmed(t *testing.T) {
	isState := func(f *fact.Fact) bool { return f.Source == fact.State }

	s := newShop()
	s.Affected = []string{"web"}
	s.Conditions = []Condition{
		{Entity: "web", Symptom: "crash_loop", Source: fact.State, Start: periodStart, IsHarm: true},
		{Entity: "unrelated", Symptom: "full_disk", Source: fact.State, Start: periodStart - 10*minute},
	}

	states := s.facts(t, isState)
	require.Len(t, states, 1)
	assert.Positive(t, states[0].Harm)

	s.cart.fail("500", "no stock")
	assert.Zero(t, s.facts(t, isState)[0].Harm)
}

func TestRequestMetricsAreHarmWithoutSpans(t *testing.T) {
	const name = "http.client.request.duration"

	s := newShop()
	s.Metrics = []Metric{{
		Service: "proxy", Entity: "proxy", Peer: "backend", Name: name, Unit: "s",
		Meaning: semantics.Default().Resolve(semantics.Series{Name: name, Unit: "s", Distribution: true}),
		Times:   []int64{periodStart - minute, periodStart, periodEnd}, Values: []float64{0.1, 0.1, 2},
	}}

	harms := s.facts(t, isHarm)
	require.Len(t, harms, 1)
	assert.Equal(t, fact.CallLatency, harms[0].Symptom)
	assert.Equal(t, "backend", harms[0].Entity)
	assert.Equal(t, "proxy", harms[0].Caller)
}

func TestReplicaWithoutSpansIsSilentOnlyIfRequestsAreLost(t *testing.T) {
	for requestsOfOther, want := range map[float64]fact.Symptom{120: fact.TrafficDown, 60: fact.Silence} {
		s := newShop()
		s.Affected = []string{"web"}
		s.cart.perMinute = requestsOfOther
		s.cartOnB.perMinute = 0
		s.sendSpans("a", "1", 0, periodEnd)
		s.sendSpans("b", "1", 0, periodStart)

		pauses := s.facts(t, func(f *fact.Fact) bool { return f.Replica == "b" })
		require.Len(t, pauses, 1)
		assert.Equal(t, want, pauses[0].Symptom)
	}
}

func TestSilentReplicaOfAServiceWithoutHarmIsAHint(t *testing.T) {
	a := exporter{service: "cache", replica: "a", signal: entity.Metrics, every: 10 * time.Second}
	b := exporter{service: "cache", replica: "b", signal: entity.Metrics, every: 10 * time.Second}

	for affected, wantClear := range map[string]bool{"web": false, "cache": true} {
		s := newShop()
		s.Affected = []string{affected}
		s.Senders = []Sender{a.lacks(0, time.Hour).sender(periodEnd), b.sender(periodEnd)}

		silences := s.facts(t, func(f *fact.Fact) bool { return f.Symptom == fact.Silence })
		require.Len(t, silences, 1)
		assert.Equal(t, wantClear, silences[0].IsClear(), affected)
	}
}

func TestRelatedMessageDoesNotReplaceAReason(t *testing.T) {
	tests := []struct{ name, own, related, want string }{
		{name: "no message", related: "invoice has no currency", want: "invoice has no currency"},
		{name: "only a type", own: "System.InvalidOperationException", related: "the pool is full", want: "the pool is full"},
		{name: "a part of the related message", own: "connection refused", related: "dial db: connection refused", want: "dial db: connection refused"},
		{name: "a reason", own: "connect ECONNREFUSED 10.0.0.7:3306", related: "unexpected status 500 from billing", want: "connect ECONNREFUSED 10.0.0.7:3306"},
	}
	for _, test := range tests {
		assert.Equal(t, test.want, bestQuote(test.own, test.related), test.name)
	}
}
