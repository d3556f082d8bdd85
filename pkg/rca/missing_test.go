package rca_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/recovery"
)

// The requests of an outage stop in this window.
const outageStart = 120

// loadIdleEntry returns a snapshot in which the requests of web stop, although its metrics continue to arrive.
func loadIdleEntry(t *testing.T) *evidence.Snapshot {
	s := load(t, "web-down")
	s.Series = slices.DeleteFunc(s.Series, func(series evidence.Series) bool { return series.Entity == "web" && series.Source == evidence.Metrics })

	addStep(s, evidence.Series{Entity: "web", Source: evidence.Metrics, Signal: evidence.Items}, 1, 1)
	return s
}

func TestRequestsWithoutSpansAreHarmIfAScraperReportsThatTheirServiceStopped(t *testing.T) {
	s := loadIdleEntry(t)

	up := addStep(s, evidence.Series{Entity: "web", Source: evidence.Metrics, Name: "up"}, 1, 0)
	for w := range outageStart {
		up.Values[w] = 1
	}

	incidents := rca.Analyze(s, rca.Model{})
	require.Equal(t, []string{"web down"}, causesOf(incidents))
	assert.Equal(t, incident.Critical, incidents[0].Severity)
	assert.Equal(t, result.Likely, incidents[0].Diagnosis.Verdict)
	assert.Equal(t, windowTime(outageStart-1), incidents[0].Window.Fault.Start)
	assert.True(t, incidents[0].Ongoing)
}

func TestRequestsThatPileUpAreHanging(t *testing.T) {
	title := func(inProgress float64) string {
		s := loadIdleEntry(t)
		addStep(s, evidence.Series{Entity: "web", Source: evidence.Metrics, Name: "http.server.active_requests"}, 1, inProgress)

		for _, i := range rca.Analyze(s, rca.Model{}) {
			return i.Diagnosis.Causes[0].Title
		}
		return ""
	}

	assert.Equal(t, "Requests to web do not end", title(40))
	assert.NotContains(t, title(0), "do not end")
}

func TestEntryThatIsScaledToZeroIsNoOutage(t *testing.T) {
	s := load(t, "web-down")
	s.Changes = []evidence.Change{{Time: windowTime(outageStart - 1), Kind: evidence.Scale, Entity: "web", Reason: "ScalingReplicaSet"}}
	assert.Empty(t, rca.Analyze(s, rca.Model{}))
}

func TestRecoveryFromAnOutageIsVerifiedByItsRequests(t *testing.T) {
	// The requests resume in window 240.
	for _, c := range []struct {
		restart, end int
		want         recovery.State
	}{
		{restart: 240, end: 290, want: recovery.Recovered},
		{restart: 183, end: 243, want: recovery.Unstable},
		{restart: 180, end: 240, want: recovery.NotRecovered},
	} {
		// The copy shows that telemetry still arrives.
		s := withCopy(loadUntil(t, "web-down", c.end), loadUntil(t, "pay-slow", c.end))
		found := incidentIn(t, rca.Analyze(s, rca.Model{}), "web")
		assert.Equal(t, c.want, checkRecovery(s, found, c.restart), "until window %d", c.end)
	}
}

func TestEntryThatWasDeletedIsNoOutage(t *testing.T) {
	s := load(t, "web-down")
	s.Edits = []evidence.Edit{{Entity: "web", Edit: kube.Edit{Time: windowTime(outageStart - 1).UTC(), Object: objectOf("Deployment", "web"), Operation: kube.Deleted}}}

	assert.Empty(t, causesOf(rca.Analyze(s, rca.Model{})))
}

// earlierDays returns a checkpoint in which web had requests on each of some days, except in a pause. The pause is
// relative to the time of an outage.
func earlierDays(t *testing.T, days int, pauseStart, pauseEnd time.Duration) []byte {
	const day = 24 * time.Hour

	web := new(detect.Service)
	for lag := time.Duration(days) * day; lag > 0; lag -= day {
		for offset := -day / 2; offset < day/2; offset += time.Minute {
			if offset < pauseStart || offset >= pauseEnd {
				web.Traffic.Add(windowTime(outageStart).Add(offset-lag), time.Minute, 2)
			}
		}
	}

	state := detect.NewState()
	state.Time = ledgerStart
	state.Services["web"] = web

	checkpoint, err := state.Encode()
	require.NoError(t, err)
	return checkpoint
}

func TestAbsentRequestsAreComparedWithTheUsualPauses(t *testing.T) {
	for name, c := range map[string]struct {
		days                 int
		pauseStart, pauseEnd time.Duration
		// These tell whether a service that is running, and one that has stopped, have an incident.
		isAbsence, isOutage bool
	}{
		"new tenant":        {isAbsence: true, isOutage: true},
		"steady traffic":    {days: 3, isAbsence: true, isOutage: true},
		"closing time":      {days: 2, pauseEnd: 8 * time.Hour},
		"closes later":      {days: 2, pauseStart: 5 * time.Minute, pauseEnd: 8 * time.Hour},
		"second night":      {days: 1, pauseEnd: 8 * time.Hour, isAbsence: true, isOutage: true},
		"an hour too early": {days: 3, pauseStart: time.Hour, pauseEnd: 8 * time.Hour, isAbsence: true, isOutage: true},
		"usually brief":     {days: 3, pauseEnd: 2 * time.Minute, isAbsence: true, isOutage: true},
		"visit at night":    {days: 3, pauseStart: -4 * time.Hour, pauseEnd: 4 * time.Hour, isOutage: true},
		"after the night":   {days: 3, pauseStart: -8 * time.Hour, pauseEnd: -time.Hour, isAbsence: true, isOutage: true},
	} {
		t.Run(name, func(t *testing.T) {
			isMissing := func(s *evidence.Snapshot) bool {
				s.Checkpoint = earlierDays(t, c.days, c.pauseStart, c.pauseEnd)

				return slices.ContainsFunc(rca.Analyze(s, rca.Model{}), func(i rca.Incident) bool { return i.Episodes[0].Harm == "missing" })
			}

			assert.Equal(t, c.isAbsence, isMissing(loadIdleEntry(t)), "running")
			assert.Equal(t, c.isOutage, isMissing(load(t, "web-down")), "stopped")
		})
	}
}
