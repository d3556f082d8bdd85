package dispatch

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rules"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const warning = diagnosisv1.Severity_SEVERITY_WARNING

var start = time.Unix(1e9, 0)

func addAlert(i *diagnosisv1.Incident, operation string) {
	i.Alerts = append(i.Alerts, &diagnosisv1.IncidentAlert{ServiceId: "web", Operation: operation, OwnerId: "db", Kind: "failed", Severity: warning})
}

func newIncident() *diagnosisv1.Incident {
	i := &diagnosisv1.Incident{Id: "1", Title: "db is down", Severity: warning, State: diagnosisv1.IncidentState_INCIDENT_STATE_OPEN}
	i.View = &diagnosisv1.IncidentView{Impact: &diagnosisv1.ImpactView{Title: "db is down"}}
	addAlert(i, "GET /")

	return i
}

func TestAlertThatSaysNothingNewSendsNoMessage(t *testing.T) {
	beforePage := timestamppb.New(start.Add(-time.Second))

	for _, test := range []struct {
		name       string
		alert      *diagnosisv1.IncidentAlert
		wantSpread bool
	}{
		{name: "the failing route is also slow", alert: &diagnosisv1.IncidentAlert{Operation: "GET /", OwnerId: "db", Kind: "slow"}},
		{name: "it also fails in its own service", alert: &diagnosisv1.IncidentAlert{Operation: "GET /", OwnerId: "web", Kind: "failed"}},
		{name: "another route has failed since before the page", alert: &diagnosisv1.IncidentAlert{Operation: "GET /a", StartTime: beforePage}},
		{name: "the page has quoted its error", alert: &diagnosisv1.IncidentAlert{Operation: "GET /", Error: "java.io.IOException: pool 2 is empty"}},
		{
			name:  "another error of the route has passed",
			alert: &diagnosisv1.IncidentAlert{Operation: "GET /", Kind: "failed", Error: "refused", LastTime: timestamppb.New(start.Add(-passedTime))},
		},
		{name: "another route", alert: &diagnosisv1.IncidentAlert{Operation: "GET /a", OwnerId: "db", Kind: "failed"}, wantSpread: true},
		{name: "another entity", alert: &diagnosisv1.IncidentAlert{Operation: "GET /", OwnerId: "cache", Kind: "slow"}, wantSpread: true},
		{name: "another error", alert: &diagnosisv1.IncidentAlert{Operation: "GET /", OwnerId: "web", Kind: "failed", Error: "full"}, wantSpread: true},
	} {
		i := newIncident()
		i.View.Candidates = []*diagnosisv1.Candidate{{Title: "db", Error: "pool 1 is empty"}}
		Send(i, start, true)

		test.alert.ServiceId = "web"
		test.alert.Severity = warning
		i.Alerts = append(i.Alerts, test.alert)
		Send(i, start, true)

		require.Equal(t, test.wantSpread, Last(i).GetKind() == Spread, test.name)
		require.True(t, test.alert.GetAnnounced(), test.name)
	}
}

func TestFurtherAlertsShareOneMessage(t *testing.T) {
	i := newIncident()
	Send(i, start, false)

	addAlert(i, "GET /a")
	require.Equal(t, SpreadInterval, Send(i, start.Add(time.Second), false).Due.Sub(start))

	addAlert(i, "GET /b")
	Send(i, start.Add(SpreadInterval), false)

	require.Len(t, i.GetMessages(), 2)
	require.Equal(t, "Spreading: db is down · Also affected: web GET /a (failed in db); web GET /b (failed in db)", Last(i).GetText())
}

func TestUpdatesQuoteNewErrors(t *testing.T) {
	i := newIncident()
	Send(i, start, false)

	i.Alerts[0].Error = "disk full"
	i.Alerts[0].HasNewError = true

	Send(i, start.Add(SpreadInterval), false)
	require.Equal(t, "New error: db is down · Error: disk full", Last(i).GetText())

	addAlert(i, "GET /a")
	i.Alerts[1].Error = "timeout"

	Send(i, start.Add(time.Hour), false)
	require.Equal(t, "Spreading: db is down · Also affected: web GET /a (failed in db) · Error: timeout", Last(i).GetText())
	require.Len(t, i.GetMessages(), 3)

	i.State = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED

	Send(i, start.Add(time.Hour), false)
	require.Equal(t, "Resolved: db is down · Error: disk full; timeout", Last(i).GetText())
}

func TestWithheldAlertsHaveAReason(t *testing.T) {
	for want, edit := range map[string]func(*diagnosisv1.Incident){
		"the mute of ann: migration": func(i *diagnosisv1.Incident) { i.Mute = &diagnosisv1.Mute{Actor: "ann", Reason: "migration"} },
		"false alarm":                func(i *diagnosisv1.Incident) { i.Downgrade = &diagnosisv1.Downgrade{} },
		"importance is low": func(i *diagnosisv1.Incident) {
			i.HarmedOperations = []*diagnosisv1.HarmedOperation{{ServiceId: "web", Operation: "GET /", Importance: rules.Low}}
		},
	} {
		i := newIncident()
		edit(i)

		require.Contains(t, fmt.Sprint(Send(i, start, true).Withheld), want)
		require.False(t, i.GetAlerts()[0].GetAnnounced(), want)
	}
}

func TestFullLogRepeatsNoEscalation(t *testing.T) {
	i := newIncident()
	Send(i, start, true)

	i.Severity = diagnosisv1.Severity_SEVERITY_CRITICAL
	Send(i, start, true)

	for n := range 2 * maxMessages {
		addAlert(i, fmt.Sprint("GET /", n))
		Send(i, start, true)
		require.Equal(t, Spread, Last(i).GetKind())
	}

	require.Len(t, i.GetMessages(), maxMessages)
}

func answerWith(i *diagnosisv1.Incident, entity string) {
	i.SecondOpinion = &diagnosisv1.SecondOpinion{Answer: &diagnosisv1.ModelAnswer{Model: "small", Entity: entity, WhatHappened: "It is full."}}
}

func TestSecondOpinionFollowsAPageOncePerEntity(t *testing.T) {
	i := newIncident()
	i.Severity = info
	answerWith(i, "db")

	send := func() string {
		Send(i, start, false)
		SendOpinion(i, start)

		return fmt.Sprint(len(i.GetMessages()), " ", Last(i).GetText())
	}

	require.Contains(t, send(), "1 INFO")

	i.Severity = warning
	require.Equal(t, "3 Second opinion: db is down · The language model small answers: db · It is full.", send())
	require.Contains(t, send(), "3 Second opinion")

	answerWith(i, "")
	require.Contains(t, send(), "3 Second opinion")

	answerWith(i, "cache")
	i.Mute = new(diagnosisv1.Mute)
	require.Contains(t, send(), "3 Second opinion")

	i.Mute = nil
	require.Contains(t, send(), "4 Second opinion: db is down · The language model small answers: cache")

	// The answer about the first occurrence says nothing about the second.
	i.State = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED
	answerWith(i, "web")
	require.Contains(t, send(), "5 Resolved")

	i.State = diagnosisv1.IncidentState_INCIDENT_STATE_OPEN
	require.Contains(t, send(), "6 WARNING")

	i.SecondOpinion.Answer.Period = &diagnosisv1.Period{EndTime: timestamppb.New(start.Add(time.Minute))}
	require.Contains(t, send(), "7 Second opinion")
}

func TestNoAnswerChangesOtherMessages(t *testing.T) {
	changes := []func(i *diagnosisv1.Incident, n int){
		func(*diagnosisv1.Incident, int) {},
		func(i *diagnosisv1.Incident, n int) { addAlert(i, fmt.Sprint("GET /", n)) },
		func(i *diagnosisv1.Incident, n int) { i.Severity = info + diagnosisv1.Severity(n%3) },
		func(i *diagnosisv1.Incident, n int) { i.State = diagnosisv1.IncidentState(1 + n%2) },
		func(i *diagnosisv1.Incident, n int) { i.Causes = []*diagnosisv1.Cause{{ServiceId: fmt.Sprint(n % 3)}} },
	}

	otherMessages := func(i *diagnosisv1.Incident) (texts []string) {
		for _, m := range incidentreport.Messages(i) {
			if m.GetKind() != SecondOpinion || m.IsPage {
				texts = append(texts, fmt.Sprint(m.GetTime().GetSeconds(), m.Label(), m.GetText()))
			}
		}

		return texts
	}

	rapid.Check(t, func(t *rapid.T) {
		plain, advised := newIncident(), newIncident()

		for n := range 15 {
			now := start.Add(time.Duration(n) * 15 * time.Second)
			change := changes[rapid.IntRange(0, len(changes)-1).Draw(t, "change")]
			answerWith(advised, rapid.SampledFrom([]string{"", "db", "web"}).Draw(t, "entity"))

			change(plain, n)
			change(advised, n)
			require.Equal(t, Send(plain, now, false), Send(advised, now, false))

			SendOpinion(advised, now)
		}

		require.Equal(t, otherMessages(plain), otherMessages(advised))
	})
}
