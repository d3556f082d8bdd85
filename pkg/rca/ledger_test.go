package rca_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/recovery"
)

func TestDiagnosisOfARangeGivesTheAnswersOfItsIncidents(t *testing.T) {
	s := load(t, "several-faults")
	incidents := rca.Analyze(s, rca.Model{})
	late := evidence.Range{Start: windowTime(149), End: s.Range.End}

	d := rca.Diagnose(s, late, "", rca.Model{})
	assert.Equal(t, incidentIn(t, incidents, database).Diagnosis.Causes, d.Causes, "the most severe fault")
	assert.NotEmpty(t, d.Health)
	require.Len(t, d.Concurrent, 1)
	assert.Equal(t, "ads", d.Concurrent[0].Causes[0].Entity)

	assert.Equal(t, "ads", rca.Diagnose(s, late, "ads", rca.Model{}).Causes[0].Entity)
	assert.Empty(t, rca.Diagnose(s, windowRange(120, 145), "", rca.Model{}).Causes)
}

func TestStoryDescribesTheHarmOfItsTime(t *testing.T) {
	s := loadUntil(t, "several-faults", 108)

	assert.Equal(t, knowledge.Errors, rca.Diagnose(s, windowRange(49, 79), "", rca.Model{}).Causes[0].Kind)
	assert.Equal(t, knowledge.SlowCode, rca.Diagnose(s, windowRange(88, 108), "", rca.Model{}).Causes[0].Kind)
}

func TestRequestsThatFailBeforeRoutingAreHarm(t *testing.T) {
	unrouted := entryOf(t, loadRange(t, "pay-fails", windowRange(121, ledgerWindows)), "POST /checkout")
	unrouted.Operation = "POST"

	s := loadHealthy(t)
	s.Entries = slices.Insert(s.Entries, len(s.Entries)-1, *unrouted)
	assert.Equal(t, incident.Critical, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Severity)
}

func TestUnsampledMetricsDecideTheShareOfFailures(t *testing.T) {
	s := load(t, "pay-fails")
	assert.Equal(t, incident.Critical, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Severity)

	// The spans have all failures, but few of the successful requests.
	for status, rates := range map[string][2]float64{"200": {800, 798}, "500": {0, 2}} {
		addStep(s, evidence.Series{
			Entity: "web", Source: evidence.Metrics, Name: "caddy_http_request_duration_seconds_count", Rate: true,
			Attributes: map[string]string{"code": status},
		}, rates[0], rates[1])
	}

	assert.Equal(t, incident.Info, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Severity)
}

func TestFailingRequestMetricPagesOnceWhateverSpansShow(t *testing.T) {
	for cause, s := range map[string]*evidence.Snapshot{"web": loadHealthy(t), "pay": load(t, "pay-fails")} {
		for status, rates := range map[string][2]float64{"200": {3, 1}, "500": {0, 2}} {
			addStep(s, evidence.Series{
				Entity: "web", Source: evidence.Metrics, Name: "caddy_http_request_duration_seconds_count", Rate: true,
				Attributes: map[string]string{"code": status},
			}, rates[0], rates[1])
		}

		incidents := rca.Analyze(s, rca.Model{})
		require.Len(t, incidents, 1, cause)
		assert.Equal(t, incident.Critical, incidentIn(t, incidents, cause).Severity)
	}
}

func TestMetricDoesNotCountTheRequestsBeforeAFault(t *testing.T) {
	const (
		windowsPerExport = 12
		end              = 124
	)

	// The last export covers the 4 windows of the fault and 8 earlier ones.
	s := loadUntil(t, "pay-fails", end)
	want := incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Impact

	for status, rates := range map[string][2]float64{"200": {3, 2.3}, "500": {0, 0.7}} {
		requests := evidence.Series{
			Entity: "web", Source: evidence.Metrics, Name: "caddy_http_request_duration_seconds_count", Rate: true,
			Attributes: map[string]string{"code": status},
		}

		for w := (end - 1) % windowsPerExport; w < end; w += windowsPerExport {
			requests.Times = append(requests.Times, windowTime(w))
			requests.Values = append(requests.Values, rates[0])
		}

		requests.Values[len(requests.Values)-1] = rates[1]
		s.Series = append(s.Series, requests)
	}

	assert.Equal(t, want, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay").Impact)
}

func TestRecurrenceAfterAManualResolutionIsANewIncident(t *testing.T) {
	s := loadUntil(t, "bursts", 170)
	first := evidence.Window{Fault: windowRange(100, 106), Baseline: []evidence.Range{windowRange(0, 99)}}

	assert.Len(t, rca.Analyze(s, rca.Model{}, incident.Known{Window: first}), 1)
	assert.Len(t, rca.Analyze(s, rca.Model{}, incident.Known{Window: first, Dismissed: windowTime(108)}), 2)
}

func TestMessagesThatLoseTheirContextAreNoBacklog(t *testing.T) {
	const from, to = 240, 264

	for isLate, want := range map[bool][]string{false: nil, true: {"mailer consumer_lag"}} {
		s := loadUntil(t, "consumer-stops", to)
		s.Traces = nil

		for w := range to {
			start := windowTime(w).Add(-time.Second)
			request := evidence.Span{Parent: -1, Entity: "web", Name: "POST /checkout", Kind: int(otlp.KindServer)}
			s.Traces = append(s.Traces, evidence.Trace{Start: start, Weight: 10, Spans: []evidence.Span{request}})

			if w >= from {
				consumer := evidence.Span{Parent: -1, Entity: "mailer", Name: "process", Kind: int(otlp.KindConsumer), Orphan: isLate}
				s.Traces = append(s.Traces, evidence.Trace{Start: start, Weight: 10, Spans: []evidence.Span{consumer}})
			}
		}

		assert.Equal(t, want, causesOf(rca.Analyze(s, rca.Model{})))
	}
}

func TestRecoveryIsVerifiedByTheShareOfTheOwner(t *testing.T) {
	for name, c := range map[string]struct {
		snapshot, owner string
		// These are windows.
		action, end int
		want        recovery.State
	}{
		"failures end":        {snapshot: "pay-fails", owner: "pay", action: 240, end: 290, want: recovery.Recovered},
		"failures continue":   {snapshot: "pay-fails", owner: "pay", action: 180, end: 240, want: recovery.NotRecovered},
		"messages wait":       {snapshot: "consumer-stops", owner: "mailer", action: 265, end: 298, want: recovery.NotRecovered},
		"messages flow":       {snapshot: "consumer-stops", owner: "indexer", action: 316, end: 355, want: recovery.Recovered},
		"another owner fails": {snapshot: "bursts", owner: "orders", action: 216, end: 270, want: recovery.Recovered},
	} {
		t.Run(name, func(t *testing.T) {
			s := loadUntil(t, c.snapshot, c.end)
			found := incidentIn(t, rca.Analyze(s, rca.Model{}), c.owner)

			assert.Equal(t, c.want, checkRecovery(s, found, c.action))
		})
	}
}

func TestIncidentStaysOpenBetweenBursts(t *testing.T) {
	isOngoing := func(end int) bool {
		return incidentIn(t, rca.Analyze(loadUntil(t, "bursts", end), rca.Model{}), "pay").Ongoing
	}

	assert.True(t, isOngoing(116), "50 s after the first burst")
	assert.True(t, isOngoing(142), "50 s after the second burst")
	assert.False(t, isOngoing(200), "340 s after the second burst")
}

func TestCallsOfAServerOutsideItsRequestsPageNobody(t *testing.T) {
	s := load(t, "orders-down")
	entryOf(t, s, "POST /checkout").Kind = otlp.KindClient

	// The silence of orders is an alert of its own.
	runs := rca.DetectInLedger(s).Runs
	require.Len(t, runs, 1)
	assert.Equal(t, incident.Info, runs[0].Severity)
	assert.Contains(t, runs[0].Impact.String(), "background calls from web")
}
