package rca_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/rank"
)

func TestClientWithoutCPUTimeIsTheCauseOfItsDelayedCalls(t *testing.T) {
	s := simulate(1,
		ledgerFault{account: callTo("search"), from: 120, to: ledgerWindows, addedSeconds: 0.2},
		ledgerFault{account: callTo("pay"), from: 120, to: ledgerWindows, addedSeconds: 0.2})
	assert.ElementsMatch(t, []string{"search queueing", "pay queueing"}, causesOf(rca.Analyze(s, rca.Model{})))

	addStep(s, evidence.Series{Entity: "web", Source: evidence.Metrics, Name: "k8s.pod.cpu_limit_utilization", Unit: "1"}, 0.2, 0.95)
	incidents := rca.Analyze(s, rca.Model{})
	require.Equal(t, []string{"web cpu"}, causesOf(incidents))
	assert.Equal(t, rank.Likely, incidents[0].Diagnosis.Verdict)
}

func TestRequestsHangInACallThatDoesNotEnd(t *testing.T) {
	s := simulate(1,
		ledgerFault{account: selfOf("orders"), from: 120, to: ledgerWindows, addedSeconds: 2},
		ledgerFault{account: query, from: 120, to: ledgerWindows, calls: 0.01})

	found := incidentIn(t, rca.Analyze(s, rca.Model{}), database)
	assert.Equal(t, rank.Likely, found.Diagnosis.Verdict)
}

func TestEndOfAHarmlessRolloutDoesNotExplainFailedCalls(t *testing.T) {
	s := simulate(1, ledgerFault{account: query, from: 120, to: ledgerWindows, failed: 1})
	for _, window := range []int{110, 114, 118} {
		s.Changes = append(s.Changes, evidence.Change{Time: windowTime(window), Kind: evidence.Deploy, Entity: "orders", Version: "2"})
	}

	assert.Equal(t, []string{database + " unavailable_dependency"}, causesOf(rca.Analyze(s, rca.Model{})))
}

func TestCallsThatAreSlowFromOneInstanceAreItsFault(t *testing.T) {
	s := simulate(1, ledgerFault{account: query, from: 120, to: ledgerWindows, addedSeconds: 0.25})
	for w := 120; w < 160; w++ {
		call := evidence.Span{Parent: -1, Entity: "orders", Instance: fmt.Sprint("orders-", w%2), Peer: database}
		call.Duration = time.Duration(5+500*(w%2)) * time.Millisecond
		s.Traces = append(s.Traces, evidence.Trace{Start: windowTime(w), Spans: []evidence.Span{call}})
	}

	cause := incidentIn(t, rca.Analyze(s, rca.Model{}), "orders").Diagnosis.Causes[0]
	assert.Equal(t, []string{"orders-1"}, cause.Instances)
}

func TestGapInTheSpansOfAFailingServiceIsNoOutage(t *testing.T) {
	s := simulate(1, ledgerFault{account: selfOf("pay"), from: 120, to: ledgerWindows, failed: 0.5})
	addStep(s, evidence.Series{Entity: "web", Source: evidence.Spans, Signal: evidence.Items}, 4, 4)
	addStep(s, evidence.Series{Entity: "pay", Source: evidence.Spans, Signal: evidence.Items}, 4, 4)

	items := &s.Series[len(s.Series)-1]
	items.Times = items.Times[:150]
	items.Values = items.Values[:150]
	items.Counts = items.Counts[:150]

	assert.Equal(t, "pay errors", causeOf(incidentIn(t, rca.Analyze(s, rca.Model{}), "pay")))
}

func TestSelfTimeAloneConfirmsNothing(t *testing.T) {
	s := simulate(1, ledgerFault{account: selfOf("pay"), from: 120, to: ledgerWindows, addedSeconds: 1})
	assert.Equal(t, rank.Likely, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Diagnosis.Verdict)
}

func TestDependencyThatRejectsItsChangedCallerIsNotTheCause(t *testing.T) {
	s := simulate(1, ledgerFault{account: query, from: 120, to: ledgerWindows, failed: 1})
	s.Changes = []evidence.Change{{Time: windowTime(119), Kind: evidence.Deploy, Entity: "orders", Version: "2"}}

	assert.Equal(t, []string{"orders " + string(knowledge.BadDeploy)}, causesOf(rca.Analyze(s, rca.Model{})))
}

func TestDependencyThatDeniesCallsIsNotUnavailable(t *testing.T) {
	s := simulate(1, ledgerFault{account: query, from: 120, to: ledgerWindows, degraded: 1})
	s.Traces = []evidence.Trace{{ID: "denied", Start: windowTime(130), Spans: []evidence.Span{
		{Parent: -1, Entity: "web", Name: "POST /checkout"},
		{Parent: 0, Entity: "orders", Name: "create"},
		{Parent: 1, Entity: "orders", Name: "POST", Peer: database, Error: "HTTP 401", Denied: true},
		{Parent: 1, Entity: "orders", Name: "GET", Peer: database, Error: "HTTP 404"},
	}}}

	found := incidentIn(t, rca.Analyze(s, rca.Model{}), database)
	assert.Equal(t, database+" access_denied", causeOf(found))
	assert.Equal(t, "HTTP 401", found.Diagnosis.Causes[0].ErrorText)
}

func TestKnowledgeBaseDefinesTheTextOfAccessErrors(t *testing.T) {
	base, err := knowledge.Load(knowledge.File{Text: `symptoms: [{name: access_errors, description: refused credentials, text: NOAUTH}]`})
	require.NoError(t, err)

	s := simulate(1, ledgerFault{account: query, from: 120, to: ledgerWindows, degraded: 1})
	s.Traces = []evidence.Trace{{ID: "denied", Start: windowTime(130), Spans: []evidence.Span{
		{Parent: -1, Entity: "web", Name: "POST /checkout"},
		{Parent: 0, Entity: "orders", Name: "create"},
		{Parent: 1, Entity: "orders", Name: "GET", Peer: database, Failed: true, Error: "NOAUTH Authentication required"},
	}}}

	found := incidentIn(t, rca.Analyze(s, rca.Model{Knowledge: base}), database)
	assert.Equal(t, database+" access_denied", causeOf(found))
	assert.Contains(t, fmt.Sprint(found.Diagnosis.Causes[0].NextSteps), "denies their calls")
}

func TestStoryComesFromAHarmedRequestOfTheOwner(t *testing.T) {
	checkout := func(id, failure string, window int) evidence.Trace {
		return evidence.Trace{ID: id, Start: windowTime(window), Spans: []evidence.Span{
			{Parent: -1, Entity: "web", Name: "POST /checkout", Failed: failure != ""},
			{Parent: 0, Entity: "orders", Name: "create", Failed: failure != ""},
			{Parent: 1, Entity: "orders", Name: "INSERT", Peer: database, Failed: failure != "", Error: failure},
		}}
	}

	for failure, title := range map[string]string{
		"cannot execute INSERT in a read-only transaction": database + " is read-only",
		"sorry, too many clients already":                  database + " refuses connections because it has reached a limit",
		"OOM command not allowed when used memory":         database + " refuses writes because it has reached its memory limit",
		`column "qty" does not exist`:                      database + " answers calls with an error",
		"connection refused":                               database + " is unavailable",
	} {
		s := simulate(1, ledgerFault{account: query, from: 120, to: ledgerWindows, failed: 0.5})
		s.Traces = []evidence.Trace{checkout("before", "deadlock detected", 10), checkout("harmed", failure, 130), checkout("unharmed", "", 131)}

		found := incidentIn(t, rca.Analyze(s, rca.Model{}), database)
		cause := found.Diagnosis.Causes[0]
		assert.Equal(t, title, cause.Title)
		assert.Equal(t, failure, cause.ErrorText)
		assert.Equal(t, []string{"harmed"}, cause.Evidence[0].TraceIDs)
		assert.Equal(t, []string{database, "orders", "web"}, cause.Path)
		assert.Contains(t, found.Impact.String(), "requests to web (POST /checkout) failed")

		require.Len(t, cause.Why, 3)
		assert.Equal(t, "In the calls to "+database+".", cause.Why[1].Answer)
		assert.NotEqual(t, cause.Why[1].Evidence.Statement, cause.Why[2].Evidence.Statement)
	}
}

func deployOf(service string, window int) evidence.Change {
	return evidence.Change{Time: windowTime(window), Kind: evidence.Deploy, Entity: service, Version: "2"}
}

// addCheckout adds a sampled request whose spans, after that of the entry, each are the child of the previous one.
func addCheckout(s *evidence.Snapshot, window int, failed bool, spans ...evidence.Span) {
	trace := evidence.Trace{Start: windowTime(window)}
	entry := evidence.Span{Entity: "web", Instance: spans[0].Instance, Name: "POST /checkout", Failed: failed}

	for i, span := range append([]evidence.Span{entry}, spans...) {
		span.Parent = i - 1
		trace.Spans = append(trace.Spans, span)
	}

	s.Traces = append(s.Traces, trace)
}

func TestServiceThatFailsTheRequestsOfANewClientIsNotTheCause(t *testing.T) {
	for name, c := range map[string]struct {
		changes []evidence.Change
		// caller is the instance of web that makes the sampled call.
		caller  string
		want    string
		verdict rank.Verdict
	}{
		"no change":              {want: "pay errors", verdict: rank.Confirmed},
		"new client":             {changes: []evidence.Change{deployOf("web", 119)}, caller: "new", want: "web bad_deploy", verdict: rank.Likely},
		"old client also fails":  {changes: []evidence.Change{deployOf("web", 119)}, caller: "old", want: "pay errors", verdict: rank.Likely},
		"deploy after the onset": {changes: []evidence.Change{deployOf("web", 122)}, caller: "new", want: "pay errors", verdict: rank.Likely},
		"both deployed":          {changes: []evidence.Change{deployOf("web", 119), deployOf("pay", 119)}, want: "pay bad_deploy", verdict: rank.Likely},
	} {
		t.Run(name, func(t *testing.T) {
			s := simulate(1, ledgerFault{account: selfOf("pay"), from: 120, to: ledgerWindows, failed: 1})
			s.Changes = c.changes

			web := slices.IndexFunc(s.Entities, func(e evidence.Entity) bool { return e.ID == "web" })
			s.Entities[web].Instances = []evidence.Instance{{ID: "old", Version: "1"}, {ID: "new", Version: "2"}}
			addCheckout(s, 130, true, evidence.Span{Entity: "web", Instance: c.caller, Peer: "pay", Failed: true}, evidence.Span{Entity: "pay", Failed: true})

			incidents := rca.Analyze(s, rca.Model{})
			require.Equal(t, []string{c.want}, causesOf(incidents))
			assert.Equal(t, c.verdict, incidents[0].Diagnosis.Verdict)
		})
	}
}

func TestCalleeThatBeginsToRejectCallsIsTheCause(t *testing.T) {
	for name, c := range map[string]struct {
		before, during string
		changes        []evidence.Change
		want           string
		verdict        rank.Verdict
	}{
		"no rejection":    {want: "orders errors", verdict: rank.Confirmed},
		"new rejection":   {during: "HTTP 403", want: "pay errors", verdict: rank.Likely},
		"usual rejection": {before: "HTTP 404", during: "HTTP 404", want: "orders errors", verdict: rank.Confirmed},
		"new callee":      {during: "HTTP 403", changes: []evidence.Change{deployOf("pay", 119)}, want: "pay bad_deploy", verdict: rank.Likely},
		"new caller":      {during: "HTTP 403", changes: []evidence.Change{deployOf("orders", 119)}, want: "orders bad_deploy", verdict: rank.Likely},
	} {
		t.Run(name, func(t *testing.T) {
			s := simulate(1, ledgerFault{account: selfOf("orders"), from: 120, to: ledgerWindows, failed: 1})
			s.Changes = c.changes
			addCheckout(s, 50, false, evidence.Span{Entity: "orders"}, evidence.Span{Entity: "orders", Peer: "pay", Error: c.before})
			addCheckout(s, 130, true, evidence.Span{Entity: "orders", Failed: true}, evidence.Span{Entity: "orders", Peer: "pay", Error: c.during})

			incidents := rca.Analyze(s, rca.Model{})
			require.Equal(t, []string{c.want}, causesOf(incidents))
			assert.Equal(t, c.verdict, incidents[0].Diagnosis.Verdict)
		})
	}
}

func TestFailedLookupsOfSeveralNamesAreOneFaultOfTheResolver(t *testing.T) {
	s := simulate(1,
		ledgerFault{account: callTo("ads"), from: 120, to: ledgerWindows, failed: 0.2},
		ledgerFault{account: callTo("pay"), from: 120, to: ledgerWindows, failed: 0.2},
		ledgerFault{account: query, from: 120, to: ledgerWindows, failed: 0.6})
	require.Equal(t, []string{"unknown"}, causesOf(rca.Analyze(s, rca.Model{})))

	lookup := evidence.Span{Entity: "orders", Peer: database, Failed: true, Error: "lookup db on 10.96.0.10:53: server misbehaving"}
	addCheckout(s, 130, true, evidence.Span{Entity: "orders", Failed: true}, lookup)
	assert.Equal(t, []string{"DNS resolver 10.96.0.10:53 dns_failure"}, causesOf(rca.Analyze(s, rca.Model{})))
}

func TestConnectionErrorIsTheFaultOfAnUntracedServerUnlessItsAddressIsNew(t *testing.T) {
	s := simulate(1, ledgerFault{account: selfOf("pay"), from: 120, to: ledgerWindows, failed: 1})
	addCheckout(s, 130, true, evidence.Span{Entity: "pay", Failed: true, Error: "dial tcp 10.0.0.7:6379: connect: connection refused"})
	assert.Equal(t, []string{entity.Unidentified("pay", "") + " unavailable_dependency"}, causesOf(rca.Analyze(s, rca.Model{})))

	s.Changes = []evidence.Change{deployOf("pay", 119)}
	assert.Equal(t, []string{"pay bad_deploy"}, causesOf(rca.Analyze(s, rca.Model{})))

	s.Changes = nil
	s.Entities = append(s.Entities, evidence.Entity{ID: "redis@cache", Kind: evidence.Database})
	addStep(s, evidence.Series{Entity: "redis@cache", Source: evidence.Metrics, Name: "redis_up"}, 1, 0)
	assert.Equal(t, []string{"redis@cache unavailable_dependency"}, causesOf(rca.Analyze(s, rca.Model{})))
}

func TestFewFailuresOpenAnIncidentIfTheyBeginWithAnEdit(t *testing.T) {
	s := simulate(1)
	pay := &s.Entries[1].Charges[slices.IndexFunc(s.Entries[1].Charges, func(c evidence.Charge) bool { return c.Owner == "pay" && c.Client == "" })]

	for _, window := range []int{120, 121, 122, 123, 124, 125} {
		pay.Failed[window] = 1
	}

	assert.Empty(t, rca.Analyze(s, rca.Model{}))

	s.Changes = []evidence.Change{deployOf("search", 119)}
	assert.Empty(t, rca.Analyze(s, rca.Model{}))

	s.Changes = []evidence.Change{deployOf("pay", 119)}
	assert.Equal(t, []string{"pay bad_deploy"}, causesOf(rca.Analyze(s, rca.Model{})))
}

func TestStalledClientIsNotMistakenForItsDependency(t *testing.T) {
	for want, otherClientSeconds := range map[string]float64{"orders cpu": 0, database + " slow_dependency": 0.4} {
		s := simulate(1,
			ledgerFault{account: query, from: 120, to: ledgerWindows, addedSeconds: 0.4},
			ledgerFault{account: selfOf("orders"), from: 120, to: ledgerWindows, addedSeconds: 0.05},
			ledgerFault{account: callTo("orders"), from: 120, to: ledgerWindows, addedSeconds: 0.1},
			ledgerFault{account: callTo("pay"), from: 120, to: ledgerWindows, addedSeconds: otherClientSeconds})

		// The calls to pay become those of a second client of the database.
		checkout := &s.Entries[1]
		other := &checkout.Charges[slices.IndexFunc(checkout.Charges, func(c evidence.Charge) bool { return c.Owner == "pay" && c.Client != "" })]
		other.Owner = database
		other.OwnerKind = evidence.Database
		other.Part = evidence.PartDependency

		assert.Equal(t, []string{want}, causesOf(rca.Analyze(s, rca.Model{})))
	}
}

func TestMetricsOfAServiceThatDoesNotAnswer(t *testing.T) {
	// diagnose lets the calls to pay fail without its spans. value returns a metric of pay, or -1 if it has ended.
	diagnose := func(name, unit string, value func(window int) float64, changes ...evidence.Change) rca.Diagnosis {
		s := simulate(1, ledgerFault{account: callTo("pay"), from: 120, to: ledgerWindows, failed: 1})
		s.Changes = changes

		checkout := &s.Entries[1]
		call := &checkout.Charges[slices.IndexFunc(checkout.Charges, func(c evidence.Charge) bool { return c.Owner == "pay" && c.Client != "" })]
		call.Part = evidence.PartDependency
		clear(call.Calls)
		clear(call.Seconds)

		for _, c := range checkout.Charges {
			if c.Owner == "pay" && c.Part == evidence.PartSelf {
				clear(c.FailedCalls)
			}
		}

		metric := evidence.Series{Entity: "pay", Source: evidence.Metrics, Name: name, Unit: unit}
		for w := 0; w < ledgerWindows && value(w) >= 0; w++ {
			metric.Times = append(metric.Times, windowTime(w))
			metric.Values = append(metric.Values, value(w))
		}

		s.Series = append(s.Series, metric)
		return incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Diagnosis
	}

	upUntil := func(end int) func(int) float64 {
		return func(window int) float64 { return float64(min(1, max(0, end-window))) }
	}

	assert.Equal(t, rank.Confirmed, diagnose("up", "", upUntil(120)).Verdict)
	assert.Equal(t, rank.Likely, diagnose("up", "", upUntil(ledgerWindows)).Verdict)

	newClient := evidence.Change{Time: windowTime(119), Kind: evidence.Scale, Entity: "web", Instance: "web-2"}
	assert.Equal(t, rank.Inconclusive, diagnose("up", "", upUntil(ledgerWindows), newClient).Verdict)

	leak := func(window int) float64 {
		if window >= 119 {
			return -1
		}
		return 30e6 * float64(max(1, window-113))
	}

	assert.Contains(t, fmt.Sprint(diagnose("process.memory.usage", "By", leak).Causes[0].Evidence), "from 28.6 MiB to 143 MiB before its reports ended")
}
