package memory

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestGCTargetFollowsScannedBytes(t *testing.T) {
	for name, c := range map[string]struct {
		liveMiB, scannedMiB int64
		want                int
	}{
		"before the first collection": {0, 0, 100},
		"small heap":                  {20, 5, 100},
		"only pointers":               {1000, 1500, 100},
		"some pointers":               {1000, 400, 28},
		"minimum growth":              {120, 1, 40},
		"minimum percentage":          {4000, 30, 10},
	} {
		require.Equal(t, c.want, gcPercent(c.liveMiB<<20, c.scannedMiB<<20, busyGrowthBytes), name)
	}
}

func TestQuietProcessHasLessGarbage(t *testing.T) {
	const mib, live, scanned = 1 << 20, 80 << 20, 20 << 20

	percentAt := func(mibPerSecond int64) int {
		start := time.Unix(0, 0)
		earlier := heapStats{allocated: 500 * mib, at: start}
		heap := heapStats{allocated: earlier.allocated + 20*mibPerSecond*mib, at: start.Add(20 * time.Second)}

		return gcPercent(live, scanned, heap.allocatedIn(minGCInterval, earlier))
	}

	require.Equal(t, 17, percentAt(1), "the scanned bytes decide")
	require.Equal(t, 25, percentAt(4), "the allocations of five seconds")
	require.Equal(t, 60, percentAt(1000), "busyGrowthBytes")
}

func TestSoftLimitExceedsRuntimeLimitOnlyIfThatIsUnreachable(t *testing.T) {
	const mib, limit = 1 << 20, 352 << 20

	require.Less(t, softLimit(heapStats{live: 100 * mib, overhead: 20 * mib}, 50, limit), int64(limit))
	require.EqualValues(t, limit, softLimit(heapStats{live: 280 * mib, overhead: 40 * mib}, 50, limit))
	require.EqualValues(t, 370*mib, softLimit(heapStats{live: 300 * mib, overhead: 55 * mib}, 50, limit))
}
