package alert

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/detect"
)

// afterHealthyTime returns a simulation that has learned some routes for ten minutes.
func afterHealthyTime(routes ...route) *simulation {
	s := newSimulation(1)
	s.run(10*time.Minute, routes...)

	return s
}

func only(t *testing.T, alerts []*Alert) *Alert {
	t.Helper()
	require.Len(t, alerts, 1)

	return alerts[0]
}

func TestOutageIsOneAlertWithItsOwnerAndItsError(t *testing.T) {
	s := afterHealthyTime(checkout())
	s.run(3*time.Minute, checkout().failingBy(1))
	s.run(2*time.Minute, checkout())

	a := only(t, s.named("POST /checkout", detect.Failed))
	assert.Equal(t, Blame{ServiceID: "web", OwnerID: "postgresql@db", ClientID: "web"}, a.Blame)
	assert.Equal(t, Critical, a.Severity)
	assert.Equal(t, "connection refused", a.Errors()[0].Text)
	assert.InDelta(t, a.Total.Requests, a.Total.Harmed, 0)
	assert.InDelta(t, a.Total.Harmed, a.Errors()[0].Count, 0)

	assert.Equal(t, 10*time.Minute, elapsed(a.Start))
	assert.Equal(t, 10*time.Minute+25*time.Second, elapsed(a.Fired))
	assert.Equal(t, 13*time.Minute, elapsed(a.Last))
	assert.Equal(t, 13*time.Minute+50*time.Second, elapsed(a.Resolved))
	assert.Less(t, a.Points[0].Time, a.Start, "the chart shows the time before the fault")
}

func TestBlipOfARareRouteDoesNotBackdateAnOutage(t *testing.T) {
	rare := checkout().with(func(r *route) { r.name = "DELETE /cart"; r.perWindow = 1; r.isExact = true })

	// runMinutes adds one request to the rare route in each minute.
	runMinutes := func(s *simulation, minutes int, busy, rare route) {
		for range minutes {
			s.run(55*time.Second, busy)
			s.run(5*time.Second, busy, rare)
		}
	}

	s := newSimulation(1)
	runMinutes(s, 60, checkout(), rare)
	runMinutes(s, 1, checkout(), rare.failingBy(1))
	runMinutes(s, 3, checkout(), rare)
	runMinutes(s, 8, checkout().failingBy(1), rare.failingBy(1))

	assert.Equal(t, 64*time.Minute, elapsed(only(t, s.named(rare.name, detect.Failed)).Start))
}

func TestRareRouteResolvesWithItsService(t *testing.T) {
	rare := checkout().with(func(r *route) { r.name = "DELETE /cart"; r.perWindow = 1; r.isExact = true })

	for _, c := range []struct {
		name string
		// busyFailing is the share of the other requests that fail during the fault, and rareFailingLater the share of the rare ones
		// that fail after it.
		busyFailing, rareFailingLater float64
		wantFiring                    bool
	}{
		{name: "all routes recover", busyFailing: 1},
		{name: "the rare route goes on failing", busyFailing: 1, rareFailingLater: 1, wantFiring: true},
		{name: "only the rare route has failed", wantFiring: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSimulation(1)

			// runMinutes adds one request to the rare route in each minute.
			runMinutes := func(minutes int, busy, rare route) {
				for range minutes {
					s.run(30*time.Second, busy)
					s.run(5*time.Second, busy, rare)
					s.run(25*time.Second, busy)
				}
			}

			runMinutes(60, checkout(), rare)
			runMinutes(8, checkout().failingBy(c.busyFailing), rare.failingBy(1))
			runMinutes(2, checkout(), rare.failingBy(c.rareFailingLater))

			assert.Equal(t, c.wantFiring, only(t, s.named(rare.name, detect.Failed)).IsFiring())
		})
	}
}

func TestSeverityFollowsTheHarm(t *testing.T) {
	for _, c := range []struct {
		name   string
		fault  route
		length time.Duration
		kind   detect.Kind
		want   Severity
	}{
		{name: "a third fails", fault: checkout().failingBy(0.33), length: time.Minute, kind: detect.Failed, want: Critical},
		{name: "a tenth fails briefly", fault: checkout().failingBy(0.1), length: 2 * time.Minute, kind: detect.Failed, want: Warning},
		{name: "a tenth fails for long", fault: checkout().failingBy(0.1), length: 6 * time.Minute, kind: detect.Failed, want: Critical},
		{name: "a canary fails partly", fault: checkout().failingBy(0.015), length: 15 * time.Minute, kind: detect.Failed, want: Warning},
		{name: "ten times slower", fault: checkout().slowerBy(10), length: 6 * time.Minute, kind: detect.Slow, want: Warning},
		{name: "delayed by seconds for long", fault: checkout().slowerBy(100), length: 6 * time.Minute, kind: detect.Slow, want: Critical},
		{name: "mildly slower", fault: checkout().slowerBy(2.8), length: 6 * time.Minute, kind: detect.Slow, want: Notice},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := afterHealthyTime(checkout())
			s.run(c.length, c.fault)

			var highest Severity
			for _, a := range s.named(c.fault.name, c.kind) {
				highest = max(highest, a.Severity)
			}

			assert.Equal(t, c.want, highest)
		})
	}
}

func TestOrdinaryErrorsAndBlipsDoNotPage(t *testing.T) {
	for seed := range uint64(5) {
		s := newSimulation(seed)
		usual := checkout().failingBy(0.005)

		for range 6 {
			s.run(20*time.Minute, usual)
			s.run(15*time.Second, usual.failingBy(1))
			s.run(20*time.Minute, usual.slowerBy(1.6))
			s.run(15*time.Second, usual.slowerBy(50))
		}

		assert.Empty(t, s.pages(), "seed %d", seed)
	}
}

func TestSampledRequestsCountWithTheirWeight(t *testing.T) {
	sampled := checkout().with(func(r *route) { r.weight = 10 })

	s := afterHealthyTime(sampled)
	s.run(time.Minute, sampled.failingBy(1))

	assert.InEpsilon(t, 12*20*10, only(t, s.named(sampled.name, detect.Failed)).Total.Harmed, 0.25)
}

func TestFaultIsNotLearned(t *testing.T) {
	s := afterHealthyTime(checkout())
	s.run(8*time.Hour, checkout().slowerBy(8))

	for _, a := range s.alerts {
		assert.True(t, a.IsFiring() || a.Variant == detect.Stalled, "%+v", a.Subject)
	}

	assert.NotEmpty(t, s.pages())
}

func TestRejectionsPageOnlyIfTheyReplaceSuccesses(t *testing.T) {
	limited := afterHealthyTime(checkout())
	limited.run(2*time.Minute, checkout().with(func(r *route) { r.rejected = 0.3 }))

	a := only(t, limited.named("POST /checkout", detect.Rejected))
	assert.True(t, a.Pages())
	assert.Equal(t, "429", a.Variant)

	scanned := afterHealthyTime(checkout())
	scanned.run(10*time.Minute, checkout(), checkout().with(func(r *route) { r.rejected = 1 }))
	assert.Empty(t, scanned.alerts)
}

func TestFlappingFaultPagesTwice(t *testing.T) {
	s := afterHealthyTime(checkout())

	for range 8 {
		s.run(30*time.Second, checkout().failingBy(1))
		s.run(10*time.Minute, checkout())
	}

	alerts := s.named("POST /checkout", detect.Failed)
	require.Len(t, alerts, 2)
	assert.True(t, alerts[1].IsFiring())

	// Another error is news, although the alert is still held.
	s.run(time.Minute, checkout().with(func(r *route) { r.failing = 1; r.message = "disk full" }))

	alerts = s.named("POST /checkout", detect.Failed)
	require.Len(t, alerts, 3)
	assert.Equal(t, "disk full", alerts[2].Errors()[0].Text)
}

func TestLongFaultThatReturnsPagesAgain(t *testing.T) {
	s := afterHealthyTime(checkout())

	for range 2 {
		s.run(80*time.Second, checkout().failingBy(1))
		s.run(2*time.Minute, checkout())
	}

	alerts := s.named("POST /checkout", detect.Failed)
	require.Len(t, alerts, 2)
	assert.False(t, alerts[1].IsFiring())
}

func TestRareFailuresKeepTheirAlert(t *testing.T) {
	quiet := checkout().with(func(r *route) { r.perWindow = 5 })

	s := afterHealthyTime(quiet)
	s.run(3*time.Hour, quiet.failingBy(0.03))

	assert.True(t, only(t, s.named(quiet.name, detect.Failed)).IsFiring())
}

func TestAlertWithoutRequestsStaysOpen(t *testing.T) {
	s := afterHealthyTime(checkout())
	s.run(2*time.Minute, checkout().failingBy(1))

	s.logs = []string{"the only telemetry"}
	s.run(10 * time.Minute)

	assert.True(t, only(t, s.named("POST /checkout", detect.Failed)).IsFiring())
}

func TestHourlyJobPagesAfterThreeFailedRuns(t *testing.T) {
	job := route{name: "rates", perWindow: 1, seconds: 2, isJob: true, message: "no such column"}
	s := newSimulation(1)

	runHours := func(hours int, job route) {
		for range hours {
			s.run(5*time.Second, checkout(), job)
			s.run(time.Hour-5*time.Second, checkout())
		}
	}

	runHours(3, job)
	runHours(2, job.failingBy(1))
	assert.Empty(t, s.pages())

	runHours(2, job.failingBy(1))

	a := only(t, s.named("rates", detect.Failed))
	assert.True(t, a.Pages() && a.IsFiring())

	runHours(3, job)
	assert.False(t, a.IsFiring())
}

func TestRouteThatHasAlwaysFailedIsANotice(t *testing.T) {
	broken := checkout().with(func(r *route) { r.name = "GET /export"; r.failing = 1 })

	s := afterHealthyTime(checkout(), broken)

	assert.Equal(t, detect.Chronic, only(t, s.named(broken.name, detect.Failed)).Variant)
	assert.Empty(t, s.pages())
}

func TestSkippedWriteIsANoticeAlthoughReadsContinue(t *testing.T) {
	s := afterHealthyTime(checkout().with(func(r *route) { r.writes = true }))
	s.run(time.Minute, checkout())

	a := only(t, s.named("POST /checkout", detect.SkippedCall))
	assert.Equal(t, Notice, a.Severity)
	assert.Contains(t, a.Statement, "0 calls of INSERT to postgresql@db each")
}

func TestFewFailuresAreANoticeOnlyAfterADeploy(t *testing.T) {
	// failOnce adds one failed request to each of five windows.
	failOnce := func(version string) *simulation {
		healthy := checkout().with(func(r *route) { r.owner = "web"; r.version = "1" })
		s := afterHealthyTime(healthy)

		healthy.version = version
		failure := healthy.with(func(r *route) { r.perWindow = 1; r.isExact = true; r.failing = 1 })

		s.run(25*time.Second, healthy, failure)

		return s
	}

	assert.Empty(t, failOnce("1").alerts)
	assert.Equal(t, Notice, only(t, failOnce("2").named("POST /checkout", detect.Failed)).Severity)
}

func TestMildSlowdownIsANoticeUnlessAVersionWarmsUp(t *testing.T) {
	slowDown := func(version string) *simulation {
		healthy := checkout().with(func(r *route) { r.seconds = 0.01; r.owner = "web"; r.version = "1" })
		s := afterHealthyTime(healthy)

		healthy.version = version
		s.run(45*time.Second, healthy.slowerBy(3))

		return s
	}

	assert.Equal(t, Notice, only(t, slowDown("1").named("POST /checkout", detect.Slow)).Severity)
	assert.Empty(t, slowDown("2").alerts)
}

func TestGrossSlowdownOfShortRequestsPages(t *testing.T) {
	short := checkout().with(func(r *route) { r.seconds = 0.003 })

	s := afterHealthyTime(short)
	s.run(time.Minute, short.slowerBy(7))

	assert.Equal(t, Warning, only(t, s.named(short.name, detect.Slow)).Severity)
}

func TestOneBurstOfLongRequestsDoesNotPage(t *testing.T) {
	long := checkout().with(func(r *route) { r.seconds = 30 })

	s := afterHealthyTime(long)
	s.run(3*time.Minute, long.slowerBy(5))
	assert.Empty(t, s.pages())

	s.run(3*time.Minute, long.slowerBy(5))
	assert.NotEmpty(t, s.pages())
}

func TestBurstEndsBeforeItsAlertResolves(t *testing.T) {
	s := afterHealthyTime(checkout())
	s.run(40*time.Second, checkout().failingBy(0.5))
	s.run(30*time.Second, checkout())

	a := s.named("POST /checkout", detect.Failed)[0]
	assert.False(t, a.IsHeld)

	s.run(30*time.Second, checkout())
	assert.True(t, a.IsHeld)
	assert.True(t, a.IsFiring())

	s.run(15*time.Second, checkout().failingBy(0.5))
	assert.False(t, a.IsHeld)
	assert.Len(t, s.named("POST /checkout", detect.Failed), 1)
}

func TestSlowdownResolvesOnlyWhenTheLatencyHasReturned(t *testing.T) {
	s := afterHealthyTime(checkout())
	s.run(2*time.Minute, checkout().slowerBy(10))
	s.run(5*time.Minute, checkout().slowerBy(1.6))

	isOpen := func(a *Alert) bool { return a.Pages() && a.IsFiring() }
	assert.True(t, slices.ContainsFunc(s.alerts, isOpen))

	s.run(5*time.Minute, checkout())
	assert.False(t, slices.ContainsFunc(s.alerts, isOpen))
}

func TestNightlySlowdownIsUsualFromTheThirdNight(t *testing.T) {
	quiet := checkout().with(func(r *route) { r.perWindow = 3 })
	s := newSimulation(1)

	pagesInNight := func(factor float64) bool {
		before := len(s.pages())

		s.run(time.Hour, quiet)
		s.run(10*time.Minute, quiet.slowerBy(factor))
		s.run(time.Hour, quiet)
		s.now += detect.Day - 130*time.Minute

		return len(s.pages()) > before
	}

	assert.True(t, pagesInNight(8))
	assert.True(t, pagesInNight(8))
	assert.False(t, pagesInNight(8))
	assert.True(t, pagesInNight(50), "it is far worse than usual")
}

// night runs ten minutes of some routes between two healthy hours, and skips the rest of the day. It returns the new alerts.
func (s *simulation) night(healthy []route, faulty ...route) []*Alert {
	before := len(s.alerts)

	s.run(time.Hour, healthy...)
	s.run(10*time.Minute, faulty...)
	s.run(time.Hour, healthy...)
	s.now += detect.Day - 130*time.Minute

	return s.alerts[before:]
}

func TestOnlyTheSameOperationWithTheSameErrorIsDaily(t *testing.T) {
	report := route{name: "GET /report", perWindow: 3, seconds: 0.04, message: "backup holds the lock"}
	pay := report.with(func(r *route) { r.name = "POST /pay" })
	expired := func(r route) route {
		return r.with(func(r *route) { r.failing = 1; r.message = "certificate has expired" })
	}

	for _, c := range []struct {
		name       string
		thirdNight []route
		wantPage   string
	}{
		{name: "the same failure", thirdNight: []route{report.failingBy(1), pay}},
		{name: "another route", thirdNight: []route{report, pay.failingBy(1)}, wantPage: pay.name},
		{name: "another error", thirdNight: []route{expired(report), pay}, wantPage: report.name},
		{name: "another route beside the same failure", thirdNight: []route{report.failingBy(1), expired(pay)}, wantPage: pay.name},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSimulation(1)
			healthy := []route{report, pay}

			for range 2 {
				require.True(t, slices.ContainsFunc(s.night(healthy, report.failingBy(1), pay), (*Alert).Pages))
			}

			var paged []string

			alerts := s.night(healthy, c.thirdNight...)
			require.NotEmpty(t, alerts)

			for _, a := range alerts {
				if a.Pages() {
					paged = append(paged, a.Name)
				} else if a.Class == detect.Entry {
					assert.True(t, a.IsDaily)
				}
			}

			if c.wantPage == "" {
				assert.Empty(t, paged)
			} else {
				assert.Contains(t, paged, c.wantPage)
			}
		})
	}
}

func TestDailyFailureCannotGrowWithoutAPage(t *testing.T) {
	s := newSimulation(1)
	healthy := []route{checkout()}

	var paged []bool
	for _, share := range []float64{0.2, 0.2, 0.3, 0.3, 0.55} {
		paged = append(paged, slices.ContainsFunc(s.night(healthy, checkout().failingBy(share)), (*Alert).Pages))
	}

	assert.Equal(t, []bool{true, true, false, false, true}, paged)
}

func TestFailuresNeverBecomeUsual(t *testing.T) {
	quiet := checkout().with(func(r *route) { r.perWindow = 3 })

	s := afterHealthyTime(quiet)
	s.run(3*detect.Day, quiet.failingBy(0.52))

	a := only(t, s.named(quiet.name, detect.Failed))
	require.True(t, a.IsFiring())
	assert.Equal(t, Critical, a.Severity)

	s.run(time.Hour, quiet)
	assert.False(t, a.IsFiring())
	assert.False(t, a.Adopted)

	// The profile has not learned the failures, so a smaller fault pages too.
	s.run(5*time.Minute, quiet.failingBy(0.2))

	alerts := s.named(quiet.name, detect.Failed)
	require.Len(t, alerts, 2)
	assert.True(t, alerts[1].Pages())
}

func TestLastingSlowdownIsAdoptedAlthoughAnotherRouteFails(t *testing.T) {
	quiet := checkout().with(func(r *route) { r.perWindow = 3 })
	other := quiet.with(func(r *route) { r.name = "GET /cart" })

	s := afterHealthyTime(quiet, other)
	s.run(26*time.Hour, quiet.slowerBy(8), other.failingBy(0.5))

	assert.True(t, only(t, s.named(other.name, detect.Failed)).IsFiring())
	assert.True(t, slices.ContainsFunc(s.named(quiet.name, detect.Slow), func(a *Alert) bool { return a.Adopted }))
}

func TestIdleTestsLeaveRoomForAnOutage(t *testing.T) {
	s := afterHealthyTime(checkout())

	for n := range maxTests {
		o := &detect.Observation{Subject: detect.Subject{Operation: detect.Operation{Name: strconv.Itoa(n)}}}
		s.loop.Tests = append(s.loop.Tests, newTest(o, s.loop.Time))
	}

	s.run(time.Minute, checkout().failingBy(1))
	assert.NotEmpty(t, s.pages())
}
