package signaltest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

const hour = 3600

// route adds the histogram of a route of one instance of web, which serves 2 requests per second. It is exported
// every minute, phase seconds late.
func (s *system) route(name string, phase int, latency, errors curve) {
	const step, requests = 60, 120

	failed := func(t int) (count float64) {
		for second := t - step; second < t; second++ {
			count += errors(second+1) * requests / step
		}
		return count
	}

	for _, status := range []string{"200", "500"} {
		count := func(t int) float64 { return failed(t + phase) }
		if status == "200" {
			count = func(t int) float64 { return requests - failed(t+phase) }
		}

		attributes := map[string]string{"http.route": name, "http.response.status_code": status}
		s.add(evidence.Series{Entity: "web", Instance: fmt.Sprint(phase), Name: "http.server.request.duration", Unit: "s", Attributes: attributes}, step, s.noisy(latency), count)

		added := &s.Series[len(s.Series)-1]
		added.Source = evidence.Metrics // after add, which gives metrics no counts

		for i := range added.Times {
			added.Times[i] = added.Times[i].Add(time.Duration(phase) * time.Second)
		}
	}
}

func TestOnePointOfABriefPauseOpensNoIncident(t *testing.T) {
	s := newSystem(1200)
	s.route("/", 0, constant(0.1).with(5, 300, 360), constant(0).with(1, 600, 615))
	s.Changes = []evidence.Change{{Time: at(600), Kind: evidence.Deploy, Entity: "web", Version: "2"}}
	check(t, s.analyze())
}

func TestOnePointOfAnOutagePages(t *testing.T) {
	s := newSystem(1200)
	s.route("/", 0, constant(0.1), constant(0).with(1, 600, 660))
	require.Equal(t, incident.Critical, s.onlyIncident(t).Severity)
}

func TestSecondPointPages(t *testing.T) {
	s := newSystem(720)
	s.route("/", 0, constant(0.1), constant(0).with(0.4, 600, ongoing))
	require.Equal(t, incident.Critical, s.onlyIncident(t).Severity)
}

func TestFlappingMetricIsOneIncident(t *testing.T) {
	bursts := func(t int) float64 { return constant(0).with(1, 0, 30)(t % 600) }

	for end := 3 * hour / 2; end <= 3*hour; end += 25 * 60 {
		s := newSystem(end)
		s.route("/", 0, constant(0.1), curve(bursts).with(0, -1, hour))
		check(t, s.analyze(), outcome{"web", hour + 600, ongoing})
	}
}

func TestCreepInAMetricPages(t *testing.T) {
	s := newSystem(9 * hour)
	s.route("/", 0, func(t int) float64 { return 0.1 * (1 + 7*max(0, float64(t-3*hour))/(6*hour)) }, constant(0))

	found := s.onlyIncident(t)
	require.Equal(t, incident.Warning, found.Severity)
	require.True(t, found.Ongoing)
}

func TestChronicRouteInAMetricIsInfoAndHidesNoFault(t *testing.T) {
	s := newSystem(hour)
	s.route("/beacon", 0, constant(0.1), constant(1))
	s.route("/pay", 0, constant(0.1), constant(0).with(0.5, 3000, ongoing))

	found := s.analyze()
	require.Len(t, found, 2)

	require.True(t, found[0].Chronic)
	require.Equal(t, incident.Info, found[0].Severity)
	require.Equal(t, "web (/beacon) has failed since it was first seen", found[0].Diagnosis.Title)

	require.False(t, found[1].Chronic)
	require.Equal(t, incident.Critical, found[1].Severity)
	require.Equal(t, at(3000), found[1].Window.Fault.Start)
}

func TestHealthyInstancesDoNotHideOneThatExportsAtAnotherTime(t *testing.T) {
	s := newSystem(1200)
	s.route("/", 0, constant(0.1), constant(0).with(1, 900, ongoing))

	for _, phase := range []int{11, 23, 34, 47} {
		s.route("/", phase, constant(0.1), constant(0))
	}

	require.NotEqual(t, incident.Info, s.onlyIncident(t).Severity)
}

func TestNightlyJobStaysUsualAfterAPause(t *testing.T) {
	const day = 24 * hour

	job := func(t int) float64 { return constant(0.1).with(1, hour, hour+1800)(t % day) }

	s := newSystem(2*day + 2*hour)
	s.Range.Start = at(2 * day)
	s.route("/", 0, curve(job).with(0.1, 2*day+hour+900, 2*day+hour+1200), constant(0))
	check(t, s.analyze())
}

func TestLaterFailuresOfAnotherRouteAreAnotherIncident(t *testing.T) {
	s := newSystem(1800)
	s.route("/beacon", 0, constant(0.1), constant(0).with(1, 600, ongoing))
	s.route("/pay", 0, constant(0.1), constant(0).with(1, 1500, ongoing))

	found := s.analyze()
	require.Len(t, found, 2)
	require.Equal(t, at(1500), found[1].Window.Fault.Start)
	require.Equal(t, "600 of 600 requests to web (/pay) failed.", found[1].Impact.String())
}

// A service that calls no other is as likely to have a fault of its own.
func TestAlertOfAnotherServiceIsNotAbsorbed(t *testing.T) {
	bursts := constant(0).with(1, 600, 660).with(1, 840, 900).with(1, 1080, 1140)

	for name, c := range map[string]struct {
		entity          string
		latency, errors curve
	}{
		"failures after a burst": {"search,namespace=shop", constant(0.1), constant(0).with(1, 1260, ongoing)},
		"slowdown":               {"search,namespace=shop", constant(0.1).with(2, 720, ongoing), constant(0)},
		"another namespace":      {"search,namespace=eu", constant(0.1), constant(0).with(1, 600, ongoing)},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSystem(1440)
			s.route("/", 0, constant(0.1), bursts)
			s.route("/search", 0, c.latency, c.errors)

			for i := range s.Series {
				s.Series[i].Entity = "catalog,namespace=shop"
				if s.Series[i].Attributes["http.route"] == "/search" {
					s.Series[i].Entity = c.entity
				}
			}

			s.Entities = []evidence.Entity{{ID: "catalog,namespace=shop", Kind: evidence.Service}, {ID: c.entity, Kind: evidence.Service}}

			found := s.analyze()
			require.Len(t, found, 2)

			for _, i := range found {
				require.NotEmpty(t, i.Diagnosis.Causes)
				require.Equal(t, i.Episodes[0].Entity, i.Diagnosis.Causes[0].Entity)
			}
		})
	}
}
