package loop

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/tenant"
)

// The fault of these tests fails 10 requests in each of its 12 windows.
const (
	faultStart     = 4 * time.Minute
	faultEnd       = 5 * time.Minute
	failedRequests = 120
)

func isInFault(at time.Duration) bool { return faultStart < at && at <= faultEnd }

// sendFault sends one window of the service api, which has the fault.
func (c *client) sendFault(at time.Duration) { c.sendRequests("api", at, isInFault(at)) }

func (c *client) sendHealthy(at time.Duration) { c.sendRequests("web", at, false) }

// requireFault checks that the only alert has counted each failed request once.
func (c *client) requireFault() *alert.Alert {
	c.t.Helper()

	a := c.onlyAlert()
	require.Equal(c.t, detect.Failed, a.Kind)
	require.Equal(c.t, "api", a.OwnerID)
	require.InDelta(c.t, failedRequests, a.Total.Harmed, 0.01)

	return a
}

func TestEachWindowIsJudgedOnce(t *testing.T) {
	c := newSystem(t)

	c.run(9*time.Minute, c.sendFault)
	c.run(10*time.Minute, nil)
	c.acknowledge(c.read())

	assert.EqualValues(t, 9*time.Minute/eventtime.Step, c.judged.total)
	assert.False(t, c.requireFault().IsFiring())
}

func TestLateRowsCountOnce(t *testing.T) {
	c := newSystem(t)

	// Every third window of the service arrives 30 s late.
	c.run(10*time.Minute, func(at time.Duration) {
		c.sendHealthy(at)

		if at%(15*time.Second) != 0 {
			c.sendFault(at)
		} else if at > 30*time.Second {
			c.sendFault(at - 30*time.Second)
		}
	})

	c.requireFault()
}

func TestSenderWithOffsetFiresOneAlert(t *testing.T) {
	for name, lag := range map[string]time.Duration{"steadily late": 2 * time.Minute, "clock is ahead": -3 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			c := newSystem(t)

			c.run(15*time.Minute, func(at time.Duration) {
				c.sendHealthy(at)
				c.sendRequests("api", at-lag, isInFault(at))
			})

			a := c.requireFault()
			assert.Less(t, a.Fired, millis(faultEnd))
			assert.InDelta(t, lag.Seconds(), a.Lag.Seconds(), 15)
		})
	}
}

func TestRowsOfClockThatIsAheadAreNotCountedAgainAfterRestart(t *testing.T) {
	c := newSystem(t)

	send := func(at time.Duration) {
		c.sendHealthy(at)
		c.sendRequests("api", at+3*time.Minute, isInFault(at))
	}

	c.run(faultEnd+time.Minute, send)
	require.NoError(t, c.Close())
	c.start()
	c.run(15*time.Minute, send)

	c.requireFault()
}

func TestAlertKeepsItsIDAcrossCrash(t *testing.T) {
	c := newSystem(t)

	c.run(faultStart+50*time.Second, c.sendFault)
	fired := c.onlyAlert()

	c.start()
	c.run(10*time.Minute, c.sendFault)

	resolved := c.requireFault()
	assert.Equal(t, fired.ID, resolved.ID)
	assert.False(t, resolved.IsFiring())
}

func TestUnacknowledgedUpdatesAreRepeated(t *testing.T) {
	c := newSystem(t)
	c.run(faultStart, c.sendFault)

	for c.now < faultEnd {
		c.now += eventtime.Step
		c.sendFault(c.now)
	}

	first := c.read()
	require.NotEmpty(t, first)

	// The time for which they wait makes them later.
	c.now += time.Minute

	for i := range first {
		first[i].delay += time.Minute
	}

	assert.Equal(t, first, c.read())

	c.start()
	assert.Equal(t, first, c.read())

	c.acknowledge(first[:1])
	assert.Equal(t, first[1:], c.read())
}

func TestBacklogIsLiveAndHasItsDelay(t *testing.T) {
	c := newSystem(t)
	c.run(faultStart, c.sendFault)

	// Triflow accepts the telemetry of five minutes, and stores it only then.
	c.run(faultStart+5*time.Minute, func(at time.Duration) {
		c.backlog = at - faultStart
		c.lag = c.backlog
	})
	require.Empty(t, c.updates)

	for at := faultStart + eventtime.Step; at <= c.now; at += eventtime.Step {
		c.sendFault(at)
	}

	c.backlog = 0
	c.lag = 0
	c.follow()

	a := c.requireFault()
	assert.True(t, c.updates[0].isLive)
	assert.InDelta(t, millis(c.now)-a.Fired, c.updates[0].delay.Milliseconds(), 15_000)
}

func TestBackfillIsNotLive(t *testing.T) {
	c := newSystem(t)
	c.now = 3 * time.Hour

	// Each second stores one minute.
	for at := eventtime.Step; at <= 10*time.Minute; at += eventtime.Step {
		c.sendFault(at)

		if at%time.Minute == 0 {
			c.now += time.Second
			c.lag = c.now - at
			c.follow()
		}
	}

	c.run(c.now+10*time.Minute, nil)
	c.requireFault()

	for _, u := range c.updates {
		assert.False(t, u.isLive)
		assert.Zero(t, u.delay)
	}
}

func TestOutageOfAllTelemetryFiresOnce(t *testing.T) {
	c := newSystem(t)

	c.run(5*time.Minute, c.sendHealthy)
	c.run(6*time.Minute, nil)
	require.Empty(t, c.alerts())

	// The loop is released and loaded again meanwhile.
	c.run(30*time.Minute, nil)

	a := c.onlyAlert()
	assert.Equal(t, detect.LostTelemetry, a.Kind)
	assert.Equal(t, alert.Warning, a.Severity)
	assert.True(t, a.IsFiring())

	c.run(35*time.Minute, c.sendHealthy)
	assert.False(t, c.onlyAlert().IsFiring())
}

func TestTenantsAreSeparate(t *testing.T) {
	c := newSystem(t)
	other := c.tenant("other")

	c.run(6*time.Minute, func(at time.Duration) {
		c.sendFault(at)
		other.sendRequests("api", at, false)
	})

	c.requireFault()
	assert.Empty(t, other.updates)
}

func TestIdleTenantReleasesItsStateAndKeepsItsProfile(t *testing.T) {
	c := newSystem(t)

	// Telemetry that has not been steady for long raises no outage.
	c.run(2*time.Minute, c.sendFault)
	c.run(30*time.Minute, nil)

	l := c.loopOf(tenant.Default)
	assert.Nil(t, l.state)
	assert.Zero(t, l.reader)

	c.run(32*time.Minute, func(at time.Duration) { c.sendRequests("api", at, true) })
	assert.Equal(t, detect.Failed, c.onlyAlert().Kind)
}

func TestRecordingOlderThanTheLiveTelemetryIsJudgedOnce(t *testing.T) {
	const age = 48 * time.Hour

	c := newSystem(t)
	c.run(2*time.Minute, c.sendHealthy)

	// The recording is longer than one read, and ends during a second fault.
	for at := eventtime.Step; at <= 25*time.Minute; at += eventtime.Step {
		c.sendRequests("api", at-age, isInFault(at) || at > 24*time.Minute)
	}

	c.run(2*time.Minute+backfillQuietTime+eventtime.Step, c.sendHealthy)
	c.start()
	c.run(5*time.Minute, c.sendHealthy)

	all := c.alerts()
	require.Len(t, all, 2)
	assert.Equal(t, millis(faultStart-age), all[0].Start)
	assert.InDelta(t, failedRequests, all[0].Total.Harmed, 0.01)

	last := c.updates[len(c.updates)-1]
	assert.Empty(t, last.Alerts, "the last update resolves the second fault")
	assert.False(t, slices.ContainsFunc(c.updates, func(u received) bool { return u.isLive }))
}

func TestSenderWhoseClockIsAnHourBehindHasOneLiveAlert(t *testing.T) {
	c := newSystem(t)

	c.run(10*time.Minute, func(at time.Duration) {
		c.sendHealthy(at)
		c.sendRequests("api", at-time.Hour, isInFault(at))
	})
	c.run(12*time.Minute, c.sendHealthy)

	failures := slices.DeleteFunc(c.alerts(), func(a *alert.Alert) bool { return a.Kind != detect.Failed })
	require.Len(t, failures, 1)
	assert.InDelta(t, failedRequests, failures[0].Total.Harmed, 0.01)
	assert.True(t, c.updates[0].isLive)
}

func TestDeletionRemovesTheQuotesOfAFiringAlert(t *testing.T) {
	c := newSystem(t)

	c.run(faultEnd+10*time.Second, c.sendFault)
	require.NotEmpty(t, c.onlyAlert().Parts)

	require.NoError(t, c.NoteDeleted(c.name))
	c.start()
	c.run(9*time.Minute, c.sendFault)

	resolved := c.requireFault()
	assert.False(t, resolved.IsFiring())
	assert.Empty(t, resolved.Parts)
}

func TestUpdateIsLateAfterAPauseWithoutABacklog(t *testing.T) {
	c := newSystem(t)
	c.run(faultStart, c.sendFault)

	// The senders deliver their queues after a pause of the process, one window at a time.
	c.now += 3 * time.Minute

	for at := faultStart + eventtime.Step; at <= faultStart+time.Minute; at += eventtime.Step {
		c.sendFault(at)
		c.lag = c.now - at
		c.follow()
	}

	require.NotEmpty(t, c.updates)
	assert.InDelta(t, millis(c.now)-c.updates[0].Time, c.updates[0].delay.Milliseconds(), 15_000)
}
