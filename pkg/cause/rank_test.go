package cause

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
)

// shop returns some facts of a system in which web calls orders and search, and both of these use db. Nothing is known to use cache.
func shop(facts ...*fact.Fact) Input {
	return Input{Facts: facts, Entities: map[string]Entity{
		"web":    {Kind: evidence.Service, IsTraced: true, Dependencies: []string{"orders", "search"}},
		"orders": {Kind: evidence.Service, IsTraced: true, Dependencies: []string{"db"}},
		"search": {Kind: evidence.Service, IsTraced: true, Dependencies: []string{"db"}},
		"db":     {Kind: evidence.Database},
		"cache":  {Kind: evidence.Database},
	}}
}

func newFact(source fact.Source, kind fact.Symptom, id string, harm float64, edits ...func(*fact.Fact)) *fact.Fact {
	f := &fact.Fact{Source: source, Symptom: kind, Entity: id, Harm: harm, Strength: 1, Text: fmt.Sprint(source, " ", kind, " ", id)}

	for _, edit := range edits {
		edit(f)
	}

	return f
}

func from(caller string) func(*fact.Fact) { return func(f *fact.Fact) { f.Caller = caller } }

func quoting(text string, mentions ...string) func(*fact.Fact) {
	return func(f *fact.Fact) {
		f.Quote = text
		f.Mentions = mentions
	}
}

func withSeries(f *fact.Fact) { f.Series = &evidence.Series{Name: "metric"} }

func firstOf(t *testing.T, in Input, m Model) Candidate {
	t.Helper()

	candidates := Rank(in, m)
	require.NotEmpty(t, candidates)

	return candidates[0]
}

// laggedSeries returns two alerts, of which the one of search repeats the noise of the one of orders a step later.
func laggedSeries() []*fact.Fact {
	random := rand.New(rand.NewPCG(1, 2))
	leader, follower := new(evidence.Series), new(evidence.Series)

	var previous float64

	for i := range 100 {
		value := random.NormFloat64()

		leader.Times = append(leader.Times, evidence.Time(5000*(i+1)))
		leader.Values = append(leader.Values, value)
		follower.Values = append(follower.Values, previous+0.1*random.NormFloat64())
		previous = value
	}

	follower.Times = leader.Times

	return []*fact.Fact{
		newFact(fact.Metrics, fact.Latency, "orders", 1, func(f *fact.Fact) { f.Series, f.Onset = leader, 400_000 }),
		newFact(fact.Metrics, fact.Latency, "search", 1.1, func(f *fact.Fact) { f.Series, f.Onset = follower, 405_000 }),
	}
}

func TestEachFeatureScoresItsEvidence(t *testing.T) {
	ownErrors := newFact(fact.Charges, fact.OwnErrors, "orders", 100, func(f *fact.Fact) { f.Key = "errors of orders" })
	slowQueries := newFact(fact.Charges, fact.CallLatency, "db", 100, from("orders"))
	refusal := newFact(fact.Charges, fact.OwnErrors, "orders", 60, quoting("dial cache:6379", "cache"))

	// The fact of each case stands beside healthy calls from web to search.
	cases := map[string]struct {
		fact *fact.Fact
		want string
	}{
		"graph":          {ownErrors, "orders"},
		"failed_calls":   {newFact(fact.Charges, fact.Unanswered, "orders", 100, from("web")), "orders"},
		"slow_calls":     {slowQueries, "db"},
		"store":          {slowQueries, "db"},
		"untraced":       {slowQueries, "db"},
		"down":           {newFact(fact.Metrics, fact.Silence, "orders", 0), "orders"},
		"changes":        {newFact(fact.Change, fact.NewVersion, "orders", 0), "orders"},
		"resources":      {newFact(fact.Metrics, fact.CPU, "orders", 0, withSeries), "orders"},
		"logs":           {newFact(fact.Logs, fact.ErrorLogs, "orders", 0), "orders"},
		"store_logs":     {newFact(fact.Logs, fact.ErrorLogs, "db", 0), "db"},
		"store_metrics":  {newFact(fact.Metrics, fact.HeldLocks, "db", 0, withSeries), "db"},
		"mentioned":      {refusal, "cache"},
		"mentions_other": {refusal, "orders"},
		"corrections":    {ownErrors, "cache"},
		"candidate":      {ownErrors, "orders"},
	}

	model := Model{Examples: []Example{{Entity: "cache", Kind: knowledge.Unknown, Keys: []string{ownErrors.Key}, IncidentID: "i1"}}}

	for _, name := range Features() {
		t.Run(name, func(t *testing.T) {
			c, hasCase := cases[name]
			require.True(t, hasCase, "a new feature needs a case")

			var scored []string

			for id, byFeature := range Scores(shop(c.fact, newFact(fact.Spans, fact.Working, "search", 0, from("web"))), model) {
				if byFeature[name] > 0 && (name != "candidate" || id != "cache") {
					scored = append(scored, id)
				}
			}

			assert.Equal(t, []string{c.want}, scored)
		})
	}
}

// rootOf returns the entity to which the causal graph leads most of the harm. It does not depend on the weights.
func rootOf(in Input) (root string) {
	all := Scores(in, Model{})

	for id, byFeature := range all {
		if root == "" || byFeature["graph"] > all[root]["graph"] {
			root = id
		}
	}

	return root
}

func TestGrangerTestLeadsToTheEarlierOnset(t *testing.T) {
	facts := laggedSeries()

	first := firstOf(t, shop(facts...), Model{})
	assert.Equal(t, "orders", first.Entity)
	assert.True(t, slices.ContainsFunc(first.Facts, func(f *fact.Fact) bool { return f.Symptom == "precedence" }))

	facts[1].Onset = facts[0].Onset
	assert.Equal(t, "search", rootOf(shop(facts...)))
}

func TestChangeOfAnUnrelatedEntityIsNoCause(t *testing.T) {
	in := shop(newFact(fact.Charges, fact.OwnErrors, "orders", 100), newFact(fact.Change, fact.NewVersion, "search", 0))

	candidates := Rank(in, Model{})
	require.Equal(t, "orders", candidates[0].Entity)
	assert.Nil(t, candidates[0].Trigger)
}

func TestHarmLeadsToItsRoot(t *testing.T) {
	failsAfter := func(seconds float64) func(*fact.Fact) { return func(f *fact.Fact) { f.FailedSeconds = seconds } }

	tests := []struct {
		name  string
		facts []*fact.Fact
		want  string
	}{
		{
			name: "a failure after a wait leads to a slow dependency",
			facts: []*fact.Fact{
				newFact(fact.Charges, fact.OwnErrors, "web", 16, failsAfter(15)), newFact(fact.Spans, fact.Transit, "orders", 16, from("web")),
			},
			want: "orders",
		},
		{
			name: "an immediate failure does not",
			facts: []*fact.Fact{
				newFact(fact.Charges, fact.OwnErrors, "web", 16, failsAfter(0.01)), newFact(fact.Spans, fact.Transit, "orders", 16, from("web")),
			},
			want: "web",
		},
		{
			name: "a failure after a wait leads to a store that holds locks",
			facts: []*fact.Fact{
				newFact(fact.Charges, fact.OwnErrors, "orders", 50, failsAfter(30)), newFact(fact.Metrics, fact.HeldLocks, "db", 0, withSeries),
			},
			want: "db",
		},
		{
			name: "locks do not explain an immediate failure",
			facts: []*fact.Fact{
				newFact(fact.Charges, fact.OwnErrors, "orders", 50, failsAfter(0.01)), newFact(fact.Metrics, fact.HeldLocks, "db", 0, withSeries),
			},
			want: "orders",
		},
		{
			name: "slightly slower queries do not explain a full pool",
			facts: []*fact.Fact{
				newFact(fact.Charges, fact.PoolWait, "orders", 1000), newFact(fact.Charges, fact.CallLatency, "db", 0.2, from("orders")),
			},
			want: "orders",
		},
		{
			name: "an error that names a service leads to the target of its failed calls",
			facts: []*fact.Fact{
				newFact(fact.Charges, fact.OwnErrors, "web", 120, quoting("circuit breaker is open for orders", "orders")),
				newFact(fact.Spans, fact.OwnErrors, "web", 120, quoting("circuit breaker is open for orders", "orders")),
				newFact(fact.Spans, fact.CallErrors, "db", 11, from("orders")),
			},
			want: "db",
		},
		{
			name: "a service that answers has lost only its telemetry",
			facts: []*fact.Fact{
				newFact(fact.Charges, fact.CallLatency, "orders", 100, from("web")), newFact(fact.Spans, fact.CallLatency, "orders", 100, from("web")),
				newFact(fact.Metrics, fact.Silence, "orders", 0), newFact(fact.Spans, fact.CallLatency, "db", 100, from("orders")),
			},
			want: "db",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			assert.Equal(t, test.want, rootOf(shop(test.facts...)))
		})
	}
}

func TestIdleConsumerIsTheCauseOnlyWhileMessagesAreSent(t *testing.T) {
	idle := newFact(fact.History, fact.TrafficDown, "search", 1)

	for want, messages := range map[string]*fact.Fact{
		"orders": newFact(fact.Spans, fact.TrafficDown, "events", 0, from("orders")),
		"events": newFact(fact.Spans, fact.CallErrors, "events", 170, from("orders")),
		"search": newFact(fact.Spans, fact.Working, "events", 0, from("orders")),
	} {
		in := Input{Facts: []*fact.Fact{idle, messages}, Entities: map[string]Entity{
			"orders": {Kind: evidence.Service, IsTraced: true, Dependencies: []string{"events"}},
			"events": {Kind: evidence.Queue, Dependencies: []string{"search"}},
			"search": {Kind: evidence.Service, IsTraced: true, Dependencies: []string{"events"}},
		}}

		assert.Equal(t, want, firstOf(t, in, Model{}).Entity)
	}
}

func TestCallsWithoutAnAddressLeadToTheHarmedStoreOfTheirCaller(t *testing.T) {
	in := shop(newFact(fact.Charges, fact.CallLatency, "unnamed", 50, from("orders")), newFact(fact.Spans, fact.CallLatency, "db", 50, from("orders")))
	in.Entities["unnamed"] = Entity{Kind: evidence.External, IsUnnamed: true}

	assert.Equal(t, "db", firstOf(t, in, Model{}).Entity)
}

func TestChangedCallerIsTheRootOnlyOfCallsThatWereAnswered(t *testing.T) {
	for quote, want := range map[string]string{`column "venue" does not exist`: "orders", "connection refused": "db"} {
		deploy := newFact(fact.Change, fact.NewVersion, "orders", 0, func(f *fact.Fact) { f.Strength = 0.8 })
		assert.Equal(t, want, rootOf(shop(newFact(fact.Charges, fact.CallErrors, "db", 100, from("orders"), quoting(quote)), deploy)))
	}
}

func TestCrashedEntityIsDownOnce(t *testing.T) {
	state, silence := newFact(fact.State, "crash_loop", "orders", 0), newFact(fact.Metrics, fact.Silence, "orders", 0)
	harm := newFact(fact.Charges, fact.OwnErrors, "orders", 100)

	alone := Scores(shop(harm, state), Model{})["orders"]["down"]
	assert.Positive(t, alone)
	assert.Equal(t, alone, Scores(shop(harm, state, silence), Model{})["orders"]["down"])
}

func TestStateInAnotherNamespaceExplainsNothing(t *testing.T) {
	for namespace, want := range map[string]string{"shop": "cache", "": "cache", "other": "orders"} {
		in := shop(newFact(fact.Charges, fact.SelfTime, "orders", 100), newFact(fact.State, "crash_loop", "cache", 0))
		in.Entities["orders"] = Entity{Kind: evidence.Service, IsTraced: true, Namespace: "shop"}
		in.Entities["cache"] = Entity{Kind: evidence.Database, Namespace: namespace}

		assert.Equal(t, want, firstOf(t, in, Model{}).Entity, namespace)
	}
}

func TestFaultTypeComesFromTheKnowledgeBase(t *testing.T) {
	slow := newFact(fact.Charges, fact.SelfTime, "orders", 100)

	for want, facts := range map[knowledge.Kind][]*fact.Fact{
		"slow_code":       {slow},
		"cpu":             {slow, newFact(fact.Metrics, fact.CPU, "orders", 0, withSeries)},
		"errors":          {newFact(fact.Charges, fact.OwnErrors, "orders", 100), newFact(fact.Metrics, fact.CPU, "orders", 0, withSeries)},
		"down":            {newFact(fact.Charges, fact.Unanswered, "orders", 100, from("web"))},
		knowledge.Unknown: {newFact(fact.Metrics, fact.Metric, "orders", 1)},
	} {
		assert.Equal(t, want, firstOf(t, shop(facts...), Model{}).Mechanism.Kind)
	}
}

func TestBlockedServiceThatSendsMetricsIsNotDown(t *testing.T) {
	timeouts := newFact(fact.Charges, fact.Unanswered, "orders", 100, from("web"), quoting("context deadline exceeded"))
	timeouts.FailedSeconds = 10

	in := shop(timeouts)
	in.Entities["orders"] = Entity{Kind: evidence.Service, IsTraced: true, SendsMetrics: true}
	assert.NotEqual(t, knowledge.Down, firstOf(t, in, Model{}).Mechanism.Kind)

	in.Facts = append(in.Facts, newFact(fact.Metrics, fact.Silence, "orders", 0))
	assert.Equal(t, knowledge.Down, firstOf(t, in, Model{}).Mechanism.Kind)
}

func TestOnlyARefusedCallHasAControl(t *testing.T) {
	for quote, hasControl := range map[string]bool{"connection refused": true, "context deadline exceeded": false, "HTTP 502": false} {
		in := shop(newFact(fact.Charges, fact.Unanswered, "orders", 100, from("web"), quoting(quote)), newFact(fact.Spans, fact.Working, "search", 0, from("web")))
		assert.Equal(t, hasControl, firstOf(t, in, Model{}).Control != nil, quote)
	}
}

func TestRejectedCallsAreNoOutage(t *testing.T) {
	for quote, want := range map[string]fact.Symptom{`relation "jobs" does not exist`: fact.FailedCalls, "connection refused": fact.CallErrors} {
		in := shop(newFact(fact.Charges, fact.CallErrors, "db", 100, from("orders"), quoting(quote)))
		assert.Equal(t, want, firstOf(t, in, Model{}).Symptom.Name)
	}
}

func TestValidateRejectsFactsThatCannotBeRanked(t *testing.T) {
	for want, f := range map[string]*fact.Fact{
		"has no entity":   nil,
		"strength must":   {Entity: "a", Strength: math.NaN()},
		"harm must":       {Entity: "a", Harm: -1},
		"its series must": {Entity: "a", Series: &evidence.Series{Times: []evidence.Time{1}}},
	} {
		assert.ErrorContains(t, Input{Facts: []*fact.Fact{f}}.Validate(), want)
	}
}

func TestExhaustedPoolExplainsTheCallsThatStop(t *testing.T) {
	in := shop(
		newFact(fact.Charges, fact.OwnErrors, "orders", 100, quoting("request timed out after 30000ms")),
		newFact(fact.Spans, fact.TrafficDown, "db", 0, from("orders")),
		newFact(fact.Metrics, fact.PoolWait, "orders", 0, withSeries),
	)

	assert.Equal(t, "orders", firstOf(t, in, Model{}).Entity)
}

func TestMissingMessagesLeadToTheirQueue(t *testing.T) {
	in := shop(newFact(fact.History, fact.CodePath, "orders", 50), newFact(fact.Spans, fact.TrafficDown, "topic", 0, from("orders")))
	in.Entities["topic"] = Entity{Kind: evidence.Queue}
	assert.Equal(t, "topic", firstOf(t, in, Model{}).Entity)

	in.Facts = append(in.Facts, newFact(fact.Change, fact.NewVersion, "orders", 0))
	assert.Equal(t, "orders", firstOf(t, in, Model{}).Entity)
}

func TestRefusedCallsOfAnotherServiceExplainNoSlowdown(t *testing.T) {
	in := shop(
		newFact(fact.Charges, fact.SelfTime, "web", 40), newFact(fact.Spans, fact.SelfTime, "web", 40),
		newFact(fact.Spans, fact.CallErrors, "db", 60, from("orders"), func(f *fact.Fact) { f.FailedSeconds = 0.001 }),
	)

	assert.Equal(t, "web", rootOf(in))
}

func TestStoreIsOverloadedByTheRequestsOfItsClient(t *testing.T) {
	in := shop(newFact(fact.Charges, fact.CallLatency, "db", 100, from("search")), newFact(fact.Spans, fact.TrafficUp, "search", 0))

	candidates := Rank(in, Model{})
	db := candidates[slices.IndexFunc(candidates, func(c Candidate) bool { return c.Entity == "db" })]
	assert.Equal(t, knowledge.Overload, db.Mechanism.Kind)
}

func TestCallsQueueAtAServiceThatWaitsForLocks(t *testing.T) {
	in := shop(newFact(fact.Charges, fact.Transit, "orders", 100, from("web")), newFact(fact.Metrics, fact.HeldLocks, "db", 0, withSeries))
	assert.Equal(t, "db", firstOf(t, in, Model{}).Entity)
}

func TestClientThatGivesUpOnItsServerIsNoCause(t *testing.T) {
	in := shop(
		newFact(fact.Charges, fact.OwnErrors, "orders", 80, quoting("all servers are down")),
		newFact(fact.Charges, fact.CallErrors, "db", 20, from("orders"), quoting("connection refused")),
	)
	assert.Equal(t, "orders", firstOf(t, in, Model{}).Entity)

	in.Facts = append(in.Facts, newFact(fact.Spans, fact.TrafficDown, "db", 0, from("orders"), func(f *fact.Fact) { f.Strength = 0.6 }))
	assert.Equal(t, "db", firstOf(t, in, Model{}).Entity)
}
