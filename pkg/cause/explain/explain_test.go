package explain

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/summary"
)

const onset = evidence.Time(3_600_000)

// shop is a system in which web calls orders and search, and orders uses db.
type shop struct {
	Incident
	Comparison
	scene evidence.Snapshot
}

func newShop(alerts ...*alert.Alert) *shop {
	s := &shop{Incident: Incident{Group: alerts, Time: onset.Add(time.Minute)}}
	s.Entities = map[string]cause.Entity{
		"web":    {Kind: evidence.Service, IsTraced: true, Dependencies: []string{"orders", "search"}},
		"orders": {Kind: evidence.Service, IsTraced: true, Dependencies: []string{"db"}},
		"search": {Kind: evidence.Service, IsTraced: true},
		"db":     {Kind: evidence.Database},
	}

	return s
}

func (s *shop) explain() result.Diagnosis {
	return Explain(&s.Incident, &s.Comparison, &s.scene, cause.Model{})
}

func (s *shop) deploy(id, previous, version string, afterOnset time.Duration) {
	s.scene.Changes = append(s.scene.Changes, evidence.Change{
		Time: onset.Add(afterOnset), Kind: evidence.Deploy, Entity: id, Previous: previous, Version: version,
	})
}

// failures returns an alert for the requests to a route of web that fail in the work of owner.
func failures(route, owner string, count float64) *alert.Alert {
	part := alert.Part{Count: count}
	part.Role = summary.Request
	part.Message = summary.Message{Template: "out of stock", Text: "out of stock"}

	return &alert.Alert{
		Subject: detect.Subject{
			Operation: detect.Operation{Class: detect.Entry, Service: "web", Name: route}, Harm: detect.Harm{Kind: detect.Failed, Owner: owner},
		},
		Blame: alert.Blame{ServiceID: "web", OwnerID: owner}, Severity: alert.Critical, Start: int64(onset), Last: int64(onset.Add(time.Minute)),
		Total: detect.Tally{Requests: 2 * count, Harmed: count}, Parts: []alert.Part{part},
	}
}

func TestAlertNamesItsOwnerAndQuotesItsError(t *testing.T) {
	d := newShop(failures("GET /cart", "orders", 100)).explain()

	assert.Equal(t, `Requests fail in orders: "out of stock"`, d.Causes[0].Title)
	assert.Equal(t, []string{"orders", "web"}, d.Causes[0].Path)
}

func TestEachRequestCountsOnce(t *testing.T) {
	d := newShop(failures("GET /cart", "orders", 60), failures("POST /cart", "orders", 40), failures("", "orders", 100)).explain()

	require.Len(t, d.Facts.Facts, 1)
	assert.InDelta(t, 100, d.Facts.Facts[0].Harm, 0)
}

func TestLagShiftsThePeriod(t *testing.T) {
	a := failures("GET /cart", "orders", 100)
	a.Lag = 10 * time.Minute

	assert.Equal(t, onset.Add(-10*time.Minute), newShop(a).Incident.Query().Period.Start)
}

func TestBadStateOfAnotherIncidentExplainsTheHarm(t *testing.T) {
	full := &alert.Alert{Blame: alert.Blame{OwnerID: "db"}, Severity: alert.Warning, Start: int64(onset.Add(-time.Minute)), Statement: "db is down."}
	full.Class = detect.Entity
	full.Kind = detect.Kind(fact.Unreachable)

	s := newShop(failures("GET /cart", "orders", 100))
	s.Others = []incident.Group{{full}}

	assert.Equal(t, "db", s.explain().Causes[0].Entity)
}

func TestSimilarCandidatesAreTied(t *testing.T) {
	d := newShop(failures("GET /cart", "orders", 60), failures("GET /search", "search", 45)).explain()

	assert.Equal(t, result.Inconclusive, d.Verdict)
	require.Len(t, d.Causes, 2)
	assert.True(t, d.Causes[0].Tied)
	assert.True(t, d.Causes[1].Tied)
}

func TestConfirmedNeedsAControlFromTheTimeOfTheHarm(t *testing.T) {
	for isSequential, want := range map[bool]result.Verdict{false: result.Confirmed, true: result.Likely} {
		s := newShop(failures("GET /cart", "orders", 100))
		s.deploy("orders", "1", "2", 0)
		s.Facts = []*fact.Fact{{
			Source: fact.Spans, Symptom: fact.OwnErrors, Entity: "orders", Harm: 100, Strength: 1, Text: "100 requests fail.",
			Confined: "orders", Version: "2", IsSequential: isSequential,
		}}

		d := s.explain()
		assert.Equal(t, knowledge.BadDeploy, d.Causes[0].Kind)
		assert.Equal(t, want, d.Verdict)
	}
}

func TestRollbackDoesNotShiftTheBlame(t *testing.T) {
	for name, test := range map[string]struct {
		deploy, rollback time.Duration
		harmedVersions   []string
	}{
		"the rollback is nearer to the onset":    {deploy: -40 * time.Second, rollback: 5 * time.Second},
		"the restored version has the last harm": {deploy: -5 * time.Second, rollback: 40 * time.Second, harmedVersions: []string{"1", "2"}},
	} {
		s := newShop(failures("GET /cart", "orders", 100))
		s.deploy("orders", "1", "2", test.deploy)
		s.deploy("web", "7", "8", -2*time.Second)
		s.deploy("orders", "2", "1", test.rollback)
		s.Facts = []*fact.Fact{{
			Source: fact.Spans, Symptom: fact.OwnErrors, Entity: "orders", Harm: 100, Strength: 1, Text: "100 requests fail.", Versions: test.harmedVersions,
		}}

		first := s.explain().Causes[0]
		assert.Equal(t, "orders", first.Entity, name)
		assert.Equal(t, "2", first.Version, name)
	}
}

func TestChargeMovesToTheCallsThatHaveTheAddedTime(t *testing.T) {
	slow := failures("GET /cart", "orders", 100)
	slow.Kind = detect.Slow

	s := newShop(slow)
	s.Facts = []*fact.Fact{
		{Source: fact.Spans, Symptom: fact.CallLatency, Entity: "db", Caller: "orders", Harm: 90, Strength: 1, Text: "Queries are slow."},
		{Source: fact.Spans, Symptom: fact.SelfTime, Entity: "orders", Harm: 10, Strength: 1, Text: "orders is slower."},
	}

	assert.Equal(t, "Calls from orders to db are slow", s.explain().Causes[0].Title)
}

func TestRequestsThatHangWaitForAStoreWithLocks(t *testing.T) {
	hanging := failures("", "orders", 20)
	hanging.Class = detect.Request
	hanging.Kind = detect.Unfinished

	s := newShop(hanging)
	s.Facts = []*fact.Fact{
		{Source: fact.Spans, Symptom: fact.Working, Entity: "db", Caller: "orders", Strength: 1, Text: "Finished queries are fast."},
		{Source: fact.Metrics, Symptom: fact.HeldLocks, Entity: "db", Strength: 0.8, Text: "A table is locked.", Series: &evidence.Series{}},
	}

	assert.Equal(t, "db", s.explain().Causes[0].Entity)
}

func TestEarlierEpisodeIsNoPartOfAReturn(t *testing.T) {
	earlier, returned := failures("GET /cart", "orders", 100), failures("GET /cart", "orders", 50)
	earlier.Resolved = int64(onset.Add(2 * time.Minute))
	returned.Start = int64(onset.Add(10 * time.Minute))

	assert.Equal(t, incident.Group{returned}, LatestEpisode(incident.Group{earlier, returned}))
}

// failedCalls returns an alert for the requests to web that fail in the calls from client to owner.
func failedCalls(client, owner string, role summary.Role, message string, wait time.Duration) *alert.Alert {
	a := failures("GET /cart", owner, 100)
	a.ClientID = client
	a.Total.AddedSeconds = a.Total.Harmed * wait.Seconds()
	a.Parts[0].Role = role
	a.Parts[0].Message = summary.Message{Template: message, Text: message}

	return a
}

func TestFailedWaitForAConnectionBelongsToThePool(t *testing.T) {
	for message, want := range map[string]string{"timeout exceeded when trying to connect": "orders", "connection refused": "db"} {
		s := newShop(failedCalls("orders", "db", summary.Connect, message, 2*time.Second))
		assert.Equal(t, want, s.explain().Causes[0].Entity, message)
	}
}

func TestPoolTimeoutExplainsTheStoppedQueries(t *testing.T) {
	const message = "Timeout expired prior to obtaining a connection from the pool."

	s := newShop(failedCalls("", "orders", summary.Request, message, 15*time.Second))
	s.Facts = []*fact.Fact{{Source: fact.Spans, Symptom: fact.TrafficDown, Entity: "db", Caller: "orders", Strength: 0.9, Text: "Queries have stopped."}}

	first := s.explain().Causes[0]
	assert.Equal(t, "orders", first.Entity)
	assert.Equal(t, knowledge.PoolExhaustion, first.Kind)
}

func TestChargeFollowsCallsThatOutlastTheirCaller(t *testing.T) {
	s := newShop(failedCalls("web", "orders", summary.Call, "context deadline exceeded", time.Second))
	s.Facts = []*fact.Fact{{
		Source: fact.Spans, Symptom: fact.CallLatency, Entity: "db", Caller: "orders", Harm: 50, Strength: 1, Text: "Queries take 90 s.",
		Step: &diff.Step{Calls: 50, Harmed: 50, Seconds: 90},
	}}

	d := s.explain()
	assert.Equal(t, "db", d.Causes[0].Entity)
	assert.Equal(t, result.Likely, d.Verdict)
}

func TestCanceledCallsToASilentServiceAreNoQueueing(t *testing.T) {
	slow := failedCalls("web", "search", summary.Call, "", 4*time.Second)
	slow.Kind = detect.Slow

	s := newShop(slow)
	s.Facts = []*fact.Fact{
		{Source: fact.Spans, Symptom: fact.CallErrors, Entity: "search", Caller: "web", Harm: 100, Strength: 1, Quote: "context canceled"},
		{Source: fact.Spans, Symptom: fact.Transit, Entity: "search", Caller: "web", Harm: 100, Strength: 1},
		{Source: fact.Spans, Symptom: fact.TrafficDown, Entity: "search", Strength: 1},
		{Source: fact.Metrics, Symptom: fact.Silence, Entity: "search", Strength: 1},
	}

	assert.Equal(t, knowledge.Down, s.explain().Causes[0].Kind)
}

// measuredFailures returns an alert for the failures in the request metric of a service.
func measuredFailures(service string) *alert.Alert {
	a := failures("GET /cart", service, 100)
	a.Service = service
	a.ServiceID = service
	a.Metric = "http.server.request.duration"

	return a
}

func TestRequestMetricsLeadToTheDeepestHarmedService(t *testing.T) {
	s := newShop(measuredFailures("front"), measuredFailures("back"))
	s.Graph = alert.Graph{"front": {Uses: []string{"back"}}}

	d := s.explain()
	assert.Equal(t, "back", d.Causes[0].Entity)
	assert.Empty(t, d.Causes[0].Witnesses, "a metric charges nobody")
}

func TestRequestMetricImplicatesItsOnlyFailingVersion(t *testing.T) {
	a := measuredFailures("back")
	a.Points = []alert.Point{{Time: a.Last, Tally: a.Total}}

	s := newShop(a)
	s.deploy("back", "1", "2", -10*time.Minute)
	s.Facts = []*fact.Fact{{Source: fact.Metrics, Symptom: fact.Errors, Entity: "back", Strength: 1, Confined: "back", Version: "2"}}

	assert.Equal(t, knowledge.BadDeploy, s.explain().Causes[0].Kind)
}

func TestSilentReplicaIsNamedOnce(t *testing.T) {
	silent := &alert.Alert{Blame: alert.Blame{ServiceID: "search", OwnerID: "search"}, Severity: alert.Warning, Start: int64(onset)}
	silent.Operation = detect.Operation{Class: detect.Entity, Service: "search", Name: "search-pod-a"}
	silent.Kind = detect.SilentReplica

	s := newShop(silent)
	s.Instances = map[string]string{"search-pod-a": "a"}
	s.scene.Entities = []evidence.Entity{{ID: "search", Instances: []evidence.Instance{{ID: "a"}, {ID: "b"}}}}
	s.Facts = []*fact.Fact{{Source: fact.Metrics, Symptom: fact.Silence, Entity: "search", Strength: 1, Confined: "search", Replica: "a"}}

	assert.Equal(t, []string{"a"}, s.explain().Causes[0].Instances)
}

func TestEarlierLogDoesNotEndThePeriodBeforeTheFailures(t *testing.T) {
	log := failures("", "web", 10)
	log.Kind = detect.NewErrorLog
	log.Start = int64(onset.Add(-55 * time.Second))

	failed := failures("GET /cart", "orders", 100)
	i := Incident{Group: incident.Group{log, failed}, Time: onset.Add(25 * time.Second)}
	log.Last = int64(i.Time)
	failed.Last = int64(i.Time)

	assert.Equal(t, i.Time, i.Query().Period.End)
}

func TestTimeoutsWithinTheUsualTimeBelongToTheCaller(t *testing.T) {
	const timeout = "context deadline exceeded"

	failing := failedCalls("web", "search", summary.Call, timeout, 0)
	failing.Class = detect.Call
	failing.Kind = detect.FailingWork
	failing.Points = []alert.Point{{Time: failing.Last, Tally: failing.Total}}

	slow := failures("GET /search", "search", 100)
	slow.Kind = detect.Slow

	for _, test := range []struct {
		name     string
		alert    *alert.Alert
		quote    string
		isEarly  bool
		hangs    bool
		wantID   string
		wantKind knowledge.Kind
	}{
		{name: "calls fail", alert: failing, quote: timeout, isEarly: true, wantID: "web", wantKind: knowledge.RetryStorm},
		{name: "retries delay the requests", alert: slow, quote: timeout, isEarly: true, wantID: "web", wantKind: knowledge.RetryStorm},
		{name: "the callee is slower", alert: failing, quote: timeout, wantID: "search"},
		{name: "requests hang in the callee", alert: failing, quote: timeout, isEarly: true, hangs: true, wantID: "search"},
		{name: "the error is no timeout", alert: failing, quote: "unexpected EOF", isEarly: true, wantID: "search"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newShop(test.alert)
			s.Facts = []*fact.Fact{
				{Source: fact.Spans, Symptom: fact.CallErrors, Entity: "search", Caller: "web", Harm: 700, Strength: 1, Quote: test.quote, IsEarly: test.isEarly},
				{Source: fact.Spans, Symptom: fact.MoreCalls, Entity: "web", Harm: 2, Strength: 0.6, Text: "Each request makes 8 calls."},
			}

			if test.hangs {
				s.Facts = append(s.Facts, &fact.Fact{Source: fact.Spans, Symptom: fact.Unfinished, Entity: "search", Harm: 700, Strength: 1})
			}

			first := s.explain().Causes[0]
			require.Equal(t, test.wantID, first.Entity)

			if test.wantKind != "" {
				assert.Equal(t, test.wantKind, first.Kind)
				assert.Equal(t, "Calls from web to search time out", first.Title)
				assert.Contains(t, first.Explanation, "web overloads search with retries")
			}
		})
	}
}

func TestFailingCallsHaveAChart(t *testing.T) {
	a := failedCalls("orders", "db", summary.Call, "connection refused", 0)
	a.Class = detect.Call
	a.Kind = detect.FailingWork
	a.Points = []alert.Point{{Time: a.Last, Tally: a.Total}}

	assert.NotNil(t, newShop(a).explain().Causes[0].Evidence[0].Series)
}

func TestLatencyChartOmitsWindowsWithoutTimedRequests(t *testing.T) {
	a := failures("GET /cart", "orders", 10)
	a.Kind = detect.Slow
	a.Points = []alert.Point{
		{Time: a.Start, Tally: detect.Tally{Requests: 20}},
		{Time: a.Last, Tally: detect.Tally{Requests: 20, Harmed: 10, Timed: 20, Seconds: 30}},
	}

	series := seriesOf(a)

	require.NotNil(t, series)
	assert.Equal(t, []evidence.Time{evidence.Time(a.Last)}, series.Times)
	assert.Equal(t, []float64{1.5}, series.Values)
}

func TestSilentReplicaNeedsHarmOfItsService(t *testing.T) {
	failedCalls := measuredFailures("front")
	failedCalls.Class = detect.Call
	failedCalls.OwnerID = "back"

	for _, test := range []struct {
		name, replica string
		alerts        []*alert.Alert
		isClear       bool
	}{
		{name: "the other replicas work", replica: "a"},
		{name: "calls to the service fail", replica: "a", alerts: []*alert.Alert{failedCalls}, isClear: true},
		{name: "the whole service is silent", isClear: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newShop(append(test.alerts, measuredFailures("front"))...)
			s.Entities["back"] = cause.Entity{Kind: evidence.Service}
			s.Graph = alert.Graph{"front": {Uses: []string{"back"}}}
			s.Facts = []*fact.Fact{{Source: fact.Metrics, Symptom: fact.Silence, Entity: "back", Strength: 1, Replica: test.replica}}

			facts := s.explain().Facts.Facts
			assert.Equal(t, test.isClear, facts[len(facts)-1].IsClear())
		})
	}
}

func TestStatementsNameOnlyTheHarmedWork(t *testing.T) {
	ofWeb := func(class detect.Class, kind detect.Kind, flags summary.Flags) *alert.Alert {
		a := failures("reconcile", "web", 18)
		a.Class = class
		a.Kind = kind
		a.Parts[0].Service = "web"
		a.Parts[0].Flags = flags

		return a
	}

	for _, test := range []struct {
		name                                  string
		alert                                 *alert.Alert
		wantTitle, wantExplanation, wantParty string
	}{
		{
			name: "requests fail", alert: ofWeb(detect.Entry, detect.Failed, 0),
			wantTitle:       `Requests fail in web: "out of stock"`,
			wantExplanation: "web returns errors. 18 harmed requests to web (reconcile) lead to the work of web.",
			wantParty:       "The callers of web.",
		},
		{
			name: "jobs fail", alert: ofWeb(detect.Entry, detect.Failed, summary.Background),
			wantTitle:       `Jobs fail in web: "out of stock"`,
			wantExplanation: "web returns errors. 18 harmed jobs of web (reconcile) lead to the work of web.",
			wantParty:       "The jobs of web.",
		},
		{
			name: "jobs have stopped", alert: ofWeb(detect.Job, detect.StoppedWork, 0),
			wantTitle:       "web runs fewer jobs than usual",
			wantExplanation: "The fault is in web. web runs fewer jobs than usual.",
			wantParty:       "The jobs of web.",
		},
		{
			name: "only a log has errors", alert: ofWeb(detect.Entity, detect.NewErrorLog, 0),
			wantTitle:       "web logs new errors",
			wantExplanation: "web logs new errors.",
			wantParty:       "web itself. No request is known to be harmed.",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newShop(test.alert)
			s.Impact = "Something is harmed."

			first := s.explain().Causes[0]
			assert.Equal(t, test.wantTitle, first.Title)
			assert.Equal(t, test.wantExplanation, first.Explanation)
			assert.Equal(t, test.wantParty, first.Why[0].Answer)
		})
	}
}

func TestReplicaThatFallsSilentWithTheHarmOfACallerIsASuspect(t *testing.T) {
	s := newShop(measuredFailures("front"))
	s.Entities["back"] = cause.Entity{Kind: evidence.Service}
	s.Graph = alert.Graph{"front": {Uses: []string{"back"}}}
	s.Facts = []*fact.Fact{{Source: fact.Metrics, Symptom: fact.Silence, Entity: "back", Strength: 1, Replica: "a", Onset: onset.Add(-time.Minute)}}

	d := s.explain()
	assert.Equal(t, result.Inconclusive, d.Verdict)
	require.Len(t, d.Causes, 2)
	assert.ElementsMatch(t, []string{"back", "front"}, []string{d.Causes[0].Entity, d.Causes[1].Entity})
}

func TestCauseChangesOnlyForAClearlyMoreProbableOne(t *testing.T) {
	for harm, want := range map[float64]string{60: "search", 600: "orders"} {
		s := newShop(failures("GET /cart", "orders", harm), failures("GET /search", "search", 45))
		s.Previous = "search"

		assert.Equal(t, want, s.explain().Causes[0].Entity)
	}
}

func TestReplicaWithoutSpansIsDownOnlyWithAWitness(t *testing.T) {
	refused := &fact.Fact{Source: fact.Spans, Symptom: fact.Unanswered, Entity: "orders", Caller: "web", Harm: 100, Strength: 1, Text: "Calls fail."}

	for name, test := range map[string]struct {
		mayBeIdle bool
		others    []*fact.Fact
		want      []string
	}{
		"only its spans stop":  {mayBeIdle: true},
		"its metrics stop too": {want: []string{"b"}},
		"calls get no answer":  {mayBeIdle: true, others: []*fact.Fact{refused}, want: []string{"b"}},
	} {
		s := newShop(failures("GET /cart", "orders", 100))
		s.Facts = append(test.others, &fact.Fact{
			Source: fact.Metrics, Symptom: fact.Silence, Entity: "orders", Confined: "orders", Replica: "b", Strength: 1,
			MayBeIdle: test.mayBeIdle, Text: "b sends no spans.",
		})

		assert.Equal(t, test.want, s.explain().Causes[0].Instances, name)
	}
}

func TestVersionThatNoLongerRunsIsNoCause(t *testing.T) {
	lasting := failures("GET /cart", "orders", 100)
	lasting.Last = int64(onset.Add(5 * time.Minute))

	s := newShop(lasting)
	s.Time = evidence.Time(lasting.Last)
	s.deploy("orders", "1", "2", -5*time.Second)
	require.Equal(t, "2", s.explain().Causes[0].Version)

	s.deploy("orders", "2", "1", time.Minute)
	assert.NotEqual(t, knowledge.BadDeploy, s.explain().Causes[0].Kind)
}

func TestDeployThatReplacesABlamedVersionIsNoCause(t *testing.T) {
	s := newShop(failures("GET /cart", "orders", 100))
	s.deploy("orders", "2", "1", -5*time.Second)
	require.Equal(t, knowledge.BadDeploy, s.explain().Causes[0].Kind)

	s.Blamed = []Version{{Entity: "orders", Name: "2"}}
	assert.NotEqual(t, knowledge.BadDeploy, s.explain().Causes[0].Kind)
}
