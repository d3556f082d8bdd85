package ctxtime

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		start := time.Now()
		require.NoError(t, Sleep(ctx, time.Second))
		require.Equal(t, time.Second, time.Since(start))
		require.ErrorIs(t, Sleep(ctx, time.Hour), context.DeadlineExceeded)
		require.Equal(t, time.Minute, time.Since(start))
		require.ErrorIs(t, Sleep(ctx, 0), context.DeadlineExceeded)
	})
}

func TestTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
		defer cancel()

		for range Ticks(ctx, time.Second) {
			break
		}
		require.Len(t, slices.Collect(TicksFromNow(ctx, time.Second)), 3)
		require.Len(t, slices.Collect(TicksFromNow(ctx, time.Second)), 1)
		require.Empty(t, slices.Collect(Ticks(ctx, time.Second)))
	})
}
