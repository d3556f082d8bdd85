package incidentview

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const denied = `password authentication failed for user "shop"`

func at(seconds int) *timestamppb.Timestamp {
	return timestamppb.New(time.Date(2027, 1, 2, 15, 0, seconds, 0, time.UTC))
}

// flow returns requests or calls of which none has failed or been slow in the baseline.
func flow(caller, id, route string, failed, total float64) *diagnosisv1.Flow {
	f := &diagnosisv1.Flow{
		EntityId: id, CallerId: caller, Route: route, Noun: "requests", Steady: failed == 0,
		Counts:         &diagnosisv1.FlowCounts{Total: total, Failed: failed, MeanSeconds: 0.03},
		BaselineCounts: &diagnosisv1.FlowCounts{Total: 10 * total, MeanSeconds: 0.03},
		Totals:         []float32{10, float32(total)}, Failed: []float32{0, float32(failed)}, Slow: []float32{0, 0},
	}

	if caller != "" {
		f.Noun = "calls"
	}
	if failed > 0 {
		f.Statuses = []string{"500"}
	}

	return f
}

func errorLogs(id, message string, count float64) *diagnosisv1.Fact {
	return &diagnosisv1.Fact{
		Kind: kindLog, Notable: true, EntityIds: []string{id}, Figure: &diagnosisv1.Figure{Value: count}, OnsetTime: at(0),
		Row: &diagnosisv1.FactRow{Entity: id, Signal: "Error logs", Quote: message, Before: "0", Now: fmt.Sprint(count), Tone: diagnosisv1.Tone_TONE_FAILED},
	}
}

// rotatedPassword returns an incident of web -> orders -> db in which db denies access.
func rotatedPassword() *diagnosisv1.Incident {
	terminated := errorLogs("db", "terminating connection", 12)
	terminated.Row.Signal = "New log line"
	terminated.Row.Tone = diagnosisv1.Tone_TONE_CHANGE

	return &diagnosisv1.Incident{
		StartTime: at(0), LastTime: at(60), ServiceIds: []string{"db", "orders", "web"}, Verdict: diagnosisv1.Verdict_VERDICT_LIKELY,
		Impact: &diagnosisv1.Impact{ServiceId: "web", Harm: "failed", Summary: "50 of 51 requests to web failed.", FailedRequests: 5000},
		Causes: []*diagnosisv1.Cause{{
			ServiceId: "db", Label: "db denies access", ErrorText: "PoolException: timeout: org.postgresql.util.PSQLException: " + denied,
			PropagationPath: []string{"db", "orders", "web"}, MissingWitness: "No span shows it. Trace the calls.",
			Steps:     []*diagnosisv1.NextStep{{Text: "Check the password. It may have changed."}, {Text: "No span shows it. Trace the calls."}},
			Witnesses: []*diagnosisv1.Witness{{Kind: diagnosisv1.WitnessKind_WITNESS_KIND_STATE, Statement: "db logs 7 errors."}},
		}},
		Difference: &diagnosisv1.Difference{
			Period: &diagnosisv1.Period{StartTime: at(0), EndTime: at(60)}, Baseline: []*diagnosisv1.Period{{StartTime: at(-615), EndTime: at(-15)}},
			Entities: []*diagnosisv1.ComparedEntity{{Id: "db", Name: "db", Kind: "database"}, {Id: "cache", Name: "cache", Kind: "database"}},
			Flows: []*diagnosisv1.Flow{
				flow("", "web", "", 92, 200), flow("", "web", "GET /cart", 30, 60), flow("", "web", "POST /orders", 61, 70),
				flow("", "web", "GET /favicon.ico", 1, 1), flow("web", "orders", "", 91, 130), flow("web", "cache", "", 0, 200),
			},
			Facts: []*diagnosisv1.Fact{
				errorLogs("mail", "template is deprecated", 5), errorLogs("orders", "FATAL: "+denied, 20), errorLogs("db", denied, 48),
				errorLogs("orders", "job failed: "+"FATAL: "+denied, 10), terminated,
				{Kind: kindEntry, Notable: true, EntityIds: []string{"web"}, Row: &diagnosisv1.FactRow{Now: "92 of 131"}},
			},
		},
	}
}

// linesOf returns the groups of a view as text.
func linesOf(v *diagnosisv1.IncidentView) (lines []string) {
	for _, g := range v.GetGroups() {
		for _, f := range g.GetFacts() {
			r := f.GetRow()
			line := fmt.Sprintf("%s: %s, %s [%s%s] %s -> %s", g.GetLabel(), r.GetEntity(), r.GetSignal(), r.GetDetail(), r.GetQuote(), r.GetBefore(), r.GetNow())

			lines = append(lines, line)
		}
	}

	return lines
}

func TestViewOfFailingRequests(t *testing.T) {
	i := rotatedPassword()
	v := Build(i)

	assert.True(t, proto.Equal(rotatedPassword(), i), "the incident must not change")

	assert.Equal(t, "46% of requests to web fail", v.GetImpact().GetTitle())
	assert.Equal(t, "Status 500 on POST /orders and 1 more route", v.GetImpact().GetDetail())
	assert.Equal(t, "92 of 200 requests failed", v.GetImpact().GetTotal())
	assert.Equal(t, "the last 10 healthy minutes", v.GetBaselineLabel())
	assert.Equal(t, []float32{10, 108}, v.GetChart().GetSucceeded())

	assert.Equal(t, "Likely cause", v.GetCertaintyLabel())
	assert.Equal(t, denied, v.GetCandidates()[0].GetError())
	assert.Equal(t, "Check the password", v.GetStep().GetTitle())
	assert.Equal(t, "No span shows it", v.GetReasons()[1].GetText())
	assert.NotContains(t, v.GetReasons()[0].GetText(), "7", "a witness has the figures of another period")

	assert.Equal(t, []string{
		"Changed: db, New log line [terminating connection] 0 -> 12",
		"Origin: db, Error logs [same error] 0 -> 48",
		"Effects: web, Failed requests [] 0 of 2,000 -> 92 of 200",
		"Effects: orders, Error logs [same error] 0 -> 30",
		"Effects: mail, Error logs [template is deprecated] 0 -> 5",
		"Still works: cache, Mean time of calls from web [200 calls, no new errors] 30 ms -> 30 ms",
	}, linesOf(v))

	var path []string
	for _, n := range v.GetPath() {
		path = append(path, strings.TrimSpace(n.GetFigure()+" "+n.GetCaption()+" "+n.GetEntity()))
	}

	assert.Equal(t, []string{"Clients", "92 of 200 requests fail web", "91 of 130 calls fail orders", "48 error logs, before 0 db"}, path)
}

func TestTitleOfTheImpact(t *testing.T) {
	slowDown := func(i *diagnosisv1.Incident, meanSeconds float64) {
		i.Impact.Harm = "slow"
		i.Difference.Flows = []*diagnosisv1.Flow{flow("", "web", "", 0, 200)}
		i.Difference.Flows[0].Counts = &diagnosisv1.FlowCounts{Total: 200, Slow: 20, MeanSeconds: meanSeconds}
	}

	for want, change := range map[string]func(*diagnosisv1.Incident){
		"46% of requests to web failed": func(i *diagnosisv1.Incident) { i.EndTime = at(60) },
		"46% of requests to web are rejected": func(i *diagnosisv1.Incident) {
			i.Difference.Flows[0].Statuses = []string{"429", "404"}
		},
		"87% of POST /orders requests fail": func(i *diagnosisv1.Incident) {
			i.Difference.Flows[0].Counts.Failed = 62
			i.Difference.Flows[1].Counts.Failed = 0
		},
		"100% of POST /orders requests fail": func(i *diagnosisv1.Incident) { // a restart has failed other requests too
			i.Difference.Flows[1].Counts.Failed = 21
			i.Difference.Flows[2].Counts.Failed = 70
		},
		"50% of GET /cart requests fail": func(i *diagnosisv1.Incident) {
			i.Impact.Operation = "POST /orders"
			i.HarmedOperations = []*diagnosisv1.HarmedOperation{{ServiceId: "web", Operation: "http get /cart", Importance: "critical"}}
		},
		"70% of calls from web to orders fail":        func(i *diagnosisv1.Incident) { i.Impact.Harm = "degraded" },
		"Requests to web take 1.9 s instead of 30 ms": func(i *diagnosisv1.Incident) { slowDown(i, 1.9) },
		"10% of requests to web are slow":             func(i *diagnosisv1.Incident) { slowDown(i, 0.04) },
		"50 of 51 requests to web failed":             func(i *diagnosisv1.Incident) { i.Difference.Flows = nil },
	} {
		i := rotatedPassword()
		change(i)

		assert.Equal(t, want, Build(i).GetImpact().GetTitle())
	}
}

func TestTotalOfAnIncidentThatOutlastsItsFacts(t *testing.T) {
	i := rotatedPassword()
	i.LastTime = at(7200)

	assert.Equal(t, "5,000 requests failed in all", Build(i).GetImpact().GetTotal())
}

func TestSummaryOfEffectsHasTheDirectionOfTraffic(t *testing.T) {
	i := rotatedPassword()
	i.Difference.Facts = nil

	// The baseline is ten times as long as the period.
	for id, count := range map[string]float64{"mail": 5, "search": 500} {
		i.Difference.Facts = append(i.Difference.Facts, &diagnosisv1.Fact{
			Kind: kindCount, Notable: true, EntityIds: []string{id},
			Figure: &diagnosisv1.Figure{Value: count}, BaselineFigure: &diagnosisv1.Figure{Value: 1000},
		})
	}

	summary := Build(i).GetGroups()[0].GetSummary()
	assert.Contains(t, summary, "mail has less traffic.")
	assert.Contains(t, summary, "search has more traffic.")
}

func TestStoppedCallsAreTheFigureOfStoppedWork(t *testing.T) {
	i := rotatedPassword()
	i.Impact = &diagnosisv1.Impact{Summary: "Background calls from web to cache have stopped."}
	i.HarmedOperations = []*diagnosisv1.HarmedOperation{{ServiceId: "web"}}
	i.Alerts = []*diagnosisv1.IncidentAlert{{ServiceId: "web", Kind: "stopped_work"}}
	i.Difference.Flows[5].Counts.Total = 0

	v := Build(i)
	assert.Equal(t, "Background calls from web to cache have stopped", v.GetImpact().GetTitle())
	assert.Equal(t, "200/min", v.GetImpact().GetFigures()[0].GetBefore())
	assert.Equal(t, "about 200 usual calls were missing", v.GetImpact().GetTotal())
	assert.Equal(t, "Calls from web to cache", v.GetChart().GetTitle())
}

func TestOnlyALikelyCauseGetsMoreThanACheck(t *testing.T) {
	i := rotatedPassword()
	i.Verdict = diagnosisv1.Verdict_VERDICT_INCONCLUSIVE
	i.Causes[0].Steps[0].Text = "Restart db."

	v := Build(i)
	assert.Equal(t, possible, v.GetCertainty())
	assert.NotContains(t, v.GetStep().GetTitle(), "Restart")

	i.Causes[0].Tied = true
	i.Causes[0].OtherSuspectId = "orders"
	i.Causes[0].MissingWitness = "Call db from another client. If that works, the fault is in orders."
	i.Causes = append(i.Causes, &diagnosisv1.Cause{ServiceId: "orders", Tied: true, Label: "orders returns errors"})

	v = Build(i)
	assert.Equal(t, twoCandidates, v.GetCertainty())
	assert.Equal(t, "Call db from another client", v.GetStep().GetTitle())
	assert.Contains(t, linesOf(v), "For B: orders, Error logs [FATAL: "+denied+"] 0 -> 30")
}

func TestOwnErrorOfTheCauseReplacesTheStatusOfItsCaller(t *testing.T) {
	i := rotatedPassword()
	i.Causes[0].ErrorText = "upstream returned status 500"

	assert.Equal(t, denied, Build(i).GetCandidates()[0].GetError())
}

func TestCohortHasOnlyShares(t *testing.T) {
	i := rotatedPassword()
	i.Causes[0].Cohort = &diagnosisv1.Cohort{Condition: "customer.id=globex", HarmedRequests: 54, Requests: 57, OtherRequests: 89}

	assert.Equal(t, "About 95% of requests with customer.id=globex are affected, and 0% of others.", Build(i).GetCohort())
}

func TestRollbackNamesBothVersions(t *testing.T) {
	i := rotatedPassword()
	i.Changes = []*diagnosisv1.Change{{ServiceId: "orders", Implicated: true, Version: "1.5.0", PreviousVersion: "1.4.0"}}
	i.Causes[0] = &diagnosisv1.Cause{
		Service: "orders", ServiceId: "orders", Kind: diagnosisv1.CauseKind_CAUSE_KIND_BAD_DEPLOY, Version: "1.5.0",
		Steps: []*diagnosisv1.NextStep{{Text: "Roll back orders. Then review the changes."}},
	}

	assert.Equal(t, "Roll back orders from 1.5.0 to 1.4.0", Build(i).GetStep().GetTitle())

	i.Changes = append(i.Changes, &diagnosisv1.Change{ServiceId: "orders", Time: at(55), Version: "1.4.0", PreviousVersion: "1.5.0"})
	assert.Empty(t, Build(i).GetEnding(), "the incident is open")

	i.State = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED
	assert.Equal(t, "the rollback of orders to 1.4.0", Build(i).GetEnding())
}

func TestCauseWithoutAStepHasNone(t *testing.T) {
	i := rotatedPassword()
	i.Causes[0].Steps = i.GetCauses()[0].GetSteps()[1:]
	assert.Nil(t, Build(i).GetStep())

	i.Causes[0].Frame = "rate (/app/tax.js:88)"
	assert.Equal(t, "Read the code at rate (/app/tax.js:88)", Build(i).GetStep().GetTitle())
}

func TestCorrectionReplacesTheCause(t *testing.T) {
	i := rotatedPassword()
	i.Feedback = &diagnosisv1.Feedback{Service: "mail", ServiceId: "mail", FaultType: "bad_config"}

	v := Build(i)
	assert.Equal(t, stated, v.GetCertainty())
	assert.Equal(t, "mail: bad config", v.GetCandidates()[0].GetTitle())
	assert.Equal(t, "Origin: mail, Error logs [template is deprecated] 0 -> 5", linesOf(v)[0])
	assert.Empty(t, v.GetReasons())
}

func TestLongPathOmitsItsMiddle(t *testing.T) {
	i := rotatedPassword()
	i.Causes[0].PropagationPath = []string{"db", "d", "c", "b", "orders", "web"}

	path := Build(i).GetPath()
	require.Len(t, path, maxNodes)
	assert.Equal(t, "c", path[2].GetEntity())
	assert.EqualValues(t, 2, path[2].GetOmitted())
	assert.EqualValues(t, 1, path[4].GetCandidate())
}

func TestIncidentsWithFewFieldsHaveAView(t *testing.T) {
	assert.Equal(t, unknown, Of(nil).GetCertainty())

	old := &diagnosisv1.Incident{
		Title:      `Requests fail in web: "boom"`,
		Difference: &diagnosisv1.Difference{Facts: []*diagnosisv1.Fact{{Notable: true, EntityIds: []string{"web"}, Text: "web logs 3 errors."}}},
	}

	v := Of(old)
	assert.Equal(t, "Requests fail in web", v.GetImpact().GetTitle())
	assert.Equal(t, []string{"Unexplained: web, web logs 3 errors []  -> "}, linesOf(v))

	blind := Of(&diagnosisv1.Incident{TelemetryLost: true, ServiceIds: []string{"web"}})
	assert.Equal(t, "Send a request to web", blind.GetStep().GetTitle())
}

func TestBriefViewHasNoSeries(t *testing.T) {
	v := Build(rotatedPassword())
	brief := Brief(v)

	assert.Nil(t, brief.GetChart())
	assert.Empty(t, brief.GetGroups())
	assert.Nil(t, brief.GetImpact().GetFigures()[0].GetSeries())
	assert.NotNil(t, v.GetImpact().GetFigures()[0].GetSeries())
}

func TestMergedLogsKeepAllTemplates(t *testing.T) {
	first, second := errorLogs("web", "the disk is full", 30), errorLogs("web", "save: the disk is full", 43)
	first.Source = &diagnosisv1.FactSource{TemplateId: "b"}
	second.Source = &diagnosisv1.FactSource{TemplateId: "c", TemplateIds: []string{"a", "c"}}

	merged := mergeLogs([]*diagnosisv1.Fact{first, second})
	require.Len(t, merged, 1)
	assert.Equal(t, []string{"a", "b", "c"}, merged[0].GetSource().GetTemplateIds())
}
