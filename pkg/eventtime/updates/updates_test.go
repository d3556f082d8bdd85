package updates

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestLogCoversEveryWrite(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var log Log
		starts := rapid.SliceOfN(rapid.Int64Range(0, 10_000), 100, 150).Draw(t, "starts")
		for i, start := range starts {
			log = log.With(uint64(i), Range{start, start + 5})
		}
		require.LessOrEqual(t, len(log), maxEntries)

		for i, start := range starts {
			require.True(t, slices.ContainsFunc(log, func(e Entry) bool { return e.Revision >= uint64(i) && e.Start <= start && start+5 <= e.End }))
		}
	})
}

func TestLogKeepsRecentAndDistantWritesExact(t *testing.T) {
	log := Log{}.With(0, Range{0, 5})
	for i := int64(1000); i < 1200; i++ {
		log = log.With(uint64(i), Range{i, i + 1})
	}
	require.Equal(t, Entry{Range{0, 5}, 0}, log[0])
	require.Equal(t, Entry{Range{1180, 1181}, 1180}, log[len(log)-20])
}

func TestOldWritesDoNotAppearRecent(t *testing.T) {
	var log Log
	const writes = 10_000
	for i := range int64(writes) {
		log = log.With(uint64(i), Range{i, i + 2})
	}

	for _, e := range log {
		require.Greater(t, 3*(writes-int64(e.Revision)), writes-e.Start, "%v", e)
	}
}

func TestRangesSplitAtLongGaps(t *testing.T) {
	require.Equal(t, []Range{{0, 305_000}, {895_000, 900_000}}, Windows{5000: true, 305_000: true, 900_000: true}.Ranges())
}
