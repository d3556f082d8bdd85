package alert

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestNewExceptionIsANoticeBeforeItPages(t *testing.T) {
	s := newSimulation(1)
	s.logs = []string{"usual noise"}
	s.run(10*time.Minute, checkout())

	s.logs = append(s.logs, "SMTPException: relay access denied")
	s.run(30*time.Second, checkout())

	a := only(t, s.alerts)
	assert.Equal(t, Notice, a.Severity)
	assert.Equal(t, "SMTPException: relay access denied", only(t, s.alerts).Errors()[0].Template)

	s.run(30*time.Second, checkout())
	assert.Equal(t, Warning, a.Severity)
}

func TestNewErrorLogBesideHealthyRequestsStaysANotice(t *testing.T) {
	s := afterHealthyTime(checkout())

	s.logs = []string{"relay access denied"}
	s.run(10*time.Minute, checkout())

	assert.Equal(t, Notice, only(t, s.alerts).Severity)
}

func TestUsualErrorsAreNotNewWhenTheExportOfLogsBegins(t *testing.T) {
	s := afterHealthyTime(checkout())

	s.hasInfoLog = true
	s.logs = []string{"NotFoundException: no such order"}
	s.run(10*time.Minute, checkout())
	assert.Empty(t, s.alerts)

	s.logs = append(s.logs, "SMTPException: relay access denied")
	s.run(time.Minute, checkout())
	assert.Equal(t, Warning, only(t, s.alerts).Severity)
}

func TestOneExceptionDoesNotMakeALastingNoticePage(t *testing.T) {
	s := afterHealthyTime(checkout())

	s.logs = []string{"cache refresh skipped"}
	s.run(5*time.Minute, checkout())

	s.logs = append(s.logs, "KeyError: price_tier")
	s.run(30*time.Second, checkout())
	assert.Empty(t, s.pages())

	s.run(time.Minute, checkout())
	require.Len(t, s.alerts, 2)

	notice, exception := s.alerts[0], s.alerts[1]
	assert.Equal(t, Notice, notice.Severity)
	assert.Equal(t, Warning, exception.Severity)
	assert.Equal(t, "KeyError: price_tier", exception.Errors()[0].Template)

	s.logs = s.logs[:1]
	s.run(3*time.Minute, checkout())
	assert.True(t, notice.IsFiring())
	assert.False(t, exception.IsFiring())
}

func TestAnotherRareMessageDoesNotKeepAnAlertOpen(t *testing.T) {
	const (
		fault = "SMTPException: relay access denied"
		stray = "NotFoundException: no such order"
	)

	s := afterHealthyTime(checkout())

	s.logs = []string{fault, stray}
	s.run(5*time.Second, checkout())
	s.logs = []string{fault}
	s.run(90*time.Second, checkout())

	a := only(t, s.alerts)
	faultEnd := a.Last

	for range 2 {
		s.logs = nil
		s.run(30*time.Second, checkout())
		s.logs = []string{stray}
		s.run(5*time.Second, checkout())
	}

	assert.False(t, a.IsFiring())
	assert.InDelta(t, faultEnd, a.Last, float64(youngInterval.Milliseconds()))
	assert.Len(t, s.alerts, 1)
}

func TestMessageThatReturnsAfterAPauseKeepsItsAlertOpen(t *testing.T) {
	s := afterHealthyTime(checkout())

	for range 4 {
		s.logs = []string{"SMTPException: relay access denied"}
		s.run(time.Minute, checkout())
		s.logs = nil
		s.run(35*time.Second, checkout())
	}

	assert.True(t, only(t, s.alerts).IsFiring())
}

func TestExceptionNeverBecomesUsual(t *testing.T) {
	quiet := checkout().with(func(r *route) { r.perWindow = 1; r.isExact = true })

	s := afterHealthyTime(quiet)
	s.logs = []string{"SMTPException: relay access denied"}
	s.run(30*time.Hour, quiet)

	assert.True(t, only(t, s.alerts).IsFiring())
}
