package wal

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// syncTime is the simulated duration of a sync.
const syncTime = time.Millisecond

// openWithSyncLatency must be called inside a synctest bubble.
func openWithSyncLatency(t *testing.T) *Log {
	t.Helper()

	o := Options{SegmentBytes: 1 << 16}
	require.NoError(t, o.normalize())

	d := newMemDisk()
	d.onSync = func() { <-time.After(syncTime) }
	l, err := open(d, o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

func TestGroupCommitWaitsForRecentAppenders(t *testing.T) {
	const callers, each = 8, 100
	synctest.Test(t, func(t *testing.T) {
		l := openWithSyncLatency(t)
		var wg sync.WaitGroup
		for range callers {
			wg.Go(func() {
				for range each {
					_, err := l.Append(t.Context(), 1, []byte("record"))
					require.NoError(t, err)
				}
			})
		}
		wg.Wait()
		require.LessOrEqual(t, int(l.Stats().Syncs), each+2, "every group after the first includes all callers")
	})
}

func TestSingleAppenderDoesNotLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openWithSyncLatency(t)
		start := time.Now()

		for range 100 {
			_, err := l.Append(t.Context(), 1, []byte("record"))
			require.NoError(t, err)
		}
		require.Equal(t, 100, int(l.Stats().Syncs))
		require.LessOrEqual(t, time.Since(start), 101*syncTime, "one sync per append plus one to create the segment")
	})
}

func TestGroupCommitLingersOnceAfterAppendersStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openWithSyncLatency(t)
		for range 3 { // repeat until one group includes all appenders
			var wg sync.WaitGroup
			for range 5 {
				wg.Go(func() {
					_, err := l.Append(t.Context(), 1, []byte("record"))
					require.NoError(t, err)
				})
			}
			wg.Wait()
		}

		start := time.Now()

		for range 10 {
			_, err := l.Append(t.Context(), 1, []byte("record"))
			require.NoError(t, err)
		}
		require.LessOrEqual(t, time.Since(start), linger+10*syncTime)
	})
}
