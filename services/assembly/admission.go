package assembly

import (
	"context"
	"sync"
)

// memoryLimiter bounds the memory held by unacknowledged batches.
type admission struct {
	limit int64

	mu      sync.Mutex // guards used, waiting and freed
	used    int64
	waiting int
	freed   chan struct{} // closed and replaced when memory is freed
}

func newAdmission(limit int64) *admission {
	return &admission{limit: limit, freed: make(chan struct{})}
}

// acquire reserves n bytes, blocking until they are available or ctx is done. A request larger than
// the limit is admitted when nothing else is reserved.
func (a *admission) acquire(ctx context.Context, n int64) error {
	a.mu.Lock()
	for a.used > 0 && a.used+n > a.limit {
		freed := a.freed
		a.waiting++
		a.mu.Unlock()
		select {
		case <-freed:
		case <-ctx.Done():
		}
		a.mu.Lock()
		a.waiting--
		if ctx.Err() != nil {
			a.mu.Unlock()
			return ctx.Err()
		}
	}
	a.used += n
	a.mu.Unlock()
	return nil
}

func (a *admission) release(n int64) {
	if n == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.used -= n
	close(a.freed)
	a.freed = make(chan struct{})
}

// pressure is the level of memory pressure.
type pressure uint8

const (
	// pressureNone lets traces wait for their configured timeouts.
	relaxed pressure = iota
	// pressureHigh applies above 75% of the limit: idle traces close early, even without a root.
	tight
	// pressureFull applies while a push is blocked: all traces close.
	full
)

func (a *admission) read() (used int64, p pressure) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.waiting > 0:
		return a.used, full
	case a.used > a.limit/4*3:
		return a.used, tight
	}
	return a.used, relaxed
}
