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
func simulateMissingSpans(f ledgerFault) *evidence.Snapshot {
	f.account = callToOrders
	f.from = 120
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
				clear((*column)[:120])
			case c.Owner != "web":
				clear((*column)[120:])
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
		s := simulateMissingSpans(ledgerFault{failed: 0.6})
		sampleCalls(s, 121, 160, test.failure)

		d := onlyDiagnosis(t, s)
		assert.Equal(t, test.title, d.Causes[0].Title, test.failure)
		assert.Equal(t, test.verdict, d.Verdict, test.failure)
	}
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
	for callSeconds, want := range map[float64]rank.Verdict{0.001: rank.Confirmed, 0.05: rank.Likely} {
		s := simulateMissingSpans(ledgerFault{failed: 1})
		sampleCalls(s, 100, 119, "")

		for _, c := range s.Entries[1].Charges {
			for w := 120; w < ledgerWindows; w++ {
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
	s := simulateMissingSpans(ledgerFault{failed: 0.6})
	sampleCalls(s, 121, 160, "HTTP 500")

	// The spans of orders have arrived for the windows before 120, and lead to pay.
	checkout := &s.Entries[1]
	pay := checkout.Charges[slices.IndexFunc(checkout.Charges, func(c evidence.Charge) bool { return c.Owner == "pay" && c.Client == "" })]
	for w := 90; w < 120; w++ {
		pay.Failed[w] = 0.6 * checkout.Requests[w]
	}

	incidents := rca.Analyze(s, rca.Model{})
	require.Equal(t, []string{"pay errors"}, causesOf(incidents))
	assert.True(t, incidents[0].Ongoing)
}
