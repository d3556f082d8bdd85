package alert

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/eventtime"
)

func TestStoppedJobStaysOpenUntilItRuns(t *testing.T) {
	job := route{name: "outbox", perWindow: 1, seconds: 0.1, isJob: true}

	s := afterHealthyTime(checkout(), job)
	s.run(6*time.Hour, checkout())

	a := only(t, s.named("outbox", detect.StoppedWork))
	assert.True(t, a.Pages() && a.IsFiring())
	assert.Equal(t, "web has stopped running outbox.", a.Statement)

	s.run(20*time.Minute, checkout(), job)
	assert.False(t, a.IsFiring())
}

func TestRenamedJobHasNotStopped(t *testing.T) {
	job := route{name: "outbox", perWindow: 1, seconds: 0.1, isJob: true}

	s := afterHealthyTime(checkout(), job)
	s.run(10*time.Minute, checkout(), job.with(func(r *route) { r.name = "outbox.flush" }))

	assert.Empty(t, s.pages())
}

func TestGapInAllTelemetryIsNoRecovery(t *testing.T) {
	const exception = "SMTPException: relay access denied"

	s := afterHealthyTime(checkout())

	s.logs = []string{exception}
	s.run(3*time.Minute, checkout())

	// The spans resume before the logs.
	s.logs = nil
	s.run(50 * time.Second)
	s.run(10*time.Second, checkout())

	s.logs = []string{exception}
	s.run(time.Minute, checkout())
	assert.True(t, only(t, s.alerts).IsFiring())

	s.logs = nil
	s.run(time.Minute, checkout())
	assert.False(t, only(t, s.alerts).IsFiring())
}

func TestFirstWindowAfterALongGapChangesNoAlert(t *testing.T) {
	for name, share := range map[string]float64{"healthy": 0, "failing": 0.5} {
		t.Run(name, func(t *testing.T) {
			s := afterHealthyTime(checkout())
			s.run(2*time.Minute, checkout().failingBy(share))

			before := s.pages()

			// The logs end after the spans, and resume before them.
			s.logs = []string{"the Collector is unreachable"}
			s.run(eventtime.Step)
			s.logs = nil
			s.run(15 * time.Second)
			s.logs = []string{"the Collector is unreachable"}
			s.run(eventtime.Step)
			s.logs = nil
			s.run(30 * time.Minute)
			s.logs = []string{"connection to the Collector restored"}
			s.run(eventtime.Step)
			s.logs = nil
			s.run(2*time.Minute, checkout().failingBy(share))

			assert.Equal(t, before, s.pages())

			for _, a := range s.alerts {
				assert.True(t, a.IsFiring())
			}
		})
	}
}

func TestHealthChecksDoNotHideThatUsersAreGone(t *testing.T) {
	probe := route{name: "GET /healthz", perWindow: 3, seconds: 0.001, isProbe: true}

	s := afterHealthyTime(checkout(), probe)
	s.run(90*time.Second, probe)
	assert.Empty(t, s.pages())

	s.run(time.Minute, probe)
	assert.Equal(t, Warning, only(t, s.named("", detect.Silence)).Severity)
}

func TestMissingTrafficNeedsSimilarDays(t *testing.T) {
	busy := checkout().with(func(r *route) { r.perWindow = 4 })
	s := newSimulation(1)

	morning := func(r route) {
		s.run(time.Hour, busy)
		s.run(time.Hour, r)
		s.now += detect.Day - 2*time.Hour
	}

	for range 3 {
		morning(busy)
	}

	assert.Empty(t, s.pages())

	s.run(40*time.Minute, busy)
	s.run(45*time.Minute, busy.with(func(r *route) { r.perWindow = 0.8 }))
	assert.True(t, only(t, s.named("", detect.Missing)).Pages())
}

func TestOutageOfAllTelemetryResolvesNoAlert(t *testing.T) {
	s := afterHealthyTime(checkout())
	s.run(time.Minute, checkout().failingBy(1))

	s.record(s.loop.Step(&detect.Window{End: s.loop.Time + 5000, IsOutage: true}))

	lost := only(t, s.named("", detect.LostTelemetry))
	assert.Equal(t, Warning, lost.Severity)

	s.now += 5 * time.Minute
	s.run(10*time.Second, checkout().failingBy(1))

	assert.False(t, lost.IsFiring())
	assert.True(t, only(t, s.named("POST /checkout", detect.Failed)).IsFiring())
}

func TestStoppedJobIsNeverReportedAsRecovered(t *testing.T) {
	job := route{name: "outbox", perWindow: 1, seconds: 0.1, isJob: true}
	requests := checkout().with(func(r *route) { r.perWindow = 1; r.isExact = true })

	s := afterHealthyTime(requests, job)
	s.run(7*detect.Day, requests)

	a := only(t, s.named("outbox", detect.StoppedWork))
	assert.True(t, a.IsFiring())

	s.run(2*detect.Day, requests)
	assert.True(t, a.Adopted)
}
