package breaker

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"pgregory.net/rapid"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var start = time.Date(2026, 11, 25, 12, 0, 0, 0, time.UTC)

// call simulates one call and reports whether it was admitted.
func call(b *Breaker, now time.Time, o Outcome) bool {
	p, err := b.Allow(now)
	if err == nil {
		p.Done(now, o)
	}
	return err == nil
}

func TestConsecutiveFailuresOpen(t *testing.T) {
	b := New(Settings{FailureThreshold: 3, OpenTimeout: func(int) time.Duration { return time.Second }})
	for _, o := range []Outcome{Failure, Failure, Success, Failure, Failure, Ignored} {
		require.True(t, call(b, start, o))
	}
	require.Equal(t, Closed, b.State(start))
	require.True(t, call(b, start, Failure))
	require.Equal(t, Open, b.State(start))
	_, err := b.Allow(start)
	require.ErrorIs(t, err, ErrOpen)

	ok, at := b.Ready(start)
	require.False(t, ok)
	require.Equal(t, start.Add(time.Second), at)
}

func TestFailedProbeBacksOffAndSuccessfulProbeCloses(t *testing.T) {
	b := New(Settings{FailureThreshold: 1, OpenTimeout: func(n int) time.Duration { return time.Duration(n) * time.Second }})
	now := start
	call(b, now, Failure)
	now = now.Add(time.Second)
	require.Equal(t, HalfOpen, b.State(now))
	require.True(t, call(b, now, Failure))
	now = now.Add(time.Second)
	require.Equal(t, Open, b.State(now), "the second wait is longer")
	now = now.Add(time.Second)
	require.True(t, call(b, now, Success))
	require.Equal(t, Closed, b.State(now))
}

func TestInjectedClockWithFrozenWallClock(t *testing.T) {
	synctest.Test(t, TestFailedProbeBacksOffAndSuccessfulProbeCloses)
}

func TestIgnoredProbeAdmitsNextProbe(t *testing.T) {
	b := New(Settings{FailureThreshold: 1})
	call(b, start, Failure)
	now := start.Add(time.Minute)
	p, err := b.Allow(now)
	require.NoError(t, err)
	require.False(t, call(b, now, Success), "only one probe at a time")
	ok, at := b.Ready(now)
	require.False(t, ok)
	require.Zero(t, at)
	p.Done(now, Ignored)
	require.Equal(t, HalfOpen, b.State(now))
	require.True(t, call(b, now, Success))
}

func TestStaleOutcomeIsIgnored(t *testing.T) {
	b := New(Settings{FailureThreshold: 1})
	late, err := b.Allow(start)
	require.NoError(t, err)
	call(b, start, Failure)
	late.Done(start, Success)
	require.Equal(t, Open, b.State(start))
	now := start.Add(time.Minute)
	probe, err := b.Allow(now)
	require.NoError(t, err)
	late.Done(now, Failure)
	probe.Done(now, Success)
	require.Equal(t, Closed, b.State(now))
}

func TestBreakerMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		failures := rapid.IntRange(1, 4).Draw(t, "failures")
		wait := func(n int) time.Duration { return time.Duration(n) * time.Second }
		b := New(Settings{FailureThreshold: failures, OpenTimeout: wait})
		type inFlight struct {
			p    Permit
			live bool // granted in the current state
		}
		now, state, until := start, Closed, time.Time{}
		streak, trips := 0, 0
		var permits []inFlight
		move := func(to State) {
			state, streak = to, 0

			for i := range permits {
				permits[i].live = false
			}
		}
		live := func() (n int) {
			for _, p := range permits {
				if p.live {
					n++
				}
			}
			return n
		}
		trip := func() {
			move(Open)
			trips++
			until = now.Add(wait(trips))
		}
		t.Repeat(map[string]func(*rapid.T){
			"wait": func(t *rapid.T) {
				now = now.Add(time.Duration(rapid.IntRange(0, 3000).Draw(t, "ms")) * time.Millisecond)
			},
			"allow": func(t *rapid.T) {
				if state == Open && !now.Before(until) {
					move(HalfOpen)
				}

				allowsTrial := state == HalfOpen && live() == 0
				want := state == Closed || allowsTrial
				p, err := b.Allow(now)
				if (err == nil) != want {
					t.Fatalf("Allow in state %v with %d calls in flight: %v", state, live(), err)
				}
				if want {
					permits = append(permits, inFlight{p, true})
				}
			},
			"done": func(t *rapid.T) {
				if len(permits) == 0 {
					t.Skip("no calls in flight")
				}

				i := rapid.IntRange(0, len(permits)-1).Draw(t, "which")
				o := rapid.SampledFrom([]Outcome{Ignored, Success, Failure}).Draw(t, "outcome")
				finished := permits[i]
				permits = append(permits[:i], permits[i+1:]...)
				finished.p.Done(now, o)
				if !finished.live {
					return
				}

				switch {
				case state == Closed && o == Success:
					streak, trips = 0, 0
				case state == Closed && o == Failure:
					if streak++; streak == failures {
						trip()
					}
				case state == HalfOpen && o == Success:
					move(Closed)
				case state == HalfOpen && o == Failure:
					trip()
				}
			},
			"": func(t *rapid.T) {
				want := state
				if state == Open && !now.Before(until) {
					want = HalfOpen
				}
				if got := b.State(now); got != want {
					t.Fatalf("state %v, want %v", got, want)
				}
			},
		})
	})
}

func TestConcurrentCallersProbeOneAtATime(t *testing.T) {
	b := New(Settings{FailureThreshold: 1, OpenTimeout: func(int) time.Duration { return time.Nanosecond }})
	call(b, start, Failure)
	now := start.Add(time.Second)
	var inFlight, peak atomic.Int64
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 500 {
				p, err := b.Allow(now)
				if err != nil {
					continue
				}
				if n := inFlight.Add(1); n > peak.Load() {
					peak.Store(n)
				}
				inFlight.Add(-1)
				p.Done(now, Ignored)
			}
		})
	}
	wg.Wait()
	require.Equal(t, int64(1), peak.Load())
}
