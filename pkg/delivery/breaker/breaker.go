// Package breaker adapts the two-step circuit breaker of sony/gobreaker.
//
// gobreaker counts failures, admits one probe at a time while half-open and ignores the results of
// calls admitted before a state change. Its open timeout is constant and uses the wall clock, so this
// package times the open state instead, which allows backoff and an injected clock.
package breaker

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/sony/gobreaker/v2"
)

// ErrOpen is returned by Allow while the breaker is open or a probe is in flight.
var ErrOpen = gobreaker.ErrOpenState

// State is the state of a circuit breaker.
type State = gobreaker.State

// Circuit breaker states.
const (
	Closed   = gobreaker.StateClosed
	Open     = gobreaker.StateOpen
	HalfOpen = gobreaker.StateHalfOpen
)

// Outcome classifies the result of a call.
type Outcome uint8

// Call outcomes.
const (
	Ignored Outcome = iota // not counted, such as a canceled call
	Success                // the server responded, even if it rejected an invalid request
	Failure                // no response, or a server error
)

var outcomeErrors = [...]error{Ignored: errors.New("ignored"), Success: nil, Failure: errors.New("failed")}

// Settings configures a Breaker. Zero values select the defaults.
type Settings struct {
	// FailureThreshold is the number of consecutive failures that open the breaker. The default is 5.
	FailureThreshold int
	// OpenTimeout returns how long the breaker stays open after the nth consecutive trip, starting at
	// 1. It must not block. The default is always 10s.
	OpenTimeout func(n int) time.Duration
}

// Breaker is a circuit breaker. It is safe for concurrent use.
type Breaker struct {
	cb          *gobreaker.TwoStepCircuitBreaker[struct{}]
	openTimeout func(n int) time.Duration

	mu        sync.Mutex // guards the fields below; not held between Allow and Done
	trips     int        // times opened since the last success in the closed state
	openUntil time.Time
}

// New returns a closed breaker.
func New(s Settings) *Breaker {
	if s.OpenTimeout == nil {
		s.OpenTimeout = func(int) time.Duration { return 10 * time.Second }
	}

	threshold := cmp.Or(s.FailureThreshold, 5)
	b := &Breaker{openTimeout: s.OpenTimeout}
	b.cb = gobreaker.NewTwoStepCircuitBreaker[struct{}](gobreaker.Settings{
		MaxRequests: 1,
		Timeout:     time.Nanosecond, // superseded by openUntil
		ReadyToTrip: func(c gobreaker.Counts) bool { return int(c.ConsecutiveFailures) >= threshold },
		IsExcluded:  func(err error) bool { return errors.Is(err, outcomeErrors[Ignored]) },
		OnStateChange: func(_ string, _, to State) {
			if to == Open {
				b.trips++
			}
		},
	})

	return b
}

// Permit admits one call.
type Permit struct {
	breaker *Breaker
	done    func(error)
}

// Allow returns a permit or ErrOpen. It does not wait for the open timeout or for other calls.
func (b *Breaker) Allow(now time.Time) (Permit, error) {
	// An injected clock can pass openUntil before the wall clock passes gobreaker's 1ns timeout.
	for b.cb.State() == Open && b.State(now) == HalfOpen {
		time.Sleep(time.Nanosecond)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Before(b.openUntil) {
		return Permit{}, ErrOpen
	}

	b.openUntil = time.Time{}
	done, err := b.cb.Allow()
	if err != nil {
		return Permit{}, ErrOpen
	}
	return Permit{b, done}, nil
}

// Done records the outcome of the call. It must be called exactly once per granted permit.
func (p Permit) Done(now time.Time, o Outcome) {
	b := p.breaker
	b.mu.Lock()
	defer b.mu.Unlock()

	trips := b.trips
	p.done(outcomeErrors[o])
	if b.trips > trips {
		b.openUntil = now.Add(b.openTimeout(b.trips))
	} else if b.cb.Counts().TotalSuccesses > 0 {
		b.trips = 0
	}
}

// State returns the state at the given time.
func (b *Breaker) State(now time.Time) State {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Before(b.openUntil) {
		return Open
	}
	if b.cb.State() == Closed {
		return Closed
	}
	return HalfOpen
}

// Ready reports whether Allow would succeed. If not, retryAt is the end of the open state, or zero
// while a probe is in flight.
func (b *Breaker) Ready(now time.Time) (ok bool, retryAt time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Before(b.openUntil) {
		return false, b.openUntil
	}

	counts := b.cb.Counts()
	return b.cb.State() == Closed || counts.Requests == counts.TotalExclusions, time.Time{}
}
