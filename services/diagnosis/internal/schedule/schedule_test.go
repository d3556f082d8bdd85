package schedule

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const settleTime = 10 * time.Second

func second(n int) time.Time { return time.Unix(int64(n), 0) }

func seconds(from, to int) evidence.Range {
	return evidence.Range{Start: evidence.TimeOf(second(from)), End: evidence.TimeOf(second(to))}
}

func TestLiveDataIsAnalyzedPeriodicallyAndOnceWhenSettled(t *testing.T) {
	s := New(settleTime)
	provisional := map[int]bool{}
	for now := range 60 {
		if now <= 12 {
			s.Add("a", seconds(now, now+1), second(now-1), second(now))
		}
		if task, ok := s.Start(second(now)); ok {
			provisional[now] = task.Provisional
			s.Done(task, Outcome{Unsettled: time.Second}, second(now))
		}
		require.Equal(t, now >= 22, s.AnalyzedTime("a", second(now)).After(second(12)))
	}
	require.Equal(t, map[int]bool{0: true, 5: true, 10: true, 15: true, 22: false}, provisional)
}

func TestReplayIsDebouncedAndSparseChunksGrow(t *testing.T) {
	s := New(settleTime)
	var tasks []string
	for now := range 20 {
		if now < 4 {
			s.Add("a", seconds(now*3600, (now+1)*3600), second(now-1), second(now))
		}
		if task, ok := s.Start(second(now)); ok {
			tasks = append(tasks, fmt.Sprint(now, task.Range.Duration().Minutes()))
			s.Done(task, Outcome{Sparse: true}, second(now))
		}
	}
	require.Equal(t, []string{"5 30", "6 60", "7 120", "8 30"}, tasks)
}

func TestTenantsTakeTurnsWithoutPauses(t *testing.T) {
	s := New(settleTime)
	s.Add("one range", seconds(0, 1e7), second(0), second(0))

	for n := range 2 * maxJobs {
		s.Add("many ranges", seconds(n*1e5, n*1e5+1e4), second(0), second(0))
	}
	require.Len(t, s.Pending()["many ranges"], maxJobs)

	busy := map[string]int{}
	for now := range 1000 {
		if task, ok := s.Start(second(now)); ok {
			busy[task.Tenant]++
			s.Done(task, Outcome{}, second(now+1))
		}
	}
	require.InDelta(t, busy["one range"], busy["many ranges"], 1)
	require.InDelta(t, 500, busy["one range"], 2)
}

func TestPartialAnalysisIsRepeatedForALimitedTime(t *testing.T) {
	s := New(settleTime)
	s.Add("a", seconds(0, 600), second(0), second(0))

	last := 0
	for now := range 2000 {
		if task, ok := s.Start(second(now)); ok {
			require.Equal(t, seconds(0, 600), task.Range)
			s.Done(task, Outcome{Partial: true}, second(now))
			last = now
		}
	}
	require.InDelta(t, retryPeriod.Seconds(), last, retryInterval.Seconds())
}

func TestRepeatedRangeIsNotReportedAsWritten(t *testing.T) {
	s := New(settleTime)
	s.Repeat("a", seconds(0, 600), second(0), second(0))
	s.Add("a", seconds(600, 605), second(0), second(0))
	task, _ := s.Start(second(5))
	require.Equal(t, seconds(0, 605), task.Range)
	require.Equal(t, seconds(600, 605), task.Written)
}

func TestHistoryIsAnalyzedInOrderAndTakesTurnsWithCurrentData(t *testing.T) {
	const now = 1e6

	s := New(settleTime)
	s.Add("a", seconds(1e4, 1e4+3600), second(now), second(now))
	s.Add("a", seconds(0, 3600), second(now), second(now))
	s.Add("a", seconds(now-3600, now), second(now), second(now))

	var starts []int64

	for at := second(now + 60); ; at = at.Add(time.Second) {
		task, ok := s.Start(at)
		if !ok {
			break
		}

		starts = append(starts, task.Range.Start.UTC().Unix())
		s.Done(task, Outcome{}, at)
	}

	require.Equal(t, []int64{0, now - 3600, 1800, now - 1800, 1e4, 1e4 + 1800}, starts)
}

func TestSlowReplayIsNotAnalyzedUntilItsIncompletePartIsRepeated(t *testing.T) {
	first, last := second(10_000), second(10_060)

	s := New(settleTime)
	s.Add("tenant", seconds(0, 1800), first, last)

	now := last.Add(quietTime)
	task, ok := s.Start(now)
	require.True(t, ok)

	s.Done(task, Outcome{Unsettled: MinChunk}, now)
	require.Equal(t, first, s.AnalyzedTime("tenant", now))

	now = last.Add(settleTime)
	task, ok = s.Start(now)
	require.True(t, ok)

	s.Done(task, Outcome{}, now)
	require.Equal(t, now, s.AnalyzedTime("tenant", now))
}
