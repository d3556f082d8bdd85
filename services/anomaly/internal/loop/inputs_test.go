package loop

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// sendOutage sends the export of a time, if there is one. The service api has 100 requests a minute. All of them fail from
// minute 10 to minute 13, and only then does the series of the failures begin.
func (c *client) sendOutage(at time.Duration) {
	if at <= 0 || at%time.Minute != 0 {
		return
	}

	minute := uint64(at / time.Minute)
	failed := 100 * (min(max(minute, 10), 13) - 10)

	totals := map[int64]uint64{200: 5000 + 100*minute - failed}
	if failed > 0 {
		totals[500] = failed
	}

	c.sendTotals("api", at, totals)
}

func TestEachMetricPointCountsOnce(t *testing.T) {
	for name, test := range map[string]struct{ lateness, restart time.Duration }{
		"punctual":                 {restart: 20 * time.Minute},
		"late":                     {lateness: 40 * time.Second, restart: 20 * time.Minute},
		"restart":                  {restart: 11*time.Minute + 30*time.Second},
		"restart and a late point": {lateness: 40 * time.Second, restart: 12*time.Minute + 20*time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			c := newSystem(t)

			send := func(at time.Duration) {
				c.sendHealthy(at)
				c.sendOutage(at - test.lateness)
			}

			c.run(test.restart, send)
			require.NoError(t, c.Close())
			c.start()
			c.run(20*time.Minute, send)

			a := c.onlyAlert()
			assert.Equal(t, "http.server.request.duration", a.Metric)
			assert.InDelta(t, 300, a.Total.Harmed, 0.01)
			assert.Less(t, a.Fired, millis(13*time.Minute), "the second point pages")
			assert.False(t, a.IsFiring())
		})
	}
}

func TestKnowledgeOfTheReaderDefinesStates(t *testing.T) {
	c := newSystem(t)
	send := func(at time.Duration) { c.sendGauge("backup", "backup_age_hours", at, 30) }

	c.run(2*time.Minute, send)
	require.Empty(t, c.alerts())

	c.request.Knowledge = []*evidencev1.ReadAlertsRequest_File{{Name: "backup.yaml", Text: `
symptoms: [{name: stale_backup, description: a stale backup, severity: warning}]
metrics: [{names: [backup_age_hours], class: status, states: [{symptom: stale_backup, above: 26, for: 1m}]}]
`}}
	c.run(3*time.Minute, send)

	parsed := c.definitions.latest

	c.run(4*time.Minute, send)
	assert.Same(t, parsed, c.definitions.latest)

	a := c.onlyAlert()
	assert.Equal(t, detect.Kind("stale_backup"), a.Kind)
	assert.Equal(t, "backup has a stale backup. backup_age_hours is 30.", a.Statement)
}

func TestInvalidKnowledgeIsRejected(t *testing.T) {
	c := newSystem(t)
	c.request.Knowledge = []*evidencev1.ReadAlertsRequest_File{{Name: "bad.yaml", Text: "unknown_field: 1"}}

	_, err := c.ReadAlerts(c.context(), &c.request)

	assert.Equal(t, codes.InvalidArgument, status.Code(err))
	assert.ErrorContains(t, err, "bad.yaml")
}

func TestSpansAloneCauseNoOtherRead(t *testing.T) {
	c := newSystem(t)

	c.run(3*time.Minute, c.sendHealthy)

	assert.Zero(t, c.events.calls)
	assert.Nil(t, c.loopOf(c.name).reader.points.needs)
}

func TestEventsAreReadAfterTheLogsServiceRecovers(t *testing.T) {
	c := newSystem(t)

	send := func(at time.Duration) {
		c.sendHealthy(at)

		if at%time.Minute == 0 {
			c.flush(entity.UnknownService, entity.Logs, at)
			c.events.events = append(c.events.events, &evidencev1.KubernetesEvent{
				Time: millis(at), Kind: "Pod", Namespace: "shop", Name: "cart-7c9d5b6f4-k2x8p", Reason: "BackOff", Message: "Back-off restarting failed container",
			})
		}
	}

	c.events.err = errors.New("unavailable")
	c.run(4*time.Minute+30*time.Second, send)
	require.Empty(t, c.alerts())
	require.LessOrEqual(t, c.events.calls, 4)

	c.events.err = nil
	c.run(5*time.Minute+30*time.Second, send)

	a := c.onlyAlert()
	assert.Equal(t, detect.Kind("crash_loop"), a.Kind)
	assert.Equal(t, "cart,namespace=shop", a.OwnerID)
}
