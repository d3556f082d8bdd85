package rca_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/result"
)

// firstMinute is a window in the first minute of the outage of orders.
const firstMinute = 128

// sampleCalls replaces the traces with one per window in [from, to), whose call to a peer has the given error
// or none.
func sampleCalls(s *evidence.Snapshot, peer string, from, to int, failure string) {
	s.Traces = nil

	for w := from; w < to; w++ {
		s.Traces = append(s.Traces, evidence.Trace{ID: "trace", Start: windowTime(w), Weight: 1, Spans: []evidence.Span{
			{Parent: -1, Entity: "web", Name: "POST /checkout", Failed: failure != ""},
			{Parent: 0, Entity: "web", Name: "POST", Peer: peer, Critical: time.Second, Failed: failure != "", Error: failure},
		}})
	}
}

func onlyDiagnosis(t *testing.T, s *evidence.Snapshot) rca.Diagnosis {
	t.Helper()

	incidents := rca.Analyze(s, rca.Model{})
	require.Len(t, incidents, 1, "%v", causesOf(incidents))
	return incidents[0].Diagnosis
}

// hasCharge reports whether the harmed requests are a witness for the first cause, which has no rival. One more witness
// then confirms it.
func hasCharge(d rca.Diagnosis) bool {
	c := d.Causes[0]
	return len(c.Witnesses) > 0 && c.Witnesses[0].Kind == result.ChargeWitness && c.OtherSuspect == ""
}

func TestServiceThatRespondsWithoutSpansIsNotDown(t *testing.T) {
	const unlocated, down = "Requests fail in orders or its dependencies", "orders is down"

	for _, test := range []struct {
		failure, title string
		verdict        result.Verdict
	}{
		{failure: "HTTP 500", title: unlocated, verdict: result.Inconclusive},
		{failure: "Request failed with status code 500", title: unlocated, verdict: result.Inconclusive},
		{failure: "gRPC status 13", title: unlocated, verdict: result.Inconclusive},
		{failure: "HTTP 502", title: down, verdict: result.Likely},
		{failure: "HTTP 503", title: down, verdict: result.Likely},
		{failure: "HTTP 504", title: down, verdict: result.Likely},
		{failure: "gRPC status 14", title: down, verdict: result.Likely},
		{failure: "java.net.ConnectException", title: down, verdict: result.Likely},
	} {
		s := load(t, "orders-down")
		sampleCalls(s, "orders", 121, 160, test.failure)

		d := onlyDiagnosis(t, s)
		assert.Equal(t, test.title, d.Causes[0].Title, test.failure)
		assert.Equal(t, test.verdict, d.Verdict, test.failure)
		assert.Equal(t, test.title == down, hasCharge(d), test.failure)
	}
}

func TestAmbiguousErrorsConfirmNoOutageInTheFirstMinute(t *testing.T) {
	for failure, want := range map[string]bool{
		"HTTP 502": false, "timeout": false, "socket hang up": false, "connection reset by peer": false,
		"connection refused": true, "java.net.ConnectException": true,
	} {
		s := loadUntil(t, "orders-down", firstMinute)
		sampleCalls(s, "orders", 121, firstMinute, failure)

		d := onlyDiagnosis(t, s)
		assert.Equal(t, "orders is down", d.Causes[0].Title, failure)
		assert.Equal(t, want, hasCharge(d), failure)
	}
}

func TestCallsWithoutContextConfirmNothingWhileTheSpansOfTheCalleeAreLate(t *testing.T) {
	const callee = "pay:8080"

	for spanWindows, want := range map[int]bool{120: false, firstMinute - 1: false, firstMinute: true} {
		s := loadUntil(t, "untraced-callees", firstMinute)
		sampleCalls(s, callee, 121, firstMinute, "HTTP 502")

		items := addStep(s, evidence.Series{Entity: callee, Source: evidence.Spans, Signal: evidence.Items}, 4, 4)
		trimSeries(items, windowRange(0, spanWindows))

		assert.Equal(t, want, hasCharge(onlyDiagnosis(t, s)), spanWindows)
	}
}

func TestOwnErrorsBehindAServiceShowThatItRuns(t *testing.T) {
	s := loadUntil(t, "orders-down", firstMinute)
	sampleCalls(s, "orders", 121, firstMinute, "HTTP 502")
	addStep(s, evidence.Series{Entity: "pay", Source: evidence.Spans, Signal: evidence.OwnErrors}, 0, 1)

	assert.Equal(t, []string{"pay errors"}, causesOf(rca.Analyze(s, rca.Model{})))
}

func TestOwnErrorsLocateTheCauseBehindMissingSpans(t *testing.T) {
	for service, want := range map[string]string{"pay": "pay errors", "search": "orders unknown"} {
		s := load(t, "orders-down")
		sampleCalls(s, "orders", 121, 160, "HTTP 500")
		addStep(s, evidence.Series{Entity: service, Source: evidence.Spans, Signal: evidence.OwnErrors}, 0, 1)

		incidents := rca.Analyze(s, rca.Model{})
		require.Equal(t, []string{want}, causesOf(incidents))
		assert.False(t, hasCharge(incidents[0].Diagnosis))
	}
}

func TestMissingSpansConfirmNoOutageBeforeATraceShowsTheError(t *testing.T) {
	for name, c := range map[string]struct {
		service string
		onset   int
		want    bool
	}{
		"calls fail at once": {service: "orders", onset: 120, want: true},
		"calls time out":     {service: "search", onset: 240, want: false},
	} {
		s := loadUntil(t, "orders-down", c.onset+8)
		sampleCalls(s, c.service, c.onset-20, c.onset-1, "")

		assert.Equal(t, c.want, hasCharge(incidentIn(t, rca.Analyze(s, rca.Model{}), c.service).Diagnosis), name)
	}
}

func TestTimeoutsConfirmNoOutageOfAServiceThatWritesLogs(t *testing.T) {
	s := load(t, "orders-down")
	sampleCalls(s, "orders", 121, 160, "java.net.SocketTimeoutException")
	assert.True(t, hasCharge(onlyDiagnosis(t, s)))

	addStep(s, evidence.Series{Entity: "orders", Source: evidence.Logs, Signal: evidence.Items}, 4, 4)
	assert.False(t, hasCharge(onlyDiagnosis(t, s)))
}

func TestServiceThatAnswersNoCallsHasNoHealthyInstance(t *testing.T) {
	s := load(t, "orders-down")

	// The metrics of two instances replace the telemetry of the only one.
	s.Series = nil
	addStep(s, evidence.Series{Entity: "web", Source: evidence.Metrics, Signal: evidence.Items}, 4, 4)
	addStep(s, evidence.Series{Entity: "orders", Instance: "orders-0", Source: evidence.Metrics, Signal: evidence.Items}, 4, 4)

	stopped := addStep(s, evidence.Series{Entity: "orders", Instance: "orders-1", Source: evidence.Metrics, Signal: evidence.Items}, 4, 4)
	trimSeries(stopped, windowRange(0, 120))

	assert.Equal(t, "orders is down", onlyDiagnosis(t, s).Causes[0].Title)

	// The other instance serves another entry.
	entryOf(t, s, "GET /search").OwnWork("search").Owner = "orders"
	assert.Equal(t, []string{"orders-1"}, onlyDiagnosis(t, s).Causes[0].Instances)
}
