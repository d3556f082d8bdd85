package livetraces

import (
	"context"
	"sync"
)

// memoryLimiter bounds the memory held by unacknowledged batches.
type memoryLimiter struct {
	limit int64

	mu      sync.Mutex // guards used, waiting and freed
	used    int64
	waiting int
	freed   chan struct{} // closed and replaced when memory is freed
}

func newMemoryLimiter(limit int64) *memoryLimiter {
	return &memoryLimiter{limit: limit, freed: make(chan struct{})}
}

// acquire reserves n bytes, blocking until they are available or ctx is done. A request larger than
// the limit is admitted when nothing else is reserved.
func (a *memoryLimiter) acquire(ctx context.Context, n int64) error {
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

func (a *memoryLimiter) release(n int64) {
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
	pressureNone pressure = iota
	// pressureHigh applies above 75% of the limit: idle traces close early, even without a root.
	pressureHigh
	// pressureFull applies while a push is blocked: all traces close.
	pressureFull
)

func (a *memoryLimiter) usage() (used int64, p pressure) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.waiting > 0:
		return a.used, pressureFull
	case a.used > a.limit/4*3:
		return a.used, pressureHigh
	}
	return a.used, pressureNone
}
