package incident

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
)

const second = 1000

// webAlert returns a firing alert of web, for which payment is charged.
func webAlert(name, detail string, h detect.Harm, total detect.Tally) *alert.Alert {
	return &alert.Alert{
		Subject: detect.Subject{Operation: detect.Operation{Class: detect.Entry, Service: "web", Name: name, Detail: detail}, Harm: h},
		Blame:   alert.Blame{ServiceID: "web", OwnerID: "payment"}, Severity: alert.Warning, Start: 60 * second, Last: 120 * second, Total: total,
	}
}

func TestImpactCountsEachRequestOnce(t *testing.T) {
	failed := detect.Harm{Kind: detect.Failed}

	for name, tc := range map[string]struct {
		group                    Group
		harms                    int
		requests, failed, slowed float64
	}{
		"three levels of one operation": {
			group: Group{
				webAlert("", "", failed, detect.Tally{Requests: 500, Harmed: 50}),
				webAlert("GET /:id", "", failed, detect.Tally{Requests: 100, Harmed: 50}),
				webAlert("GET /:id", "/7", failed, detect.Tally{Requests: 30, Harmed: 30}),
			},
			harms: 1, requests: 100, failed: 50,
		},
		"the service has more harm than its named operation": {
			group: Group{
				webAlert("", "", failed, detect.Tally{Requests: 500, Harmed: 200}),
				webAlert("GET /:id", "", failed, detect.Tally{Requests: 100, Harmed: 50}),
			},
			harms: 1, requests: 500, failed: 200,
		},
		"two status codes share their requests": {
			group: Group{
				webAlert("GET /", "", detect.Harm{Kind: detect.Rejected, Variant: "403"}, detect.Tally{Requests: 100, Harmed: 20}),
				webAlert("GET /", "", detect.Harm{Kind: detect.Rejected, Variant: "404"}, detect.Tally{Requests: 100, Harmed: 30}),
			},
			harms: 1, requests: 100, failed: 50,
		},
		"stalled requests are also slow": {
			group: Group{
				webAlert("GET /", "", detect.Harm{Kind: detect.Slow}, detect.Tally{Requests: 100, Harmed: 60}),
				webAlert("GET /", "", detect.Harm{Kind: detect.Slow, Variant: detect.Stalled}, detect.Tally{Requests: 100, Harmed: 10}),
			},
			harms: 1, requests: 100, slowed: 60,
		},
	} {
		t.Run(name, func(t *testing.T) {
			impact := tc.group.Impact()

			require.Len(t, impact.Harms, tc.harms)
			require.Equal(t, []float64{tc.requests, tc.failed, tc.slowed}, []float64{impact.Requests, impact.Failed, impact.Slowed})
		})
	}
}

func TestRecovery(t *testing.T) {
	// Half of 100 requests in each window fail from 60 s until the fix at 120 s. The check is at 240 s.
	for name, tc := range map[string]struct {
		after               detect.Tally
		hasResolved, isHeld bool
		newOwner, newClient string
		logger              string
		want                RecoveryState
		isImproved, isWorse bool
	}{
		"the alert has resolved":      {after: detect.Tally{Requests: 100}, hasResolved: true, want: Recovered},
		"the alert has not resolved":  {after: detect.Tally{Requests: 100}, want: Unstable},
		"the alert is only held":      {after: detect.Tally{Requests: 100}, isHeld: true, want: Recovered},
		"the traffic has stopped":     {after: detect.Tally{Requests: 1}, hasResolved: true, want: NoTraffic},
		"the harm continues":          {after: detect.Tally{Requests: 100, Harmed: 50}, want: NotRecovered},
		"the harm has fallen":         {after: detect.Tally{Requests: 100, Harmed: 10}, want: NotRecovered, isImproved: true},
		"the harm has risen":          {after: detect.Tally{Requests: 100, Harmed: 100}, want: NotRecovered, isWorse: true},
		"the cause still logs errors": {after: detect.Tally{Requests: 100}, hasResolved: true, logger: "payment", want: NotRecovered, isImproved: true},
		"the caller logs an error":    {after: detect.Tally{Requests: 100}, hasResolved: true, logger: "web", want: Recovered},
		"another service logs errors": {after: detect.Tally{Requests: 100}, hasResolved: true, logger: "search", want: Recovered},
		"a new alert fires":           {after: detect.Tally{Requests: 100}, hasResolved: true, newOwner: "payment", want: NotRecovered},
		"a caller has another fault":  {after: detect.Tally{Requests: 100}, hasResolved: true, newOwner: "search", want: Recovered},
		"a call of the owner fails":   {after: detect.Tally{Requests: 100}, hasResolved: true, newOwner: "bank", newClient: "payment", want: NotRecovered},
	} {
		t.Run(name, func(t *testing.T) {
			a := webAlert("GET /", "", detect.Harm{Kind: detect.Failed}, detect.Tally{Requests: 1200, Harmed: 600, UsualRequests: 1200})
			check := RecoveryCheck{Group: Group{a}, Since: 120 * second, Updated: 240 * second, Now: 240 * second, StableFor: time.Minute}

			for at := a.Start + 5*second; at <= check.Now; at += 5 * second {
				p := alert.Point{Time: at, Tally: tc.after}
				if at <= check.Since {
					p.Tally = detect.Tally{Requests: 100, Harmed: 50}
				}
				if p.Harmed > 0 {
					a.Last = at
				}

				a.Points = append(a.Points, p)
			}

			a.IsHeld = tc.isHeld

			if tc.hasResolved {
				a.Resolved = check.Now
			}

			if tc.newOwner != "" {
				other := webAlert("GET /", "", detect.Harm{Kind: detect.Slow}, detect.Tally{})
				other.OwnerID = tc.newOwner
				other.ClientID = tc.newClient
				other.Start = 150 * second
				other.Last = check.Now
				check.Others = Group{other}
			}

			if tc.logger != "" {
				logs := webAlert("", "", detect.Harm{Kind: detect.NewErrorLog}, detect.Tally{})
				logs.Blame = alert.Blame{ServiceID: tc.logger, OwnerID: tc.logger}
				logs.Last = check.Now
				check.Group = append(check.Group, logs)
			}

			r := check.Run()
			require.Equal(t, tc.want, r.State)
			require.Equal(t, tc.isImproved, r.IsImproved)
			require.Equal(t, tc.isWorse, r.Signals[0].IsWorse)
		})
	}
}

func TestChartHasTheRangeOfThePointsBeforeTheHarm(t *testing.T) {
	a := webAlert("GET /", "", detect.Harm{Kind: detect.Slow}, detect.Tally{Requests: 10, Harmed: 10, Timed: 10, Seconds: 20, UsualSeconds: 2})

	for n, seconds := range []float64{0.1, 0.2, 0.3, 0.2, 0.2, 0.2, 2, 2} {
		a.Points = append(a.Points, alert.Point{Time: int64(n+1) * 10 * second, Tally: detect.Tally{Requests: 1, Timed: 1, Seconds: seconds}})
	}

	chart := Group{a}.Impact().Chart()
	require.Equal(t, []float64{0.1, 0.2, 0.3}, []float64{chart.UsualLow, chart.Usual, chart.UsualHigh})
}
