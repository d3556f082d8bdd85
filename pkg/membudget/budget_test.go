package membudget

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestShareFollowsLimit(t *testing.T) {
	for name, c := range map[string]struct {
		budget  *Budget
		wantMiB int64
	}{
		"nil budget":  {budget: nil, wantMiB: 256},
		"no limit":    {budget: New(0), wantMiB: 256},
		"large limit": {budget: New(24 << 30), wantMiB: 256},
		"small limit": {budget: New(400 << 20), wantMiB: 100},
		"tiny limit":  {budget: New(1 << 20), wantMiB: 8},
		"one service": {budget: NewDedicated(400 << 20), wantMiB: 200},
	} {
		require.Equal(t, c.wantMiB<<20, c.budget.Share(PendingSpans), name)
	}
}

func TestUsageSumsTrackedGauges(t *testing.T) {
	b := New(0)
	b.Override(Requests, 7)
	b.Track(Requests, func() int64 { return 1 })
	b.Track(LogStores, func() int64 { return 2 })
	b.Track(LogStores, func() int64 { return 3 })
	untrack := b.Track(WALCache, func() int64 { return 4 })
	untrack()

	require.Equal(t, []Usage{
		{Holder: LogStores, UsedBytes: 5, ShareBytes: math.MaxInt64},
		{Holder: Requests, UsedBytes: 1, ShareBytes: 7},
	}, b.Usage())
}

func TestSharedCreatesOneInstance(t *testing.T) {
	b := New(0)
	create := func() *int { return new(int) }
	first := Shared(b, StorageCache, create)

	require.Same(t, first, Shared(b, StorageCache, create))
	require.NotSame(t, first, Shared(New(0), StorageCache, create))
}

func TestWaitPausesUntilPressureFalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(1000)
		require.Equal(t, Critical, b.ObserveHeap(950, 1000))

		ctx, cancel := context.WithTimeout(t.Context(), 10*maxDelay)
		defer cancel()
		require.ErrorIs(t, b.Wait(ctx, 1), context.DeadlineExceeded)

		done := make(chan error)
		go func() { done <- b.Wait(t.Context(), 1) }()
		synctest.Wait()

		require.Equal(t, High, b.ObserveHeap(800, 1000))
		require.NoError(t, <-done)
		require.Error(t, b.Wait(ctx, 1), "high pressure delays a batch")

		require.Equal(t, Normal, b.ObserveHeap(700, 1000))
		require.NoError(t, b.Wait(ctx, 1))
	})
}

func TestLimitStaysTooSmallAfterPressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(1000)
		b.ObserveHeap(700, 1000)
		require.False(t, b.IsTooSmall())

		b.ObserveHeap(800, 1000)
		time.Sleep(tooSmallPeriod - time.Second)
		b.ObserveHeap(700, 1000)
		require.True(t, b.IsTooSmall())

		time.Sleep(time.Second)
		require.False(t, b.IsTooSmall())
	})
}

func TestTrimmerReleasesOnlyAfterManySparseUses(t *testing.T) {
	var trimmer Trimmer
	buffer := make([]byte, 2*maxSmallBufferBytes)

	for range 2 {
		require.False(t, trimmer.ShouldRelease(buffer))

		for range maxSparseUses - 1 {
			require.False(t, trimmer.ShouldRelease(buffer[:1]))
		}
	}
	require.True(t, trimmer.ShouldRelease(buffer[:1]))
}

func TestCriticalPressureInterruptsWork(t *testing.T) {
	b := New(1000)

	running, cancel := b.WithInterrupt(t.Context())
	defer cancel()

	b.ObserveHeap(800, 1000)
	require.NoError(t, running.Err())

	b.ObserveHeap(900, 1000)
	require.ErrorIs(t, context.Cause(running), ErrCritical)

	refused, cancel := b.WithInterrupt(t.Context())
	require.ErrorIs(t, context.Cause(refused), ErrCritical)
	cancel()

	b.ObserveHeap(500, 1000)

	later, cancel := b.WithInterrupt(t.Context())
	require.NoError(t, later.Err())
	cancel()
	require.Len(t, b.interrupts, 1)
}
