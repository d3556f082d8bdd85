package schedule

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnalyzedUntilAdvancesWithEachChunk(t *testing.T) {
	s := New(settleTime)
	s.Add("a", seconds(600, 6000), second(0), second(0))

	var positions []int64

	for now := 60; ; now++ {
		until, ok := s.AnalyzedUntil("a")
		if !ok {
			break
		}

		positions = append(positions, until.UTC().Unix())

		task, ok := s.Start(second(now))
		require.True(t, ok)
		s.Done(task, Outcome{}, second(now))
	}

	require.Equal(t, []int64{600, 2400, 4200}, positions)
}
