package rca_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/stat/distuv"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/recovery"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// The simulated ledger has 5 s windows, numbered from 0.
const (
	ledgerStart   = evidence.Time(1_800_000_000_000)
	ledgerWindows = 240
	database      = "postgresql@db"
)

func windowTime(window int) evidence.Time {
	return ledgerStart.Add(time.Duration(window+1) * 5 * time.Second)
}

// account identifies a charge.
type account struct {
	owner, client string
	part          evidence.Part
}

func selfOf(service string) account { return account{owner: service, part: evidence.PartSelf} }

func callTo(service string) account {
	return account{owner: service, client: "web", part: evidence.PartTransit}
}

var (
	query    = account{owner: database, client: "orders", part: evidence.PartDependency}
	poolWait = account{owner: database, client: "orders", part: evidence.PartPool}
	message  = account{owner: "mailer", client: "orders", part: evidence.PartQueue}
)

// ledgerFault changes one account in the windows [from, to).
type ledgerFault struct {
	account
	from, to int
	// These are shares of the requests.
	failed, degraded, unfinished float64
	// addedSeconds is per call, and calls replaces the one call per request.
	addedSeconds, calls float64
}

// simulate returns a shop in which web has two routes. Each account usually takes 5 ms.
func simulate(seed uint64, faults ...ledgerFault) *evidence.Snapshot {
	routes := map[string][]account{
		"GET /search":    {selfOf("web"), callTo("search"), selfOf("search"), callTo("ads"), selfOf("ads")},
		"POST /checkout": {selfOf("web"), callTo("orders"), selfOf("orders"), query, poolWait, callTo("pay"), selfOf("pay"), message},
	}

	end := windowTime(ledgerWindows - 1)
	s := &evidence.Snapshot{Range: evidence.Range{Start: ledgerStart, End: end}, Complete: end}

	for _, id := range []string{"ads", "mailer", "orders", "pay", "search", "web"} {
		s.Entities = append(s.Entities, evidence.Entity{ID: id, Kind: evidence.Service})
	}

	s.Entities = append(s.Entities, evidence.Entity{ID: database, Kind: evidence.Database})

	for i, name := range []string{"GET /search", "POST /checkout"} {
		s.Entries = append(s.Entries, simulateEntry(rand.NewPCG(seed, uint64(i)), name, routes[name], faults))
	}

	requests := evidence.Series{Entity: "web", Source: evidence.Spans, Signal: evidence.Requests, Times: s.Entries[0].Times}
	for w := range requests.Times {
		count := s.Entries[0].Requests[w] + s.Entries[1].Requests[w]
		requests.Values = append(requests.Values, count/5)
		requests.Counts = append(requests.Counts, count)
	}

	s.Series = []evidence.Series{requests}
	return s
}

func simulateEntry(source rand.Source, name string, accounts []account, faults []ledgerFault) evidence.Entry {
	column := func() []float64 { return make([]float64, ledgerWindows) }
	e := evidence.Entry{Entity: "web", Operation: name, Kind: otlp.KindServer, Requests: column(), Timed: column()}

	slices.SortStableFunc(accounts, func(a, b account) int { return cmp.Compare(a.owner, b.owner) })

	for _, a := range accounts {
		kind := evidence.Service
		if a.owner == database {
			kind = evidence.Database
		}

		e.Charges = append(e.Charges, evidence.Charge{
			Owner: a.owner, OwnerKind: kind, Part: a.part, Client: a.client, Seconds: column(), Calls: column(),
			FailedSeconds: column(), FailedCalls: column(), Failed: column(), Degraded: column(), Rejected: column(), Unfinished: column(),
		})
	}

	for w := range ledgerWindows {
		e.Times = append(e.Times, windowTime(w))
		e.Requests[w] = 1 + distuv.Poisson{Lambda: 40, Src: source}.Rand()
		e.Timed[w] = e.Requests[w]

		active := make([]ledgerFault, len(accounts))
		for i, a := range accounts {
			active[i] = faultAt(faults, a, w)
			e.Charges[i].Failed[w] = float64(int(active[i].failed*e.Requests[w] + 0.5))
			e.Timed[w] -= e.Charges[i].Failed[w]
		}

		for i, f := range active {
			c, noise := &e.Charges[i], distuv.LogNormal{Sigma: 0.15, Src: source}.Rand()
			c.Degraded[w] = float64(int(f.degraded * e.Timed[w]))
			c.Unfinished[w] = float64(int(f.unfinished * e.Timed[w]))
			if c.Part != evidence.PartQueue {
				c.Calls[w] = e.Timed[w] * cmp.Or(f.calls, 1)
				c.Seconds[w] = c.Calls[w] * (0.005*noise + f.addedSeconds)
				c.FailedCalls[w] = e.Requests[w] - e.Timed[w]
				c.FailedSeconds[w] = c.FailedCalls[w] * 0.005
			}
		}
	}
	return e
}

func faultAt(faults []ledgerFault, a account, window int) ledgerFault {
	for _, f := range faults {
		if f.account == a && f.from <= window && window < f.to {
			return f
		}
	}
	return ledgerFault{}
}

func causeOf(i rca.Incident) string {
	if len(i.Diagnosis.Causes) == 0 {
		return "unknown"
	}
	return i.Diagnosis.Causes[0].Entity + " " + string(i.Diagnosis.Causes[0].Kind)
}

func causesOf(incidents []rca.Incident) (causes []string) {
	for _, i := range incidents {
		causes = append(causes, causeOf(i))
	}
	return causes
}

func incidentIn(t require.TestingT, incidents []rca.Incident, entity string) rca.Incident {
	var found []rca.Incident
	for _, i := range incidents {
		if len(i.Diagnosis.Causes) > 0 && i.Diagnosis.Causes[0].Entity == entity {
			found = append(found, i)
		}
	}

	require.Len(t, found, 1, "%s in %v", entity, causesOf(incidents))
	return found[0]
}

func TestLedgerShowsOwnerAndMechanism(t *testing.T) {
	const from, to = 120, ledgerWindows
	for name, c := range map[string]struct {
		faults []ledgerFault
		want   []string
	}{
		"healthy":         {},
		"own errors":      {[]ledgerFault{{account: selfOf("pay"), failed: 0.5}}, []string{"pay errors"}},
		"refused queries": {[]ledgerFault{{account: query, failed: 0.5}}, []string{database + " unavailable_dependency"}},
		"slower queries":  {[]ledgerFault{{account: query, addedSeconds: 0.3}}, []string{database + " slow_dependency"}},
		"more queries":    {[]ledgerFault{{account: query, calls: 18}}, []string{"orders changed_code_path"}},
		"network delay":   {[]ledgerFault{{account: callTo("pay"), addedSeconds: 0.2}}, []string{"pay queueing"}},
		"dead consumer":   {[]ledgerFault{{account: message, unfinished: 1}}, []string{"mailer consumer_lag"}},
		"exhausted pool":  {[]ledgerFault{{account: poolWait, addedSeconds: 1}}, []string{"orders pool_exhaustion"}},
		"slow queries fill the pool and the accept queue": {
			[]ledgerFault{{account: query, addedSeconds: 0.5}, {account: poolWait, addedSeconds: 2}, {account: callTo("orders"), addedSeconds: 4}},
			[]string{database + " slow_dependency"},
		},
		"error page takes longer": {
			[]ledgerFault{{account: query, failed: 0.5}, {account: selfOf("web"), addedSeconds: 0.03}},
			[]string{database + " unavailable_dependency"},
		},
		"slow host": {
			[]ledgerFault{
				{account: selfOf("web"), addedSeconds: 0.05},
				{account: selfOf("orders"), addedSeconds: 0.05},
				{account: selfOf("pay"), addedSeconds: 0.05},
				{account: selfOf("search"), addedSeconds: 0.05},
			},
			[]string{"unknown"},
		},
		"host that is so slow that requests time out": {
			[]ledgerFault{
				{account: selfOf("web"), addedSeconds: 0.3},
				{account: selfOf("orders"), addedSeconds: 0.3},
				{account: selfOf("pay"), addedSeconds: 0.3, failed: 0.4},
				{account: selfOf("search"), addedSeconds: 0.3, failed: 0.4},
			},
			[]string{"unknown"},
		},
		"two faults at once": {
			[]ledgerFault{{account: selfOf("ads"), addedSeconds: 0.2}, {account: selfOf("pay"), failed: 0.5}},
			[]string{"ads slow_code", "pay errors"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			for i := range c.faults {
				c.faults[i].from = from
				c.faults[i].to = to
			}

			assert.ElementsMatch(t, c.want, causesOf(rca.Analyze(simulate(1, c.faults...), rca.Model{})))
		})
	}
}

func TestOverlappingFaultsKeepTheirOwnTimes(t *testing.T) {
	slowQueries := ledgerFault{account: query, from: 100, to: 160, addedSeconds: 0.4}
	for name, second := range map[string]ledgerFault{
		"consecutive":  {account: selfOf("orders"), from: 160, to: 200, failed: 0.5},
		"same symptom": {account: selfOf("orders"), from: 160, to: 200, addedSeconds: 0.4},
		"overlapping":  {account: selfOf("orders"), from: 130, to: 200, failed: 0.5},
		"nested":       {account: selfOf("orders"), from: 120, to: 140, failed: 0.5},
	} {
		t.Run(name, func(t *testing.T) {
			incidents := rca.Analyze(simulate(1, slowQueries, second), rca.Model{})
			require.Len(t, incidents, 2)

			for _, f := range []ledgerFault{slowQueries, second} {
				want := evidence.Range{Start: windowTime(f.from - 1), End: windowTime(f.to - 1)}
				assert.Equal(t, want, incidentIn(t, incidents, f.owner).Window.Fault)
			}
		})
	}
}

// addStep adds a series that changes from one level to another in window 120.
func addStep(s *evidence.Snapshot, series evidence.Series, before, after float64) {
	noise := distuv.LogNormal{Sigma: 0.02, Src: rand.NewPCG(1, uint64(len(s.Series)))}
	for w := range ledgerWindows {
		level := before
		if w >= 120 {
			level = after
		}

		series.Times = append(series.Times, windowTime(w))
		series.Values = append(series.Values, level*noise.Rand())
		if series.Source == evidence.Spans {
			series.Counts = append(series.Counts, 20)
		}
	}

	s.Series = append(s.Series, series)
}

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

func TestFaultsThatAreConfinedToOneHostAreOneIncident(t *testing.T) {
	// analyze lets one of the two instances of ads and of pay fail. Each runs on the host of its index.
	analyze := func(failing map[string]int) []rca.Incident {
		s := simulate(1,
			ledgerFault{account: selfOf("ads"), from: 120, to: ledgerWindows, failed: 0.4},
			ledgerFault{account: selfOf("pay"), from: 120, to: ledgerWindows, failed: 0.4})

		for i := range s.Entities {
			e := &s.Entities[i]
			bad, ok := failing[e.ID]
			if !ok {
				continue
			}

			for host := range 2 {
				id := fmt.Sprint(e.ID, "-", host)
				e.Instances = append(e.Instances, evidence.Instance{ID: id, Host: fmt.Sprint("node-", host), Seen: s.Range})

				var ratio float64
				if host == bad {
					ratio = 0.8
				}

				addStep(s, evidence.Series{Entity: e.ID, Instance: id, Source: evidence.Spans, Signal: evidence.Errors}, 0, ratio)
			}
		}
		return rca.Analyze(s, rca.Model{})
	}

	assert.ElementsMatch(t, []string{"ads bad_instance", "pay bad_instance"}, causesOf(analyze(map[string]int{"ads": 0, "pay": 1})))

	incidents := analyze(map[string]int{"ads": 1, "pay": 1})
	require.Len(t, incidents, 1)
	assert.Equal(t, "Node node-1 is faulty", incidents[0].Diagnosis.Causes[0].Title)
	assert.Equal(t, knowledge.BadNode, incidents[0].Diagnosis.Causes[0].Kind)
}

func TestDiagnosisOfARangeGivesTheAnswersOfItsIncidents(t *testing.T) {
	s := simulate(1,
		ledgerFault{account: selfOf("search"), from: 60, to: 100, addedSeconds: 0.3},
		ledgerFault{account: selfOf("ads"), from: 150, to: ledgerWindows, addedSeconds: 0.3},
		ledgerFault{account: query, from: 160, to: ledgerWindows, failed: 0.5})
	incidents := rca.Analyze(s, rca.Model{})
	late := evidence.Range{Start: windowTime(149), End: s.Range.End}

	d := rca.Diagnose(s, late, "", rca.Model{})
	assert.Equal(t, incidentIn(t, incidents, database).Diagnosis.Causes, d.Causes, "the most severe fault")
	assert.NotEmpty(t, d.Health)
	require.Len(t, d.Concurrent, 1)
	assert.Equal(t, "ads", d.Concurrent[0].Causes[0].Entity)

	assert.Equal(t, "ads", rca.Diagnose(s, late, "ads", rca.Model{}).Causes[0].Entity)
	assert.Empty(t, rca.Diagnose(s, evidence.Range{Start: windowTime(110), End: windowTime(140)}, "", rca.Model{}).Causes)
}

func TestErrorsOfAClientDoNotFollowFromABriefOrLaterSlowdown(t *testing.T) {
	bug := ledgerFault{account: selfOf("orders"), from: 120, to: ledgerWindows, failed: 0.4}
	for name, slowdown := range map[string]ledgerFault{
		"brief": {account: query, from: 119, to: 150, addedSeconds: 1},
		"later": {account: query, from: 122, to: ledgerWindows, addedSeconds: 1},
	} {
		incidents := rca.Analyze(simulate(1, bug, slowdown), rca.Model{})
		assert.ElementsMatch(t, []string{"orders errors", database + " slow_dependency"}, causesOf(incidents), name)
	}
}

func TestFaultThatAnotherOneMasksDoesNotEnd(t *testing.T) {
	// No request reaches pay while all queries fail.
	for _, end := range []int{180, ledgerWindows} {
		s := simulate(1,
			ledgerFault{account: selfOf("pay"), from: 60, to: 100, failed: 0.5},
			ledgerFault{account: query, from: 100, to: end, failed: 1},
			ledgerFault{account: selfOf("pay"), from: end, to: ledgerWindows, failed: 0.5})

		for _, c := range s.Entries[1].Charges {
			if c.Owner == "pay" {
				clear(c.FailedCalls[100:end])
			}
		}

		found := incidentIn(t, rca.Analyze(s, rca.Model{}), "pay")
		assert.True(t, found.Ongoing, "masked until window %d", end)
		assert.Equal(t, windowTime(59), found.Window.Fault.Start)
	}
}

func TestRequestsHangInACallThatDoesNotEnd(t *testing.T) {
	s := simulate(1,
		ledgerFault{account: selfOf("orders"), from: 120, to: ledgerWindows, addedSeconds: 2},
		ledgerFault{account: query, from: 120, to: ledgerWindows, calls: 0.01})

	found := incidentIn(t, rca.Analyze(s, rca.Model{}), database)
	assert.Equal(t, rank.Likely, found.Diagnosis.Verdict)
}

func TestDeployOfTheCallerLeavesErrorsOfItsCalleeUnconfirmed(t *testing.T) {
	s := simulate(1, ledgerFault{account: selfOf("pay"), from: 120, to: ledgerWindows, failed: 1})
	assert.Equal(t, rank.Confirmed, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Diagnosis.Verdict)

	s.Changes = []evidence.Change{{Time: windowTime(119), Kind: evidence.Deploy, Entity: "web", Version: "2"}}
	assert.Equal(t, rank.Likely, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Diagnosis.Verdict)
}

func TestRejectedCallLeavesErrorsOfItsCallerUnconfirmed(t *testing.T) {
	for response, want := range map[string]rank.Verdict{"": rank.Confirmed, "HTTP 403": rank.Likely} {
		s := simulate(1, ledgerFault{account: selfOf("web"), from: 120, to: ledgerWindows, failed: 1})
		for _, e := range s.Entries {
			s.Traces = append(s.Traces, evidence.Trace{Start: windowTime(130), Spans: []evidence.Span{
				{Parent: -1, Entity: "web", Name: e.Operation, Failed: true},
				{Parent: 0, Entity: "web", Peer: "pay", Error: response},
			}})
		}

		assert.Equal(t, want, incidentIn(t, rca.Analyze(s, rca.Model{}), "web").Diagnosis.Verdict, response)
	}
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

func TestStoryDescribesTheHarmOfItsTime(t *testing.T) {
	s := simulate(1,
		ledgerFault{account: selfOf("pay"), from: 100, to: 140, failed: 0.5},
		ledgerFault{account: selfOf("pay"), from: 140, to: ledgerWindows, addedSeconds: 1})
	incidents := rca.Analyze(s, rca.Model{})
	require.Equal(t, []string{"pay slow_code"}, causesOf(incidents))
	assert.Equal(t, incident.Critical, incidents[0].Severity)

	d := rca.Diagnose(s, evidence.Range{Start: windowTime(100), End: windowTime(130)}, "", rca.Model{})
	assert.Equal(t, knowledge.Errors, d.Causes[0].Kind)
}

func TestSelfTimeAloneConfirmsNothing(t *testing.T) {
	s := simulate(1, ledgerFault{account: selfOf("pay"), from: 120, to: ledgerWindows, addedSeconds: 1})
	assert.Equal(t, rank.Likely, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Diagnosis.Verdict)
}

func TestErrorBehindASuccessfulResponseIsAWarningOnlyIfWorkIsSkipped(t *testing.T) {
	fault := ledgerFault{account: query, from: 120, to: ledgerWindows, degraded: 1}
	assert.Equal(t, incident.Info, incidentIn(t, rca.Analyze(simulate(1, fault), rca.Model{}), database).Severity)

	skipped := ledgerFault{account: selfOf("pay"), from: 120, to: ledgerWindows, calls: 0.01}
	found := incidentIn(t, rca.Analyze(simulate(1, fault, skipped), rca.Model{}), database)
	assert.Equal(t, incident.Warning, found.Severity)
	assert.Equal(t, rank.Likely, found.Diagnosis.Verdict)
}

func TestDependencyThatRejectsItsChangedCallerIsNotTheCause(t *testing.T) {
	s := simulate(1, ledgerFault{account: query, from: 120, to: ledgerWindows, failed: 1})
	s.Changes = []evidence.Change{{Time: windowTime(119), Kind: evidence.Deploy, Entity: "orders", Version: "2"}}

	assert.Equal(t, []string{"orders " + string(knowledge.BadDeploy)}, causesOf(rca.Analyze(s, rca.Model{})))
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

func TestRequestsThatFailBeforeRoutingAreHarm(t *testing.T) {
	const from = 120
	s := simulate(1)

	unrouted := simulate(2, ledgerFault{account: selfOf("web"), to: ledgerWindows, failed: 1}).Entries[0]
	unrouted.Operation = "GET"
	unrouted.Times = unrouted.Times[from:]
	unrouted.Requests = unrouted.Requests[from:]
	unrouted.Timed = unrouted.Timed[from:]

	for i := range unrouted.Charges {
		for _, column := range unrouted.Charges[i].Columns() {
			*column = (*column)[from:]
		}
	}

	s.Entries = append(s.Entries, unrouted)
	assert.Equal(t, incident.Critical, incidentIn(t, rca.Analyze(s, rca.Model{}), "web").Severity)
}

func TestUnsampledMetricsDecideTheShareOfFailures(t *testing.T) {
	s := simulate(1, ledgerFault{account: selfOf("pay"), from: 120, to: ledgerWindows, failed: 0.5})
	assert.Equal(t, incident.Critical, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Severity)

	// The spans have all 5 failures of each window, but only 20 of its 2,000 requests.
	addStep(s, evidence.Series{Entity: "web", Source: evidence.Spans, Signal: evidence.Errors}, 0, 0.25)

	for status, rates := range map[string][2]float64{"200": {400, 399}, "500": {0, 1}} {
		addStep(s, evidence.Series{
			Entity: "web", Source: evidence.Metrics, Name: "caddy_http_request_duration_seconds_count", Rate: true,
			Attributes: map[string]string{"code": status},
		}, rates[0], rates[1])
	}

	assert.Equal(t, incident.Info, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Severity)
}

func TestRecurrenceContinuesItsIncident(t *testing.T) {
	var crashes []ledgerFault
	for from := 100; from < ledgerWindows; from += 20 {
		crashes = append(crashes, ledgerFault{account: selfOf("pay"), from: from, to: from + 8, failed: 1})
	}

	assert.Equal(t, []string{"pay errors"}, causesOf(rca.Analyze(simulate(1, crashes...), rca.Model{})))
}

func TestRecurrenceAfterAManualResolutionIsANewIncident(t *testing.T) {
	s := simulate(1, ledgerFault{account: selfOf("pay"), from: 100, to: 110, failed: 1}, ledgerFault{account: selfOf("pay"), from: 130, to: 140, failed: 1})
	first := symptom.Window{
		Fault:    evidence.Range{Start: windowTime(99), End: windowTime(109)},
		Baseline: []evidence.Range{{Start: ledgerStart, End: windowTime(98)}},
	}

	assert.Len(t, rca.Analyze(s, rca.Model{}, incident.Known{Window: first, Dismissed: windowTime(112)}), 2)
}

func TestWarmUpOfARolloutIsNotHarm(t *testing.T) {
	s := simulate(1, ledgerFault{account: selfOf("search"), from: 120, to: 130, addedSeconds: 0.03})
	require.Len(t, rca.Analyze(s, rca.Model{}), 1)

	s.Changes = []evidence.Change{{Time: windowTime(119), Kind: evidence.Deploy, Entity: "search", Version: "2"}}
	assert.Empty(t, rca.Analyze(s, rca.Model{}))
}

func TestDailySlowdownIsNotHarm(t *testing.T) {
	nightly := ledgerFault{account: query, from: 200, to: 230, addedSeconds: 0.3}
	s := simulate(1, nightly)

	for day := range 2 {
		require.Len(t, rca.Analyze(s, rca.Model{}), 1)

		lag := time.Duration(day+1) * 24 * time.Hour
		earlier := simulate(uint64(day+2), nightly)
		for _, e := range earlier.Entries {
			for i := range e.Times {
				e.Times[i] = e.Times[i].Add(-lag)
			}
		}

		r := evidence.Range{Start: s.Range.Start.Add(-lag), End: s.Range.End.Add(-lag)}
		s.Earlier = append(s.Earlier, evidence.Earlier{Lag: lag, Range: r, Entries: earlier.Entries})
	}

	assert.Empty(t, rca.Analyze(s, rca.Model{}))
}

func TestDrainingBacklogBelongsToTheOutageOfItsConsumer(t *testing.T) {
	s := simulate(1, ledgerFault{account: message, from: 120, to: 160, unfinished: 1})
	checkout := &s.Entries[1]
	queue := &checkout.Charges[slices.IndexFunc(checkout.Charges, func(c evidence.Charge) bool { return c.Part == evidence.PartQueue })]

	for w := 160; w < 172; w++ {
		queue.Calls[w] = checkout.Timed[w]
		queue.Seconds[w] = 90 * queue.Calls[w]
	}

	incidents := rca.Analyze(s, rca.Model{})
	require.Equal(t, []string{"mailer consumer_lag"}, causesOf(incidents))
	assert.Equal(t, windowTime(171), incidents[0].Window.Fault.End)
}

func TestMessagesInProgressAreNotHarm(t *testing.T) {
	s := simulate(1, ledgerFault{account: message, from: ledgerWindows - 3, to: ledgerWindows, unfinished: 1})
	assert.Empty(t, rca.Analyze(s, rca.Model{}))
}

// drawFault returns failures or a delay of one of the services, which lasts for at least a minute.
func drawFault(t *rapid.T, services ...string) ledgerFault {
	f := ledgerFault{account: selfOf(rapid.SampledFrom(services).Draw(t, "service")), from: rapid.IntRange(60, 200).Draw(t, "from")}
	f.to = min(ledgerWindows, f.from+rapid.IntRange(12, 150).Draw(t, "windows"))

	if rapid.Bool().Draw(t, "fails") {
		f.failed = rapid.Float64Range(0.1, 0.45).Draw(t, "failed")
	} else {
		f.addedSeconds = rapid.Float64Range(0.11, 3).Draw(t, "seconds")
	}
	return f
}

func TestIncidentIsOngoingWhileItsHarmContinues(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		lasting := drawFault(t, "pay")
		lasting.to = ledgerWindows
		other := drawFault(t, "orders", "search")

		found := incidentIn(t, rca.Analyze(simulate(rapid.Uint64().Draw(t, "seed"), lasting, other), rca.Model{}), "pay")
		require.True(t, found.Ongoing)
		require.Equal(t, windowTime(ledgerWindows-1), found.Window.Fault.End)
	})
}

func TestUnrelatedFaultChangesNeitherCauseNorImpact(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seed, fault := rapid.Uint64().Draw(t, "seed"), drawFault(t, "pay", "orders")
		want := incidentIn(t, rca.Analyze(simulate(seed, fault), rca.Model{}), fault.owner)
		got := incidentIn(t, rca.Analyze(simulate(seed, fault, drawFault(t, "search", "ads")), rca.Model{}), fault.owner)

		require.Equal(t, causeOf(want), causeOf(got))
		require.Equal(t, want.Window.Fault, got.Window.Fault)
		require.Equal(t, want.Severity, got.Severity)
		require.Equal(t, want.Impact, got.Impact)
	})
}

func TestSeverityDependsOnlyOnHarm(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seed, fault := rapid.Uint64().Draw(t, "seed"), drawFault(t, "pay")
		fault.failed = rapid.SampledFrom([]float64{0.1, 0.4}).Draw(t, "share")
		fault.addedSeconds = 0
		want := rca.Analyze(simulate(seed, fault), rca.Model{})

		fault.account = rapid.SampledFrom([]account{selfOf("orders"), callTo("pay"), query}).Draw(t, "account")
		s := simulate(seed, fault)
		if rapid.Bool().Draw(t, "deployed") {
			s.Changes = []evidence.Change{{Time: windowTime(fault.from - 1), Kind: evidence.Deploy, Entity: "orders", Version: "2"}}
		}

		got := rca.Analyze(s, rca.Model{})
		require.Len(t, got, 1)
		require.Equal(t, want[0].Severity, got[0].Severity)
	})
}

func TestRecoveryIsVerifiedByTheShareOfTheOwner(t *testing.T) {
	const fixed = 180
	for name, c := range map[string]struct {
		fault, later ledgerFault
		want         recovery.State
	}{
		"failures end":      {fault: ledgerFault{account: selfOf("pay"), to: fixed, failed: 0.3}, want: recovery.Recovered},
		"failures continue": {fault: ledgerFault{account: selfOf("pay"), to: ledgerWindows, failed: 0.3}, want: recovery.NotRecovered},
		"messages wait":     {fault: ledgerFault{account: message, to: ledgerWindows, unfinished: 1}, want: recovery.NotRecovered},
		"messages flow":     {fault: ledgerFault{account: message, to: fixed, unfinished: 1}, want: recovery.Recovered},
		"another owner fails": {
			fault: ledgerFault{account: selfOf("pay"), to: fixed, failed: 0.3},
			later: ledgerFault{account: query, from: fixed - 10, to: ledgerWindows, failed: 0.3},
			want:  recovery.Recovered,
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.fault.from = 120
			s := simulate(1, c.fault, c.later)
			found := incidentIn(t, rca.Analyze(s, rca.Model{}), c.fault.owner)

			in := recovery.Input{Snapshot: s, Window: found.Window, Cause: c.fault.owner, Since: windowTime(fixed), StableFor: time.Minute}
			for _, e := range found.Episodes {
				in.Subjects = append(in.Subjects, recovery.Subject{Kind: e.Kind, Entity: e.Entity, Peer: e.Peer, Harm: harm.Kind(e.Harm), Operation: e.Operation})
			}

			assert.Equal(t, c.want, recovery.Check(in).State)
		})
	}
}
