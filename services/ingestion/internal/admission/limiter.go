package admission

import (
	"math"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// limiter extends rate.Limiter with requests larger than the burst, refunds and demand tracking.
// It is safe for concurrent use. For take, refund and full, a nil limiter is unlimited.
type limiter struct {
	mu     sync.Mutex // guards the fields below and makes sequences of bucket calls atomic
	bucket *rate.Limiter
	now    time.Time // latest time seen
	demand float64   // tokens requested since takeDemand
}

// newLimiter returns a full limiter, or nil if perSecond is 0.
func newLimiter(perSecond float64, burst time.Duration) *limiter {
	if perSecond == 0 {
		return nil
	}
	return &limiter{bucket: rate.NewLimiter(rate.Limit(perSecond), burstTokens(perSecond, burst))}
}

func burstTokens(perSecond float64, burst time.Duration) int {
	return int(min(max(1, perSecond*burst.Seconds()), math.MaxInt/2))
}

// advance keeps time monotonic. Concurrent requests present their timestamps out of order, and
// rate.Limiter would credit the same interval twice.
func (l *limiter) advance(now time.Time) {
	if now.After(l.now) {
		l.now = now
	}
}

// take consumes n tokens, or consumes none and returns the time until they are available. A request
// larger than the burst needs a full bucket and leaves it in debt, which preserves the average rate.
func (l *limiter) take(now time.Time, n int) (wait time.Duration, ok bool) {
	if l == nil || n <= 0 {
		return 0, true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.advance(now)
	l.demand += float64(n)
	burst := l.bucket.Burst()
	if need := min(n, burst); !l.bucket.AllowN(l.now, need) {
		seconds := (float64(need) - l.bucket.TokensAt(l.now)) / float64(l.bucket.Limit())
		ns := math.Ceil(seconds*float64(time.Second)) + float64(l.now.Sub(now))
		if ns >= math.MaxInt64 {
			return rate.InfDuration, false
		}
		return time.Duration(ns), false
	}
	if debt := n - burst; debt > 0 {
		// ReserveN is capped by the burst, and reserving in steps could take millions of calls.
		l.bucket.SetBurstAt(l.now, debt)
		l.bucket.ReserveN(l.now, debt)
		l.bucket.SetBurstAt(l.now, burst)
	}
	return 0, true
}

// refund returns n tokens, up to the burst.
func (l *limiter) refund(n int) {
	if l == nil || n <= 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bucket.ReserveN(l.now, -n) // Reservation.Cancel ignores reservations that are already due
}

func (l *limiter) full(now time.Time) bool {
	if l == nil {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bucket.TokensAt(now) >= float64(l.bucket.Burst())
}

func (l *limiter) setRate(now time.Time, perSecond float64, burst time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.advance(now)
	l.bucket.SetLimitAt(l.now, rate.Limit(perSecond))
	l.bucket.SetBurstAt(l.now, burstTokens(perSecond, burst))
}

func (l *limiter) perSecond() float64 { return float64(l.bucket.Limit()) }

func (l *limiter) takeDemand() float64 {
	l.mu.Lock()
	defer l.mu.Unlock()

	demand := l.demand
	l.demand = 0
	return demand
}
