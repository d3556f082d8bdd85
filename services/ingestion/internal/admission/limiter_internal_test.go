package admission

import (
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

var epoch = time.Unix(1_800_000_000, 0)

// requireWait checks the result of a take. A wait of 0 means that it is granted.
func requireWait(t require.TestingT, l *limiter, at time.Duration, n int, want time.Duration) {
	wait, ok := l.take(epoch.Add(at), n)
	require.Equal(t, want == 0, ok)
	require.Equal(t, want, wait)
}

func TestLimiterTake(t *testing.T) {
	type step struct {
		at   time.Duration
		n    int
		wait time.Duration
	}
	for name, c := range map[string]struct {
		rate  float64
		steps []step
	}{
		"burst":                       {10, []step{{0, 1, 0}, {0, 9, 0}, {0, 1, 1e8}}},
		"fractional tokens":           {0.1, []step{{0, 1, 0}, {4e9, 1, 6e9}, {10e9, 1, 0}}},
		"rejections are free":         {1, []step{{0, 1, 0}, {3e8, 1, 7e8}, {6e8, 1, 4e8}, {1e9, 1, 0}}},
		"oversized needs full bucket": {10, []step{{0, 1, 0}, {0, 50, 1e8}, {1e8, 50, 0}}},
		"oversized leaves debt":       {10, []step{{0, 49, 0}, {0, 1, 4e9}, {4e9, 1, 0}}},
		"time out of order":           {2, []step{{1e9, 1, 0}, {0, 1, 0}, {0, 2, 2e9}, {1e9, 2, 1e9}}},
		"idle time is capped":         {10, []step{{0, 10, 0}, {1e18, 10, 0}, {1e18, 1, 1e8}}},
		"wait saturates":              {1e-300, []step{{0, 1, 0}, {0, 1, math.MaxInt64}}},
		"no tokens":                   {1, []step{{0, 5, 0}, {0, 0, 0}, {0, -3, 0}, {0, 1, 5e9}}},
		"unlimited":                   {0, []step{{0, math.MaxInt, 0}, {0, 1, 0}}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLimiter(c.rate, time.Second)
			for _, s := range c.steps {
				requireWait(t, l, s.at, s.n, s.wait)
			}
		})
	}
}

func TestLimiterRefund(t *testing.T) {
	l := newLimiter(1, 4*time.Second)
	requireWait(t, l, 0, 4, 0)
	require.False(t, l.full(epoch))
	l.refund(3)
	requireWait(t, l, 0, 3, 0)
	l.refund(100)
	require.True(t, l.full(epoch))
	requireWait(t, l, 0, 4, 0)
	requireWait(t, l, 0, 1, time.Second)
	require.InDelta(t, 12, l.takeDemand(), 0)
	require.Zero(t, l.takeDemand())
}

func TestLimiterSetRateAddsNoTokens(t *testing.T) {
	l := newLimiter(10, 2*time.Second)
	l.setRate(epoch, 1, 4*time.Second)
	requireWait(t, l, 0, 4, 0)
	requireWait(t, l, 0, 2, 2*time.Second)
	l.setRate(epoch, 100, 2*time.Second)
	requireWait(t, l, 0, 200, 2*time.Second)
}

func TestLimiterGrantsAfterWaitWithinRate(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const largest = 1000
		perSecond := rapid.Float64Range(0.1, 1e4).Draw(t, "rate")
		l, at, granted := newLimiter(perSecond, time.Second), time.Duration(0), 0.0
		for _, n := range rapid.SliceOf(rapid.IntRange(1, largest)).Draw(t, "takes") {
			if wait, ok := l.take(epoch.Add(at), n); !ok {
				at += wait
				requireWait(t, l, at, n, 0)
			}

			granted += float64(n)
			require.LessOrEqual(t, granted, max(largest, perSecond)+perSecond*at.Seconds()+1e-3)
		}
	})
}

func TestLimiterConcurrentTakes(t *testing.T) {
	l := newLimiter(100, time.Second)
	var granted atomic.Int64
	var wg sync.WaitGroup
	for range 400 {
		wg.Go(func() {
			if _, ok := l.take(epoch, 1); ok {
				granted.Add(1)
			}
		})
	}
	wg.Wait()
	require.EqualValues(t, 100, granted.Load())
}
