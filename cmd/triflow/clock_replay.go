//go:build replay

package main

import (
	"os"
	"sync"
	"time"

	"github.com/triflow/triflow/internal/sharedclock"
)

// replayClock is set by the benchmark that replays a day. Retention and expiry count from the time of a write,
// so they take effect only if the clock advances with the telemetry.
var replayClock = sync.OnceValue(func() *sharedclock.Clock {
	clock, err := sharedclock.Open(os.Getenv(sharedclock.PathVariable))
	if err != nil {
		panic(err)
	}
	return clock
})

// now is the clock of all services.
func now() time.Time { return replayClock().Now() }
