package offline

import (
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"
)

const (
	// The interval of a wait doubles between these limits, because most waits are short.
	minPollInterval, maxPollInterval = 2 * time.Millisecond, 200 * time.Millisecond
	// stallTimeout limits each request, and the time for which the services may make no progress.
	stallTimeout = 10 * time.Minute
)

// wait calls isDone until it returns true or an error other than a timeout. workDone returns a count that grows
// while the services make progress. It is called once per stallTimeout, and the wait fails if the count has not grown.
func wait(ctx context.Context, isDone func() (bool, error), workDone func() (int64, error)) error {
	var previous int64

	deadline := time.Now().Add(stallTimeout)

	for interval := minPollInterval; ; interval = min(2*interval, maxPollInterval) {
		// On a busy machine, one call can exceed its time limit while the services make progress.
		ok, err := isDone()
		if ok || err != nil && connect.CodeOf(err) != connect.CodeDeadlineExceeded {
			return err
		}

		if time.Now().After(deadline) {
			current, err := workDone()
			if err != nil {
				return err
			}
			if current <= previous {
				return fmt.Errorf("no progress for %v", stallTimeout)
			}

			previous = current
			deadline = time.Now().Add(stallTimeout)
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(interval):
		}
	}
}
