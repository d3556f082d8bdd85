package rca_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

func TestGapInTheSpansOfAFailingServiceIsNoOutage(t *testing.T) {
	s := load(t, "pay-fails")
	items := addStep(s, evidence.Series{Entity: "pay", Source: evidence.Spans, Signal: evidence.Items}, 4, 4)
	trimSeries(items, windowRange(0, 150))

	assert.Equal(t, "pay errors", causeOf(incidentIn(t, rca.Analyze(s, rca.Model{}), "pay")))
}

func TestKnowledgeBaseDefinesTheTextOfAccessErrors(t *testing.T) {
	base, err := knowledge.Load(knowledge.File{Text: `symptoms: [{name: access_errors, description: refused credentials, text: NOAUTH}]`})
	require.NoError(t, err)

	const callee = "api.ads.example"

	s := load(t, "untraced-callees")
	s.Traces = []evidence.Trace{{ID: "denied", Start: windowTime(160), Spans: []evidence.Span{
		{Parent: -1, Entity: "web", Name: "GET /search"},
		{Parent: 0, Entity: "web", Name: "GET", Peer: callee, Failed: true, Error: "NOAUTH Authentication required"},
	}}}

	found := incidentIn(t, rca.Analyze(s, rca.Model{Knowledge: base}), callee)
	assert.Equal(t, callee+" access_denied", causeOf(found))
}

func TestStoryComesFromAHarmedRequestOfTheOwner(t *testing.T) {
	checkout := func(id, failure string, window int) evidence.Trace {
		return evidence.Trace{ID: id, Start: windowTime(window), Spans: []evidence.Span{
			{Parent: -1, Entity: "web", Name: "POST /checkout", Failed: failure != ""},
			{Parent: 0, Entity: "orders", Name: "create", Failed: failure != ""},
			{Parent: 1, Entity: "orders", Name: "INSERT", Peer: database, Failed: failure != "", Error: failure},
		}}
	}

	for _, failure := range []string{"cannot execute INSERT in a read-only transaction", "could not read block 7 of relation 16385", "connection refused"} {
		s := load(t, "database-down")
		s.Traces = []evidence.Trace{checkout("before", "deadlock detected", 10), checkout("harmed", failure, 130), checkout("unharmed", "", 131)}

		found := incidentIn(t, rca.Analyze(s, rca.Model{}), database)
		cause := found.Diagnosis.Causes[0]
		assert.Equal(t, "Calls from orders to "+database+` fail: "`+failure+`"`, cause.Title)
		assert.Equal(t, failure, cause.ErrorText)
		assert.Equal(t, "harmed", cause.Evidence[0].TraceID)
		assert.Equal(t, []string{database, "orders", "web"}, cause.Path)
		assert.Contains(t, found.Impact.String(), "requests to web (POST /checkout) failed")
	}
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

func TestServiceThatRespondsWithoutSpansIsNotDown(t *testing.T) {
	for failure, isDown := range map[string]bool{
		"HTTP 500": false, "Request failed with status code 500": false, "gRPC status 13": false,
		"HTTP 502": true, "HTTP 503": true, "gRPC status 14": true, "java.net.ConnectException": true,
	} {
		s := load(t, "orders-down")
		s.Traces = nil
		addCheckout(s, 130, true, evidence.Span{Entity: "web", Name: "POST", Peer: "orders", Failed: true, Error: failure})

		cause := incidentIn(t, rca.Analyze(s, rca.Model{}), "orders").Diagnosis.Causes[0]
		assert.Equal(t, isDown, cause.Kind == knowledge.Down, failure)
	}
}
