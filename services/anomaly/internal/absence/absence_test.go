package absence

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const minute = int64(time.Minute)

func observe(s *Service, pod, name string, from, to, interval int64) {
	m := s.Acquire(Key{Pod: pod}, name)
	for at := from; at <= to; at += interval {
		m.Observe(at*minute, at*minute)
	}
	m.Release()
}

func check(s *Service, at int64) []Absence {
	return s.Check(at*minute, at*minute, func(_, _ int64) int64 { return 0 })
}

func TestMetricsThatStopTogetherAreOneAbsenceUntilRemoved(t *testing.T) {
	var s Service
	observe(&s, "a", "cpu", 1, 20, 1)
	observe(&s, "a", "memory", 1, 20, 1)

	want := Absence{Entity: Key{Pod: "a"}, Start: 21 * minute, Detect: 23 * minute, Period: time.Minute, Metrics: 2, Example: "cpu"}
	require.Equal(t, []Absence{want}, check(&s, 23))
	want.End = want.Detect + totalTTL
	require.Equal(t, []Absence{want}, check(&s, 2000))
	require.Empty(t, check(&s, 2001))
	require.Empty(t, s.Entities)
}

func TestNewEntityReplacesOnlyOne(t *testing.T) {
	var s Service
	observe(&s, "a", "cpu", 1, 20, 1)
	observe(&s, "b", "cpu", 1, 20, 1)
	observe(&s, "c", "cpu", 19, 30, 1)
	require.Len(t, check(&s, 30), 1)
}

func TestNewIntervalIsLearned(t *testing.T) {
	var s Service
	observe(&s, "a", "cpu", 1, 30, 1)
	observe(&s, "a", "cpu", 40, 300, 10)
	require.LessOrEqual(t, len(check(&s, 325)), 2)
}

func TestIrregularMetricIsNeverAbsent(t *testing.T) {
	var s Service
	for _, at := range []int64{1, 2, 5, 6, 14, 16, 17, 22, 23, 30, 32} {
		observe(&s, "a", "jobs", at, at, 1)
	}
	require.Empty(t, check(&s, 100))
}
