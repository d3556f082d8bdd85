package rca_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/rank"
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
		s := load(t, "orders-down")
		sampleCalls(s, "orders", 121, 160, test.failure)

		d := onlyDiagnosis(t, s)
		assert.Equal(t, test.title, d.Causes[0].Title, test.failure)
		assert.Equal(t, test.verdict, d.Verdict, test.failure)
	}
}

func TestAmbiguousErrorsConfirmNoOutageInTheFirstMinute(t *testing.T) {
	for failure, want := range map[string]rank.Verdict{
		"HTTP 502": rank.Likely, "timeout": rank.Likely, "socket hang up": rank.Likely, "connection reset by peer": rank.Likely,
		"connection refused": rank.Confirmed, "java.net.ConnectException": rank.Confirmed,
	} {
		s := loadUntil(t, "orders-down", firstMinute)
		sampleCalls(s, "orders", 121, firstMinute, failure)

		d := onlyDiagnosis(t, s)
		assert.Equal(t, "orders is down", d.Causes[0].Title, failure)
		assert.Equal(t, want, d.Verdict, failure)
	}
}

func TestCallsWithoutContextConfirmNothingWhileTheSpansOfTheCalleeAreLate(t *testing.T) {
	const callee = "pay:8080"

	for spanWindows, want := range map[int]rank.Verdict{120: rank.Likely, firstMinute - 1: rank.Likely, firstMinute: rank.Confirmed} {
		s := loadUntil(t, "untraced-callees", firstMinute)
		sampleCalls(s, callee, 121, firstMinute, "HTTP 502")

		items := addStep(s, evidence.Series{Entity: callee, Source: evidence.Spans, Signal: evidence.Items}, 4, 4)
		trimSeries(items, windowRange(0, spanWindows))

		assert.Equal(t, want, onlyDiagnosis(t, s).Verdict, spanWindows)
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
		assert.NotEqual(t, rank.Confirmed, incidents[0].Diagnosis.Verdict)
	}
}

func TestMissingSpansConfirmNoOutageBeforeATraceShowsTheError(t *testing.T) {
	for name, c := range map[string]struct {
		service string
		onset   int
		want    rank.Verdict
	}{
		"calls fail at once": {service: "orders", onset: 120, want: rank.Confirmed},
		"calls time out":     {service: "search", onset: 240, want: rank.Likely},
	} {
		s := loadUntil(t, "orders-down", c.onset+8)
		sampleCalls(s, c.service, c.onset-20, c.onset-1, "")

		assert.Equal(t, c.want, incidentIn(t, rca.Analyze(s, rca.Model{}), c.service).Diagnosis.Verdict, name)
	}
}

func TestTimeoutsConfirmNoOutageOfAServiceThatWritesLogs(t *testing.T) {
	s := load(t, "orders-down")
	sampleCalls(s, "orders", 121, 160, "java.net.SocketTimeoutException")
	assert.Equal(t, rank.Confirmed, onlyDiagnosis(t, s).Verdict)

	addStep(s, evidence.Series{Entity: "orders", Source: evidence.Logs, Signal: evidence.Items}, 4, 4)
	assert.Equal(t, rank.Likely, onlyDiagnosis(t, s).Verdict)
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
