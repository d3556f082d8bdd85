package query

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/incident"
)

const onset = evidence.Time(3_600_000)

// failures returns an alert for the requests to a route of web that fail in the work of owner for one minute.
func failures(route, owner string) *alert.Alert {
	return &alert.Alert{
		Subject: detect.Subject{
			Operation: detect.Operation{Class: detect.Entry, Service: "web", Name: route}, Harm: detect.Harm{Kind: detect.Failed, Owner: owner},
		},
		Blame: alert.Blame{ServiceID: "web", OwnerID: owner}, Severity: alert.Critical, Start: int64(onset), Last: int64(onset.Add(time.Minute)),
		Total: detect.Tally{Requests: 200, Harmed: 100}, Parts: []alert.Part{{Count: 100}},
	}
}

func incidentOf(alerts ...*alert.Alert) *Incident {
	return &Incident{Group: alerts, Time: onset.Add(time.Minute)}
}

func TestLagShiftsThePeriod(t *testing.T) {
	a := failures("GET /cart", "orders")
	a.Lag = 10 * time.Minute

	assert.Equal(t, onset.Add(-10*time.Minute), incidentOf(a).Query().Period.Start)
}

func TestEarlierEpisodeIsNoPartOfAReturn(t *testing.T) {
	earlier, returned := failures("GET /cart", "orders"), failures("GET /cart", "orders")
	earlier.Resolved = int64(onset.Add(2 * time.Minute))
	returned.Start = int64(onset.Add(10 * time.Minute))

	assert.Equal(t, incident.Group{returned}, LatestEpisode(incident.Group{earlier, returned}))
}

func TestEarlierLogDoesNotEndThePeriodBeforeTheFailures(t *testing.T) {
	log := failures("", "web")
	log.Kind = detect.NewErrorLog
	log.Start = int64(onset.Add(-55 * time.Second))

	failed := failures("GET /cart", "orders")
	i := Incident{Group: incident.Group{log, failed}, Time: onset.Add(25 * time.Second)}
	log.Last = int64(i.Time)
	failed.Last = int64(i.Time)

	assert.Equal(t, i.Time, i.Query().Period.End)
}

func TestQueryHasTheBadStatesOfOtherIncidents(t *testing.T) {
	down := &alert.Alert{Blame: alert.Blame{OwnerID: "db"}, Severity: alert.Notice, Start: int64(onset.Add(-time.Minute)), Statement: "db is down."}
	down.Class = detect.Entity
	down.Kind = detect.Kind(fact.Unreachable)

	i := incidentOf(failures("GET /cart", "orders"))
	i.Others = []incident.Group{{down}, {failures("GET /search", "search")}}

	q := i.Query()
	assert.Equal(t, []string{"orders", "web"}, q.Affected)
	assert.False(t, q.IncludesSystem, "another incident pages")
	assert.Equal(t, []diff.Condition{{Entity: "db", Symptom: fact.Unreachable, Source: fact.State, Start: down.Start, Text: "db is down.", IsNotice: true}}, q.Conditions)
}

func TestLatencyChartOmitsWindowsWithoutTimedRequests(t *testing.T) {
	a := failures("GET /cart", "orders")
	a.Kind = detect.Slow
	a.Points = []alert.Point{
		{Time: a.Start, Tally: detect.Tally{Requests: 20}},
		{Time: a.Last, Tally: detect.Tally{Requests: 20, Harmed: 10, Timed: 20, Seconds: 30}},
	}

	charts := incidentOf(a).Story("").Charts

	require.Len(t, charts, 1)
	assert.Equal(t, []evidence.Time{evidence.Time(a.Last)}, charts[0].Series.Times)
	assert.Equal(t, []float64{1.5}, charts[0].Series.Values)
}

func TestStoryNamesWhoIsHarmed(t *testing.T) {
	for kind, want := range map[detect.Kind]string{
		detect.Failed:      "",
		detect.StoppedWork: "The jobs of web.",
		detect.NewErrorLog: "web itself. No request is known to be harmed.",
	} {
		a := failures("reconcile", "web")
		a.Kind = kind

		assert.Equal(t, want, incidentOf(a).Story("").Party, kind)
	}
}
