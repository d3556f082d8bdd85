package call

import (
	"fmt"
	"math/big"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	server, client = int(otlp.KindServer), int(otlp.KindClient)
	ms             = time.Millisecond
	// onset is the second in which each fault begins.
	onset = 100
)

var window = symptom.Window{
	Fault:    evidence.Range{Start: at(onset) - 1, End: at(2 * onset)},
	Baseline: []evidence.Range{{Start: at(0) - 1, End: at(onset) - 1}},
}

func at(second int) evidence.Time { return evidence.Time(1_000_000 + 1000*second) }

// tableOf returns the table of one trace per second, before and during the fault.
func tableOf(spansAt func(second int) []evidence.Span) *Table {
	s := &evidence.Snapshot{Range: evidence.Range{Start: at(0), End: at(2 * onset)}}
	s.Entities = []evidence.Entity{{ID: "web", Kind: evidence.Service}, {ID: "orders", Kind: evidence.Service}}

	for second := range 2 * onset {
		s.Traces = append(s.Traces, evidence.Trace{ID: fmt.Sprint(second), Start: at(second), Spans: spansAt(second)})
	}
	return NewTable(s)
}

// request returns the spans of a request to orders that runs some statements, each for 5 ms.
func request(statements ...string) []evidence.Span {
	spans := []evidence.Span{{Parent: -1, Entity: "orders", Name: "GET /", Kind: server, Duration: 50 * ms}}

	for i, text := range statements {
		spans = append(spans, evidence.Span{Entity: "orders", Kind: client, Peer: "db", Query: text, Offset: time.Duration(5*i) * ms, Duration: 5 * ms})
	}
	return spans
}

func TestOneCallIsOneRow(t *testing.T) {
	table := tableOf(func(int) []evidence.Span {
		return []evidence.Span{
			{Parent: -1, Entity: "web", Name: "GET /cart", Kind: server, Duration: 60 * ms, Failed: true},
			{Parent: 0, Entity: "web", Name: "GET", Kind: client, Peer: "orders", Duration: 50 * ms, Failed: true, Error: "HTTP 500"},
			{Parent: 1, Entity: "orders", Name: "sidecar", Kind: server, Offset: 2 * ms, Duration: 46 * ms, Failed: true, Error: "HTTP 500"},
			{Parent: 2, Entity: "orders", Name: "GET /orders", Kind: server, Offset: 3 * ms, Duration: 44 * ms, Failed: true, Error: "no rate", Frame: "tax.js:88"},
			{Parent: 3, Entity: "orders", Name: "first", Kind: client, Peer: "db", Query: "SELECT a", Offset: 10 * ms, Duration: 20 * ms},
			{Parent: 4, Entity: "orders", Name: "select", Kind: client, Peer: "db", Query: "SELECT a", Offset: 11 * ms, Duration: 18 * ms},
		}
	})

	require.Len(t, table.To("db"), 2*onset)
	assert.Equal(t, "SELECT a", table.To("db")[0].Operation)

	require.Len(t, table.To("orders"), 2*onset)

	r := table.To("orders")[0]
	assert.Equal(t, "web", r.Caller.Entity)
	assert.Equal(t, "GET /orders", r.Operation)
	assert.Equal(t, 30*ms, r.Charged)
	assert.Equal(t, Failed, r.Ending)
	assert.Equal(t, "no rate", r.Error)
	assert.Equal(t, "tax.js:88", r.Frame)

	assert.Equal(t, Inherited, table.To("web")[0].Ending)
}

func TestEndings(t *testing.T) {
	for text, want := range map[string]Ending{
		"connect ECONNREFUSED 10.0.0.7:5432": Refused,
		"context deadline exceeded":          TimedOut,
		"Access denied for user":             Denied,
		"Lock wait timeout exceeded":         Failed,
		"Unknown column":                     Failed,
	} {
		assert.Equal(t, want, endingOf(&evidence.Span{Failed: true}, text), text)
	}
}

func TestChanceIsFishersExactTest(t *testing.T) {
	choose := func(n, k int64) *big.Rat { return new(big.Rat).SetInt(new(big.Int).Binomial(n, k)) }

	for _, c := range [][4]int64{{4, 4, 6, 0}, {30, 12, 200, 9}, {10, 1, 10, 1}, {500, 400, 300, 60}} {
		inside, controls, harmed := c[0], c[2], c[1]+c[3]

		tail := new(big.Rat)
		for k := max(0, harmed-inside); k <= c[3]; k++ {
			tail.Add(tail, new(big.Rat).Mul(choose(controls, k), choose(inside, harmed-k)))
		}

		want, _ := tail.Quo(tail, choose(inside+controls, harmed)).Float64()
		s := Split{Inside: Tally{Calls: float64(inside), Harmed: float64(c[1])}, Controls: Tally{Calls: float64(controls), Harmed: float64(c[3])}}

		assert.InEpsilon(t, want, s.chance(), 1e-6, "%v", c)
	}
}

func TestDivideNeedsControlsThatWork(t *testing.T) {
	harmed := Tally{Calls: 20, Harmed: 20}

	s := Divide(map[string]Tally{"a": harmed, "b": {Calls: 40, Harmed: 1}, "c": harmed})
	require.NotNil(t, s)
	assert.Equal(t, []string{"a", "c"}, s.Values)
	assert.Equal(t, []string{"b"}, s.Others)

	assert.Nil(t, Divide(map[string]Tally{"a": harmed}), "no control")
	assert.Nil(t, Divide(map[string]Tally{"a": harmed, "b": {Calls: 1}}), "too few controls")
	assert.Nil(t, Divide(map[string]Tally{"a": harmed, "b": {Calls: 40, Harmed: 12}}), "harmed controls")
}

func TestSlowStatementIsConfinedAndNamed(t *testing.T) {
	table := tableOf(func(second int) []evidence.Span {
		spans := request("SELECT a", "SELECT b")
		if second >= onset {
			spans[2].Duration = 600 * ms
		}
		return spans
	})

	c := Compare(table.To("db"), Criteria{Window: window, Harm: Delays})

	require.NotNil(t, c.ByOperation())
	assert.Equal(t, []string{"SELECT b"}, c.ByOperation().Values)

	worst := c.WorstOperation()
	assert.Equal(t, "SELECT b", worst.Name)
	assert.Equal(t, []time.Duration{5 * ms, 600 * ms}, []time.Duration{worst.Before, worst.During})
}

func TestInstanceIsComparedOnlyInTheHarmedOperations(t *testing.T) {
	for name, c := range map[string]struct {
		statementOf func(second int) string
		isConfined  bool
	}{
		"same statement":   {statementOf: func(int) string { return "SELECT a" }, isConfined: true},
		"other statements": {statementOf: func(second int) string { return fmt.Sprint("SELECT ", second%2) }},
	} {
		table := tableOf(func(second int) []evidence.Span {
			spans := request(c.statementOf(second))
			spans[1].Instance = fmt.Sprint("orders-", second%2)
			spans[1].Failed = second >= onset && second%2 == 1

			return spans
		})

		s := Compare(table.To("db"), Criteria{Window: window}).By(CallerInstance)
		assert.Equal(t, c.isConfined, s != nil, name)
	}
}

func TestInstanceThatRanEarlierIsNoControl(t *testing.T) {
	table := tableOf(func(second int) []evidence.Span {
		spans := request("SELECT a")
		spans[1].Instance = fmt.Sprint("orders-", second/150)
		spans[1].Failed = second >= 150

		return spans
	})

	assert.Nil(t, Compare(table.To("db"), Criteria{Window: window}).By(CallerInstance))
}

func TestSlowestSpan(t *testing.T) {
	table := tableOf(func(second int) []evidence.Span {
		tax := 5 * ms
		if second >= onset {
			tax = 700 * ms
		}

		return []evidence.Span{
			{Parent: -1, Entity: "orders", Name: "GET /", Kind: server, Duration: tax + 10*ms},
			{Parent: 0, Entity: "orders", Name: "handler", Duration: tax + 9*ms},
			{Parent: 1, Entity: "orders", Name: "computeTax", Duration: tax},
		}
	})

	span := Compare(table.To("orders"), Criteria{Window: window, Harm: Delays}).SlowestSpan()
	require.NotNil(t, span)
	assert.Equal(t, "computeTax", span.Name)
	assert.InDelta(t, 0.7, span.During.Seconds(), 1e-6)
}

func TestExampleHasTheMostSpecificError(t *testing.T) {
	table := tableOf(func(second int) []evidence.Span {
		spans := request("SELECT a")
		if second >= onset {
			spans[1].Failed = true
			spans[1].Error = []string{"context deadline exceeded", "context deadline exceeded", "Lock wait timeout exceeded"}[second%3]
		}
		return spans
	})

	assert.Equal(t, "Lock wait timeout exceeded", Compare(table.To("db"), Criteria{Window: window}).Example().Error)
}

// lockedArticles has two kinds of requests. The one that reads articles hangs, so its later statement is missing too.
func lockedArticles(second int) []evidence.Span {
	switch {
	case second%2 == 0:
		return request("SELECT users", "SELECT events")
	case second < onset:
		return request("SELECT users", "SELECT articles", "SELECT authors")
	}

	spans := request("SELECT users")
	spans[0].Duration = 30 * time.Second

	return spans
}

func TestStalledStatementIsTheFirstThatCeases(t *testing.T) {
	stalled, others := Compare(tableOf(lockedArticles).To("db"), Criteria{Window: window, Harm: Delays}).Stalled()
	require.NotNil(t, stalled)
	assert.Equal(t, "SELECT articles", stalled.Name)
	assert.InDelta(t, onset, others, 1)

	allCease := tableOf(func(second int) []evidence.Span {
		if second >= onset {
			return request()
		}
		return lockedArticles(second)
	})

	stalled, _ = Compare(allCease.To("db"), Criteria{Window: window, Harm: Delays}).Stalled()
	assert.Nil(t, stalled)
}

func TestBlockedCallIsTheFirstThatNoRequestCompletes(t *testing.T) {
	step, isFound := tableOf(lockedArticles).Blocked(&evidence.Entry{Entity: "orders", Operation: "GET /"}, "orders", window)

	require.True(t, isFound)
	assert.Equal(t, Step{Caller: "orders", Callee: "db", Operation: "SELECT articles"}, step)
}
