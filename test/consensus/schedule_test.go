package consensus

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestScheduleIsDeterministic(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seed := rapid.Uint64().Draw(t, "seed")
		s := newSchedule(seed)
		require.Equal(t, s, newSchedule(seed))
		require.NotEqual(t, s, newSchedule(seed+1))

		for i, f := range append(s.voters, s.links...) {
			require.Equal(t, i >= len(s.voters), f.kind.onLinks())
			require.Less(t, f.kind, numKinds)
			require.Less(t, f.target, numTargets)
			require.Positive(t, f.delay)
			require.GreaterOrEqual(t, f.duration, 200*time.Millisecond)
			require.Less(t, f.duration, 1200*time.Millisecond)
		}
	})
}

func TestConsecutiveSeedsCoverAllFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		from := rapid.Uint64Max(1<<40).Draw(t, "from")
		seen := map[[2]int]bool{}
		for seed := range uint64(voterFaults) {
			s := newSchedule(from + seed)
			for _, f := range append(s.voters, s.links...) {
				seen[[2]int{int(f.kind), int(f.target)}] = true
			}
		}
		require.Len(t, seen, int(numKinds)*int(numTargets))
	})
}
