package rca_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/rank"
)

// callToOrders is the account of the calls from web for which orders sent no span.
var callToOrders = account{owner: "orders", client: "web", part: evidence.PartDependency}

// simulateMissingSpans returns a shop in which web calls orders, and orders calls pay. From window 120, orders
// sends no spans and the calls to it have the fault f.
func simulateMissingSpans(f ledgerFault) *evidence.Snapshot { return simulateMissingSpansFrom(120, f) }

func simulateMissingSpansFrom(from int, f ledgerFault) *evidence.Snapshot {
	f.account = callToOrders
	f.from = from
	f.to = ledgerWindows

	callToPay := account{owner: "pay", client: "orders", part: evidence.PartTransit}
	accounts := []account{selfOf("web"), callToOrders, callTo("orders"), selfOf("orders"), callToPay, selfOf("pay")}

	s := simulate(1)
	s.Entries[1] = simulateEntry(rand.NewPCG(1, 1), "POST /checkout", accounts, []ledgerFault{f})

	for i := range s.Entries[1].Charges {
		c := &s.Entries[1].Charges[i]
		for _, column := range c.Columns() {
			switch {
			case c.Part == evidence.PartDependency:
				clear((*column)[:from])
			case c.Owner != "web":
				clear((*column)[from:])
			}
		}
	}
	return s
}

// sampleCalls adds one trace per window in [from, to), whose call to orders has the given error or none.
func sampleCalls(s *evidence.Snapshot, from, to int, failure string) {
	for w := from; w < to; w++ {
		s.Traces = append(s.Traces, evidence.Trace{ID: "trace", Start: windowTime(w), Weight: 1, Spans: []evidence.Span{
			{Parent: -1, Entity: "web", Name: "POST /checkout", Failed: failure != ""},
			{Parent: 0, Entity: "web", Name: "POST", Peer: "orders", Critical: time.Second, Failed: failure != "", Error: failure},
		}})
	}
}

func onlyDiagnosis(t *testing.T, s *evidence.Snapshot) rca.Diagnosis {
	t.Helper()

	incidents := rca.Analyze(s, rca.Model{})
	require.Len(t, incidents, 1, "%v", causesOf(incidents))
	return incidents[0].Diagnosis
}

func TestServiceThatRespondsWithoutSpansIsNotDown(t *testing.T) {
	const unlocated, down = "Requests fail in orders or its dependencies", "orders is down"

	for _, test := range []struct {
		failure, title string
		verdict        rank.Verdict
	}{
		{failure: "HTTP 500", title: unlocated, verdict: rank.Inconclusive},
		{failure: "Request failed with status code 500", title: unlocated, verdict: rank.Inconclusive},
		{failure: "gRPC status 13", title: unlocated, verdict: rank.Inconclusive},
		{failure: "HTTP 502", title: down, verdict: rank.Confirmed},
		{failure: "HTTP 503", title: down, verdict: rank.Confirmed},
		{failure: "HTTP 504", title: down, verdict: rank.Confirmed},
		{failure: "gRPC status 14", title: down, verdict: rank.Confirmed},
		{failure: "java.net.ConnectException", title: down, verdict: rank.Confirmed},
	} {
		s := simulateMissingSpans(ledgerFault{failed: 1})
		sampleCalls(s, 121, 160, test.failure)

		d := onlyDiagnosis(t, s)
		assert.Equal(t, test.title, d.Causes[0].Title, test.failure)
		assert.Equal(t, test.verdict, d.Verdict, test.failure)
	}
}

func TestServiceWhoseOtherCallsSucceedWithoutSpansIsNotDown(t *testing.T) {
	for _, failure := range []string{"HTTP 502", "HTTP 503", "timeout"} {
		s := simulateMissingSpans(ledgerFault{failed: 0.6})
		sampleCalls(s, 121, 160, failure)
		assert.Equal(t, rank.Inconclusive, onlyDiagnosis(t, s).Verdict, failure)

		// If the successful calls have spans, the failed ones did not reach the service.
		checkout := &s.Entries[1]
		for _, c := range checkout.Charges {
			if c.Part == evidence.PartDependency {
				copy(checkout.OwnWork("orders").Calls[120:], c.Calls[120:])
				clear(c.Calls)
			}
		}
		assert.Equal(t, "orders is down", onlyDiagnosis(t, s).Causes[0].Title, failure)
	}
}

func TestAmbiguousErrorsConfirmNoOutageInTheFirstMinute(t *testing.T) {
	const from = ledgerWindows - 8

	for failure, want := range map[string]rank.Verdict{
		"HTTP 502": rank.Likely, "timeout": rank.Likely, "socket hang up": rank.Likely, "connection reset by peer": rank.Likely,
		"connection refused": rank.Confirmed, "java.net.ConnectException": rank.Confirmed,
	} {
		s := simulateMissingSpansFrom(from, ledgerFault{failed: 1})
		sampleCalls(s, from+1, ledgerWindows, failure)

		d := onlyDiagnosis(t, s)
		assert.Equal(t, "orders is down", d.Causes[0].Title, failure)
		assert.Equal(t, want, d.Verdict, failure)
	}
}

func TestCallsWithoutContextConfirmNothingWhileTheSpansOfTheCalleeAreLate(t *testing.T) {
	const from = ledgerWindows - 8

	for spanWindows, want := range map[int]rank.Verdict{from: rank.Likely, ledgerWindows - 1: rank.Likely, ledgerWindows: rank.Confirmed} {
		s := simulate(1)
		fault := ledgerFault{account: callToOrders, from: from, to: ledgerWindows, failed: 1}
		s.Entries[1] = simulateEntry(rand.NewPCG(1, 1), "POST /checkout", []account{selfOf("web"), callToOrders}, []ledgerFault{fault})
		sampleCalls(s, from+1, ledgerWindows, "HTTP 502")
		addStep(s, evidence.Series{Entity: "orders", Source: evidence.Spans, Signal: evidence.Items}, 4, 4)

		for i := range s.Series {
			if items := &s.Series[i]; items.Entity == "orders" && items.Signal == evidence.Items {
				items.Times = items.Times[:spanWindows]
				items.Values = items.Values[:spanWindows]
			}
		}

		assert.Equal(t, want, onlyDiagnosis(t, s).Verdict, spanWindows)
	}
}

func TestOwnErrorsBehindAServiceShowThatItRuns(t *testing.T) {
	const from = ledgerWindows - 8

	s := simulateMissingSpansFrom(from, ledgerFault{failed: 1})
	sampleCalls(s, from+1, ledgerWindows, "HTTP 502")
	addStep(s, evidence.Series{Entity: "pay", Source: evidence.Spans, Signal: evidence.OwnErrors}, 0, 1)
	clear(s.Series[len(s.Series)-1].Values[:from])

	assert.Equal(t, []string{"pay errors"}, causesOf(rca.Analyze(s, rca.Model{})))
}

func TestSlowServiceWithoutSpansIsNotDown(t *testing.T) {
	s := simulateMissingSpans(ledgerFault{addedSeconds: 1})
	assert.Equal(t, rank.Inconclusive, onlyDiagnosis(t, s).Verdict)

	sampleCalls(s, 121, 160, "")
	assert.Equal(t, "Requests are slow in orders or its dependencies", onlyDiagnosis(t, s).Causes[0].Title)
}

func TestOwnErrorsLocateTheCauseBehindMissingSpans(t *testing.T) {
	for service, want := range map[string]string{"pay": "pay errors", "search": "orders unknown"} {
		s := simulateMissingSpans(ledgerFault{failed: 0.6})
		sampleCalls(s, 121, 160, "HTTP 500")
		addStep(s, evidence.Series{Entity: service, Source: evidence.Spans, Signal: evidence.OwnErrors}, 0, 0.6)

		incidents := rca.Analyze(s, rca.Model{})
		require.Equal(t, []string{want}, causesOf(incidents))
		assert.NotEqual(t, rank.Confirmed, incidents[0].Diagnosis.Verdict)
	}
}

func TestSelfTimeLocatesTheCauseBehindMissingSpans(t *testing.T) {
	for selfSeconds, want := range map[float64]string{1: "pay slow_code", 0.1: "orders unknown"} {
		s := simulateMissingSpans(ledgerFault{addedSeconds: 1})
		addStep(s, evidence.Series{Entity: "pay", Source: evidence.Spans, Signal: evidence.SelfTime}, 0.005, selfSeconds)

		assert.Equal(t, []string{want}, causesOf(rca.Analyze(s, rca.Model{})))
	}
}

func TestMissingSpansConfirmNoOutageBeforeATraceShowsTheError(t *testing.T) {
	const from = ledgerWindows - 8

	for callSeconds, want := range map[float64]rank.Verdict{0.001: rank.Confirmed, 0.05: rank.Likely} {
		s := simulateMissingSpansFrom(from, ledgerFault{failed: 1})
		sampleCalls(s, 100, 119, "")

		for _, c := range s.Entries[1].Charges {
			for w := from; w < ledgerWindows; w++ {
				c.FailedSeconds[w] = c.FailedCalls[w] * callSeconds
			}
		}

		assert.Equal(t, want, onlyDiagnosis(t, s).Verdict, callSeconds)
	}
}

func TestTimeoutsConfirmNoOutageOfAServiceThatWritesLogs(t *testing.T) {
	s := simulateMissingSpans(ledgerFault{failed: 1})
	sampleCalls(s, 121, 160, "java.net.SocketTimeoutException")
	assert.Equal(t, rank.Confirmed, onlyDiagnosis(t, s).Verdict)

	addStep(s, evidence.Series{Entity: "orders", Source: evidence.Logs, Signal: evidence.Items}, 4, 4)
	assert.Equal(t, rank.Likely, onlyDiagnosis(t, s).Verdict)
}

func TestLateSpansOfAProducerAreNoOutageOfItsBroker(t *testing.T) {
	const broker = "kafka@orders"

	send := account{owner: broker, client: "orders", part: evidence.PartDependency}
	analyze := func(missing ...string) []string {
		s := simulate(1)
		s.Entries[1] = simulateEntry(rand.NewPCG(1, 1), "POST /checkout", []account{selfOf("web"), selfOf("orders"), send}, nil)
		s.Entries[1].Charges[0].OwnerKind = evidence.Queue

		for _, c := range s.Entries[1].Charges {
			if slices.Contains(missing, c.Owner) {
				clear(c.Calls[120:])
				clear(c.Seconds[120:])
			}
		}
		return causesOf(rca.Analyze(s, rca.Model{}))
	}

	assert.Equal(t, []string{broker + " unavailable_dependency"}, analyze(broker))
	assert.Empty(t, analyze(broker, "orders"))
}

func TestServiceThatAnswersNoCallsHasNoHealthyInstance(t *testing.T) {
	s := simulateMissingSpans(ledgerFault{failed: 1})
	sampleCalls(s, 121, 160, "connection refused")
	addStep(s, evidence.Series{Entity: "web", Source: evidence.Metrics, Signal: evidence.Items}, 4, 4)
	addStep(s, evidence.Series{Entity: "orders", Instance: "orders-0", Source: evidence.Metrics, Signal: evidence.Items}, 4, 4)
	addStep(s, evidence.Series{Entity: "orders", Instance: "orders-1", Source: evidence.Metrics, Signal: evidence.Items}, 4, 4)

	stopped := &s.Series[len(s.Series)-1]
	stopped.Times = stopped.Times[:120]
	stopped.Values = stopped.Values[:120]
	assert.Equal(t, "orders is down", onlyDiagnosis(t, s).Causes[0].Title)

	// The other instance serves another entry.
	for i := range s.Entries[0].Charges {
		if c := &s.Entries[0].Charges[i]; c.Owner == "search" {
			c.Owner = "orders"
		}
	}

	assert.Equal(t, []string{"orders-1"}, onlyDiagnosis(t, s).Causes[0].Instances)
}

func TestFaultContinuesBehindLateSpans(t *testing.T) {
	for name, test := range map[string]struct {
		lateWindows int
		failed      float64
		failure     string
	}{
		"lost spans":                      {lateWindows: ledgerWindows - 120, failed: 0.6, failure: "HTTP 500"},
		"other calls succeed":             {lateWindows: 6, failed: 0.6, failure: "HTTP 502"},
		"no call succeeds":                {lateWindows: 6, failed: 1, failure: "HTTP 502"},
		"too few windows for a new fault": {lateWindows: 3, failed: 0.6, failure: "HTTP 502"},
	} {
		from := ledgerWindows - test.lateWindows
		s := simulateMissingSpansFrom(from, ledgerFault{failed: test.failed})
		sampleCalls(s, from+1, ledgerWindows, test.failure)

		// The spans of orders have arrived for the earlier windows, and lead to pay.
		checkout := &s.Entries[1]
		for w := 90; w < from; w++ {
			checkout.OwnWork("pay").Failed[w] = test.failed * checkout.Requests[w]
		}

		incidents := rca.Analyze(s, rca.Model{})
		require.Equal(t, []string{"pay errors"}, causesOf(incidents), name)
		assert.True(t, incidents[0].Ongoing, name)
	}
}
