package event_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/test/simulation/event"
)

// The reference is Erlang's C formula for an M/M/2 queue with a utilization of 0.75.
func TestWaitingTimeMatchesQueueingTheory(t *testing.T) {
	const arrivalsPerSecond, servers, meanWaitSeconds = 1.5, 2, 9.0 / 7

	var (
		loop   event.Loop
		slots  event.Semaphore
		waited time.Duration
		served int
	)

	random := rand.New(rand.NewPCG(1, 2))
	exponential := func(rate float64) time.Duration { return time.Duration(random.ExpFloat64() / rate * 1e9) }

	serve := func() {
		arrival := loop.Now()
		loop.Acquire(&slots, event.Never)

		waited += loop.Now() - arrival
		served++

		loop.Sleep(exponential(1))
		loop.Release(&slots)
	}

	loop.Resize(&slots, servers)
	loop.Go(func() {
		for {
			loop.Sleep(exponential(arrivalsPerSecond))
			loop.Go(serve)
		}
	})
	loop.Run(24 * time.Hour)

	assert.InEpsilon(t, meanWaitSeconds, waited.Seconds()/float64(served), 0.1)
}

func TestExpiredWaitTakesNoSlot(t *testing.T) {
	var (
		loop  event.Loop
		slots event.Semaphore
		log   []string
	)

	loop.Resize(&slots, 1)

	for _, deadline := range []time.Duration{event.Never, time.Second, time.Minute} {
		loop.Go(func() {
			ok := loop.Acquire(&slots, deadline)
			log = append(log, fmt.Sprint(loop.Now(), ok))

			if ok {
				loop.Sleep(5 * time.Second)
				loop.Release(&slots)
			}
		})
	}

	loop.Run(time.Hour)

	assert.Equal(t, []string{"0s true", "1s false", "5s true"}, log)
	assert.Zero(t, slots.Used())
}

func TestRunEndsBlockedProcesses(t *testing.T) {
	var (
		loop  event.Loop
		never event.Signal
	)

	before := runtime.NumGoroutine()

	for range 100 {
		loop.Go(func() {
			loop.Wait(&never, event.Never)
			t.Error("the process continued")
		})
	}

	loop.Run(time.Second)
	assert.LessOrEqual(t, runtime.NumGoroutine(), before)
}
