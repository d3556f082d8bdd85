package rca_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/recovery"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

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

func TestLaterHarmToAnotherOperationOfTheOwnerIsNews(t *testing.T) {
	failures := ledgerFault{account: selfOf("web"), route: "POST /checkout", from: 100, to: ledgerWindows, failed: 0.5}
	slowdown := ledgerFault{account: selfOf("web"), route: "GET /search", from: 180, to: ledgerWindows, addedSeconds: 0.5}
	assert.Len(t, rca.Analyze(simulate(1, failures, slowdown), rca.Model{}), 2)

	slowdown.from = 110
	assert.Len(t, rca.Analyze(simulate(1, failures, slowdown), rca.Model{}), 1, "the fault is still spreading")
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

func TestDependencyThatFailedFirstIsAnotherSuspect(t *testing.T) {
	bug := ledgerFault{account: selfOf("orders"), from: 130, to: ledgerWindows, failed: 0.4}
	for start, want := range map[int]string{110: database, 135: ""} {
		slowdown := ledgerFault{account: query, from: start, to: ledgerWindows, addedSeconds: 1}
		found := incidentIn(t, rca.Analyze(simulate(1, bug, slowdown), rca.Model{}), "orders")
		assert.Equal(t, want, found.Diagnosis.Causes[0].OtherSuspect, start)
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

func TestErrorBehindASuccessfulResponseIsAWarningOnlyIfWorkIsSkippedOrAlwaysFails(t *testing.T) {
	always := ledgerFault{account: query, from: 120, to: ledgerWindows, degraded: 1}
	assert.Equal(t, incident.Warning, incidentIn(t, rca.Analyze(simulate(1, always), rca.Model{}), database).Severity)

	fault := ledgerFault{account: query, from: 120, to: ledgerWindows, degraded: 0.8}
	assert.Equal(t, incident.Info, incidentIn(t, rca.Analyze(simulate(1, fault), rca.Model{}), database).Severity)

	skipped := ledgerFault{account: selfOf("pay"), from: 120, to: ledgerWindows, calls: 0.01}
	found := incidentIn(t, rca.Analyze(simulate(1, fault, skipped), rca.Model{}), database)
	assert.Equal(t, incident.Warning, found.Severity)
	assert.Equal(t, rank.Likely, found.Diagnosis.Verdict)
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

func TestMetricDoesNotCountTheRequestsBeforeAFault(t *testing.T) {
	const windowsPerExport = 12

	// The last export covers the 4 windows of the fault and 8 earlier ones.
	s := simulate(1, ledgerFault{account: selfOf("pay"), from: ledgerWindows - 4, to: ledgerWindows, failed: 1})
	want := incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Impact

	addStep(s, evidence.Series{Entity: "web", Source: evidence.Spans, Signal: evidence.Errors}, 0, 0.5)
	clear(s.Series[len(s.Series)-1].Values[:ledgerWindows-4])

	for status, rates := range map[string][2]float64{"200": {4, 3.3}, "500": {0, 0.7}} {
		requests := evidence.Series{
			Entity: "web", Source: evidence.Metrics, Name: "caddy_http_request_duration_seconds_count", Rate: true,
			Attributes: map[string]string{"code": status},
		}

		for w := (ledgerWindows - 1) % windowsPerExport; w < ledgerWindows; w += windowsPerExport {
			requests.Times = append(requests.Times, windowTime(w))
			requests.Values = append(requests.Values, rates[0])
		}

		requests.Values[len(requests.Values)-1] = rates[1]
		s.Series = append(s.Series, requests)
	}

	assert.Equal(t, want, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Impact)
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

	var checkpoint []byte
	for day, want := range []int{1, 1, 0} {
		lag := time.Duration(day) * 24 * time.Hour

		s := simulate(uint64(day), nightly)
		s.Checkpoint = checkpoint
		s.Range = evidence.Range{Start: s.Range.Start.Add(lag), End: s.Range.End.Add(lag)}
		s.Complete = s.Range.End

		for _, e := range s.Entries {
			for i := range e.Times {
				e.Times[i] = e.Times[i].Add(lag)
			}
		}

		require.Len(t, rca.Analyze(s, rca.Model{}), want, "day %d", day)

		state := detect.Resume(s)
		state.Advance(s, s.Range.End, nil)

		var err error
		checkpoint, err = state.Encode()
		require.NoError(t, err)
	}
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

func TestMessagesThatLoseTheirContextAreNoBacklog(t *testing.T) {
	for isLate, want := range map[bool][]string{false: nil, true: {"mailer consumer_lag"}} {
		s := simulate(1, ledgerFault{account: message, from: 120, to: 160, unfinished: 1})

		for w := range ledgerWindows {
			start := windowTime(w).Add(-time.Second)
			request := evidence.Span{Parent: -1, Entity: "web", Name: "POST /checkout", Kind: int(otlp.KindServer)}
			s.Traces = append(s.Traces, evidence.Trace{Start: start, Weight: 40, Spans: []evidence.Span{request}})

			if w >= 120 && w < 160 {
				consumer := evidence.Span{Parent: -1, Entity: "mailer", Name: "process", Kind: int(otlp.KindConsumer), Orphan: isLate}
				s.Traces = append(s.Traces, evidence.Trace{Start: start, Weight: 40, Spans: []evidence.Span{consumer}})
			}
		}

		assert.Equal(t, want, causesOf(rca.Analyze(s, rca.Model{})))
	}
}

func TestMessagesInProgressAreNotHarm(t *testing.T) {
	s := simulate(1, ledgerFault{account: message, from: ledgerWindows - 3, to: ledgerWindows, unfinished: 1})
	assert.Empty(t, rca.Analyze(s, rca.Model{}))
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

			assert.Equal(t, c.want, checkRecovery(s, found, fixed))
		})
	}
}

func TestHarmThatHasReturnedKeepsItsIncidentOpenDuringTheNextPause(t *testing.T) {
	crash := func(from int) ledgerFault {
		return ledgerFault{account: selfOf("pay"), from: from, to: from + 6, failed: 1}
	}

	assert.False(t, incidentIn(t, rca.Analyze(simulate(1, crash(224)), rca.Model{}), "pay").Ongoing)
	assert.True(t, incidentIn(t, rca.Analyze(simulate(1, crash(208), crash(224)), rca.Model{}), "pay").Ongoing)
	assert.False(t, incidentIn(t, rca.Analyze(simulate(1, crash(184), crash(200)), rca.Model{}), "pay").Ongoing)
}

func TestCallsOfAServerOutsideItsRequestsPageNobody(t *testing.T) {
	s := simulate(1, ledgerFault{account: callTo("ads"), from: 120, to: ledgerWindows, failed: 1})
	s.Entries[0].Kind = otlp.KindClient

	found := incidentIn(t, rca.Analyze(s, rca.Model{}), "ads")
	assert.Equal(t, incident.Info, found.Severity)
	assert.Contains(t, found.Impact.String(), "background calls from web")
}

// Until the spans of a callee arrive, its callers charge it for the failures that it only passed on.
func TestMinorSharesOfAHarmAreNoSecondFault(t *testing.T) {
	faults := []ledgerFault{{account: selfOf("web"), from: ledgerWindows - 6, to: ledgerWindows, failed: 0.15}}

	for _, a := range []account{callTo("orders"), callTo("pay"), query} {
		faults = append(faults, ledgerFault{account: a, from: ledgerWindows - 1, to: ledgerWindows, failed: 0.18})
	}

	assert.Equal(t, []string{"web errors"}, causesOf(rca.Analyze(simulate(1, faults...), rca.Model{})))
}
