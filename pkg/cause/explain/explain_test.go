package explain

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
)

func TestChargeNamesItsOwnerAndQuotesItsError(t *testing.T) {
	d := newShop(failures("orders", 100)).explain()

	assert.Equal(t, `Requests fail in orders: "out of stock"`, d.Causes[0].Title)
	assert.Equal(t, []string{"orders", "web"}, d.Causes[0].Path)
}

func TestExplainChangesNoFact(t *testing.T) {
	s := newShop(failures("orders", 100), measuredFailures("search"))
	s.Charts = []result.Chart{{Owner: "orders", Series: evidence.Series{Signal: evidence.Errors}}}
	s.deploy("orders", "1", "2", 0)

	first := s.explain().Causes[0]

	assert.Equal(t, []*fact.Fact{failures("orders", 100), measuredFailures("search")}, s.Facts)
	assert.True(t, slices.ContainsFunc(first.Evidence, func(f fact.Fact) bool { return f.Series != nil }), "the evidence has the chart")
}

func TestBadStateExplainsTheHarm(t *testing.T) {
	down := &fact.Fact{Source: fact.State, Symptom: fact.Unreachable, Entity: "db", Strength: 1, Text: "db is down."}

	assert.Equal(t, "db", newShop(failures("orders", 100), down).explain().Causes[0].Entity)
}

func TestSimilarCandidatesAreTied(t *testing.T) {
	d := newShop(failures("orders", 55), failures("search", 45)).explain()

	assert.Equal(t, result.Inconclusive, d.Verdict)
	require.Len(t, d.Causes, 2)
	assert.True(t, d.Causes[0].Tied)
	assert.True(t, d.Causes[1].Tied)
}

func TestCauseChangesOnlyForAClearlyMoreProbableOne(t *testing.T) {
	for harm, want := range map[float64]string{55: "search", 600: "orders"} {
		s := newShop(failures("orders", harm), failures("search", 45))
		s.Previous = "search"

		assert.Equal(t, want, s.explain().Causes[0].Entity)
	}
}

func TestRangeWithoutAnAlertNeedsHarmAndIsNotConfirmed(t *testing.T) {
	confined := &fact.Fact{Source: fact.Spans, Symptom: fact.OwnErrors, Entity: "orders", Harm: 100, Strength: 1, Confined: "orders", Version: "2"}

	s := newShop(failures("orders", 100), confined)
	s.deploy("orders", "1", "2", 0)
	require.Equal(t, result.Confirmed, s.explain().Verdict)

	s.Story = Story{Fault: s.Fault}
	assert.Equal(t, result.Likely, s.explain().Verdict)
	assert.Equal(t, []string{"orders", "web"}, s.explain().Causes[0].Affected)

	s.Facts = nil
	assert.Empty(t, s.explain().Causes, "a deploy alone is no fault")
}

func TestRequestsThatHangWaitForAStoreWithLocks(t *testing.T) {
	s := newShop(
		&fact.Fact{Source: fact.Spans, Symptom: fact.Unfinished, Entity: "orders", Harm: 20, Strength: 1, Text: "Requests hang."},
		&fact.Fact{Source: fact.Spans, Symptom: fact.Working, Entity: "db", Caller: "orders", Strength: 1, Text: "Finished queries are fast."},
		&fact.Fact{Source: fact.Metrics, Symptom: fact.HeldLocks, Entity: "db", Strength: 0.8, Text: "A table is locked.", Series: &evidence.Series{}},
	)

	assert.Equal(t, "db", s.explain().Causes[0].Entity)
}

func TestPoolTimeoutExplainsTheStoppedQueries(t *testing.T) {
	timeouts := failures("orders", 100)
	timeouts.Quote = "Timeout expired prior to obtaining a connection from the pool."
	timeouts.FailedSeconds = 15

	stopped := &fact.Fact{Source: fact.Spans, Symptom: fact.TrafficDown, Entity: "db", Caller: "orders", Strength: 0.9, Text: "Queries have stopped."}

	first := newShop(timeouts, stopped).explain().Causes[0]
	assert.Equal(t, "orders", first.Entity)
	assert.Equal(t, knowledge.PoolExhaustion, first.Kind)
}

func TestShortTimeoutsWithRetriesAreARetryStorm(t *testing.T) {
	first := newShop(
		&fact.Fact{Source: fact.Spans, Symptom: fact.ShortTimeout, Entity: "web", Callee: "search", Harm: 700, Strength: 1, Text: "Calls time out."},
		&fact.Fact{Source: fact.Spans, Symptom: fact.MoreCalls, Entity: "web", Harm: 2, Strength: 0.6, Text: "Each request makes 8 calls."},
	).explain().Causes[0]

	assert.Equal(t, knowledge.RetryStorm, first.Kind)
	assert.Equal(t, "Calls from web to search time out", first.Title)
	assert.Contains(t, first.Explanation, "web overloads search with retries")
}

func TestRequestMetricsLeadToTheDeepestHarmedService(t *testing.T) {
	s := newShop(measuredFailures("front"), measuredFailures("back"))
	s.Entities["front"] = cause.Entity{Kind: evidence.Service, Dependencies: []string{"back"}}

	d := s.explain()
	assert.Equal(t, "back", d.Causes[0].Entity)
	assert.Empty(t, d.Causes[0].Witnesses, "a metric charges nobody")
}

func TestTitleNamesTheHarmedWork(t *testing.T) {
	jobs := failures("web", 18)
	jobs.IsJob = true

	logs := &fact.Fact{Source: fact.Logs, Symptom: fact.ErrorLogs, Entity: "web", Harm: 1, Strength: 1, Text: "web logs 18 errors."}

	assert.Equal(t, `Jobs fail in web: "out of stock"`, newShop(jobs).explain().Causes[0].Title)
	assert.Equal(t, "web logs new errors", newShop(logs).explain().Causes[0].Title)

	chronic := newShop(failures("web", 18))
	chronic.Chronic = "web (GET /cart)"
	assert.Equal(t, `web (GET /cart) has failed since it was first seen: Requests fail in web: "out of stock"`, chronic.explain().Causes[0].Title)
}
