package schedule

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTenantsShareTheTimeEqually(t *testing.T) {
	costs := map[string]time.Duration{"large": 10 * time.Second, "small": time.Second, "late": 2 * time.Second}

	s := New(settleTime)
	s.Add("large", seconds(0, 1e7), second(0), second(0))
	s.Add("small", seconds(0, 1e7), second(0), second(0))

	now := second(10)
	run := func(d time.Duration) map[string]float64 {
		used := map[string]float64{}

		for end := now.Add(d); now.Before(end); {
			task, ok := s.Start(now)
			require.True(t, ok)

			used[task.Tenant] += costs[task.Tenant].Seconds()
			now = now.Add(costs[task.Tenant])
			s.Done(task, Outcome{}, now)
		}
		return used
	}

	require.InDeltaMapValues(t, map[string]float64{"large": 300, "small": 300}, run(10*time.Minute), 10)

	s.Add("late", seconds(0, 1e7), now, now)
	require.InDeltaMapValues(t, map[string]float64{"large": 100, "small": 100, "late": 100}, run(5*time.Minute), 10)
}

func TestNewHarmPrecedesTheKnownIncidentsOfOtherTenants(t *testing.T) {
	s := New(settleTime)
	for n := range 20 {
		s.Add(fmt.Sprintf("t%02d", n), seconds(0, 5), second(5), second(5))
	}

	now := second(5)
	start := func() Task {
		task, _ := s.Start(now)
		return task
	}

	refresh := start()
	require.Equal(t, "t00", refresh.Tenant)
	require.Empty(t, start().Tenant, "regular tasks run one at a time")
	require.Len(t, s.Waiting(now), 19, "the others are watched meanwhile")

	s.Wake("t18", now)
	s.Wake("t19", now)

	woken := start()
	require.Equal(t, "t18", woken.Tenant)
	require.Empty(t, start().Tenant)

	s.Done(refresh, Outcome{}, now)

	last := start()
	require.Equal(t, "t19", last.Tenant)

	// Only the tenant whose decision was deferred keeps its priority.
	s.Done(woken, Outcome{}, now)
	s.Done(last, Outcome{IsUndecided: true}, now)

	now = second(10)
	s.Add("t18", seconds(5, 10), now, now)
	s.Add("t19", seconds(5, 10), now, now)

	deferred := start()
	require.Equal(t, "t19", deferred.Tenant)

	s.Done(deferred, Outcome{}, now)
	require.Equal(t, "t01", start().Tenant)
}

func TestHealthyTenantsLeaveMostOfTheTimeUnused(t *testing.T) {
	const cost = 500 * time.Millisecond

	s := New(settleTime)
	busy := time.Duration(0)

	for now := second(0); now.Before(second(600)); now = now.Add(cost) {
		for n := range 20 {
			end := int(now.Unix())
			s.Add(fmt.Sprint(n), seconds(end, end+1), now, now)
		}

		if task, ok := s.Start(now); ok {
			busy += cost
			s.Done(task, Outcome{Wait: time.Second}, now.Add(cost))
		}
	}

	require.InDelta(t, 0.28, busy.Seconds()/600, 0.05)
}
