// Package ctxtime provides sleeps and periodic loops that end when a context is done.
package ctxtime

import (
	"context"
	"iter"
	"time"
)

// Sleep waits for d or until ctx is done, and returns ctx.Err().
func Sleep(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// Ticks yields after every interval until ctx is done. Like time.Ticker, it drops missed ticks.
func Ticks(ctx context.Context, interval time.Duration) iter.Seq[time.Time] {
	return ticks(ctx, interval, false)
}

// TicksFromNow is like Ticks, but first yields immediately, even if ctx is done.
func TicksFromNow(ctx context.Context, interval time.Duration) iter.Seq[time.Time] {
	return ticks(ctx, interval, true)
}

func ticks(ctx context.Context, interval time.Duration, immediate bool) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()

		for more := !immediate || yield(time.Now()); more; {
			select {
			case now := <-ticker.C:
				more = yield(now)
			case <-ctx.Done():
				return
			}
		}
	}
}
