package rca_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
)

func TestCallsThatAreSlowFromOneInstanceAreItsFault(t *testing.T) {
	s := loadRange(t, "phases", windowRange(120, 240))

	// The traces replace the telemetry of the only instance.
	s.Traces = nil
	s.Series = nil

	for w := 180; w < 220; w++ {
		call := evidence.Span{Parent: -1, Entity: "orders", Instance: fmt.Sprint("orders-", w%2), Peer: database}
		call.Duration = time.Duration(5+1900*(w%2)) * time.Millisecond
		s.Traces = append(s.Traces, evidence.Trace{Start: windowTime(w), Spans: []evidence.Span{call}})
	}

	cause := incidentIn(t, rca.Analyze(s, rca.Model{}), "orders").Diagnosis.Causes[0]
	assert.Equal(t, []string{"orders-1"}, cause.Instances)
}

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
	assert.Contains(t, fmt.Sprint(found.Diagnosis.Causes[0].NextSteps), "which work is lost")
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
		"could not read block 7 of relation 16385":         database + " answers calls with an error",
		"connection refused":                               database + " is unavailable",
	} {
		s := load(t, "database-down")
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
		verdict result.Verdict
	}{
		"no change":              {want: "pay errors", verdict: result.Confirmed},
		"new client":             {changes: []evidence.Change{deployOf("web", 119)}, caller: "new", want: "web bad_deploy", verdict: result.Likely},
		"old client also fails":  {changes: []evidence.Change{deployOf("web", 119)}, caller: "old", want: "pay errors", verdict: result.Likely},
		"deploy after the onset": {changes: []evidence.Change{deployOf("web", 122)}, caller: "new", want: "pay errors", verdict: result.Likely},
		"both deployed":          {changes: []evidence.Change{deployOf("web", 119), deployOf("pay", 119)}, want: "pay bad_deploy", verdict: result.Likely},
	} {
		t.Run(name, func(t *testing.T) {
			s := load(t, "pay-fails")
			s.Changes = c.changes
			s.Traces = nil

			entityOf(t, s, "web").Instances = []evidence.Instance{{ID: "old", Version: "1"}, {ID: "new", Version: "2"}}
			addCheckout(s, 130, true, evidence.Span{Entity: "web", Instance: c.caller, Peer: "pay", Failed: true}, evidence.Span{Entity: "pay", Failed: true, Error: "no card"})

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
		verdict        result.Verdict
	}{
		"no rejection":    {want: "pay errors", verdict: result.Confirmed},
		"new rejection":   {during: "HTTP 403", want: "ads errors", verdict: result.Likely},
		"usual rejection": {before: "HTTP 404", during: "HTTP 404", want: "pay errors", verdict: result.Confirmed},
		"new callee":      {during: "HTTP 403", changes: []evidence.Change{deployOf("ads", 119)}, want: "ads bad_deploy", verdict: result.Likely},
		"new caller":      {during: "HTTP 403", changes: []evidence.Change{deployOf("pay", 119)}, want: "pay bad_deploy", verdict: result.Likely},
	} {
		t.Run(name, func(t *testing.T) {
			s := load(t, "pay-fails")
			s.Traces = nil
			s.Changes = c.changes
			addCheckout(s, 50, false, evidence.Span{Entity: "pay"}, evidence.Span{Entity: "pay", Peer: "ads", Error: c.before})
			addCheckout(s, 130, true, evidence.Span{Entity: "pay", Failed: true, Error: "no card"}, evidence.Span{Entity: "pay", Peer: "ads", Error: c.during})

			incidents := rca.Analyze(s, rca.Model{})
			require.Equal(t, []string{c.want}, causesOf(incidents))
			assert.Equal(t, c.verdict, incidents[0].Diagnosis.Verdict)
		})
	}
}

func TestConnectionErrorIsTheFaultOfAnUntracedServerUnlessItsAddressIsNew(t *testing.T) {
	s := load(t, "pay-fails")
	s.Traces = nil
	addCheckout(s, 130, true, evidence.Span{Entity: "pay", Failed: true, Error: "dial tcp 10.0.0.7:6379: connect: connection refused"})
	assert.Equal(t, []string{entity.Unidentified("pay", "") + " unavailable_dependency"}, causesOf(rca.Analyze(s, rca.Model{})))

	s.Changes = []evidence.Change{deployOf("pay", 119)}
	assert.Equal(t, []string{"pay bad_deploy"}, causesOf(rca.Analyze(s, rca.Model{})))

	s.Changes = nil
	s.Entities = append(s.Entities, evidence.Entity{ID: "redis@cache", Kind: evidence.Database})
	addStep(s, evidence.Series{Entity: "redis@cache", Source: evidence.Metrics, Name: "redis_up"}, 1, 0)
	assert.Equal(t, []string{"redis@cache unavailable_dependency"}, causesOf(rca.Analyze(s, rca.Model{})))

	s.Changes = []evidence.Change{deployOf("pay", 119)}
	assert.Equal(t, []string{"redis@cache unavailable_dependency"}, causesOf(rca.Analyze(s, rca.Model{})), "a deploy does not explain the state")
}

func TestRunningServiceWhoseCallsAreRefusedIsNotDown(t *testing.T) {
	diagnose := func(metric string) rca.Diagnosis {
		s := load(t, "orders-down")
		s.Series = nil
		s.Changes = nil

		addStep(s, evidence.Series{Entity: "orders", Source: evidence.Metrics, Name: metric}, 20, 20)
		return incidentIn(t, rca.Analyze(s, rca.Model{}), "orders").Diagnosis
	}

	d := diagnose("go.goroutine.count")
	assert.Equal(t, "orders is running, but the calls from web do not reach it", d.Causes[0].Title)
	assert.Equal(t, result.Inconclusive, d.Verdict)

	// The kubelet also reports a pod whose process has stopped.
	assert.Equal(t, "orders is down", diagnose("k8s.pod.memory.usage").Causes[0].Title)
}

func TestMetricsOfAServiceThatDoesNotAnswer(t *testing.T) {
	// diagnose adds a metric to the outage of orders. value returns -1 once it has ended.
	diagnose := func(name, unit string, value func(window int) float64, changes ...evidence.Change) rca.Diagnosis {
		s := load(t, "orders-down")
		s.Traces = nil
		s.Series = nil
		s.Changes = changes

		metric := evidence.Series{Entity: "orders", Source: evidence.Metrics, Name: name, Unit: unit}
		for w := 0; w < ledgerWindows && value(w) >= 0; w++ {
			metric.Times = append(metric.Times, windowTime(w))
			metric.Values = append(metric.Values, value(w))
		}

		s.Series = append(s.Series, metric)
		return incidentIn(t, rca.Analyze(s, rca.Model{}), "orders").Diagnosis
	}

	upUntil := func(end int) func(int) float64 {
		return func(window int) float64 { return float64(min(1, max(0, end-window))) }
	}

	assert.Equal(t, result.Confirmed, diagnose("up", "", upUntil(120)).Verdict)
	assert.Equal(t, result.Likely, diagnose("up", "", upUntil(ledgerWindows)).Verdict)

	newClient := evidence.Change{Time: windowTime(119), Kind: evidence.Scale, Entity: "web", Instance: "web-2"}
	assert.Equal(t, result.Inconclusive, diagnose("up", "", upUntil(ledgerWindows), newClient).Verdict)

	leak := func(window int) float64 {
		if window >= 119 {
			return -1
		}
		return 30e6 * float64(max(1, window-113))
	}

	assert.Contains(t, fmt.Sprint(diagnose("process.memory.usage", "By", leak).Causes[0].Evidence), "from 28.6 MiB to 143 MiB before its reports ended")
}

func TestCalleeWithWrongResultsIsASuspect(t *testing.T) {
	const typeError, parseError = "TypeError: rate is undefined", "SyntaxError: Unexpected end of JSON input"

	for name, tt := range map[string]struct {
		failure, instance string
		isDeployed        bool
		cause, rival      string
	}{
		"unchanged callee":          {failure: typeError, instance: "rates-1", cause: "pay errors"},
		"response is not decoded":   {failure: parseError, instance: "rates-1", cause: "pay errors", rival: "rates"},
		"only the new version":      {failure: typeError, instance: "rates-2", isDeployed: true, cause: "rates bad_deploy", rival: "pay"},
		"old version clears callee": {failure: typeError, instance: "rates-1", isDeployed: true, cause: "pay errors"},
	} {
		t.Run(name, func(t *testing.T) {
			s := load(t, "pay-fails")
			s.Traces = nil
			s.Edges = append(s.Edges, evidence.Edge{Caller: "pay", Callee: "rates"})
			s.Entities = append(s.Entities, evidence.Entity{ID: "rates", Kind: evidence.Service, Instances: []evidence.Instance{
				{ID: "rates-1", Version: "1", Seen: windowRange(0, 300)},
				{ID: "rates-2", Version: "2", Seen: windowRange(120, 300)},
			}})

			if tt.isDeployed {
				s.Changes = append(s.Changes, deployOf("rates", 120))
			}

			for w := 125; w < 150; w++ {
				addCheckout(s, w, true,
					evidence.Span{Entity: "pay", Name: "charge", Failed: true, Error: tt.failure},
					evidence.Span{Entity: "pay", Name: "GET", Peer: "rates"},
					evidence.Span{Entity: "rates", Instance: tt.instance, Name: "GET /rates"},
				)
			}

			found := rca.Analyze(s, rca.Model{})
			require.Equal(t, []string{tt.cause}, causesOf(found))

			assert.Equal(t, tt.rival, found[0].Diagnosis.Causes[0].OtherSuspect)
			assert.Equal(t, tt.rival == "", found[0].Diagnosis.Verdict == result.Confirmed)
		})
	}
}
