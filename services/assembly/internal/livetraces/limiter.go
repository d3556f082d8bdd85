package livetraces

import (
	"context"
	"sync"
)

// memoryLimiter bounds the memory held by unacknowledged batches.
type memoryLimiter struct {
	limit     int64
	pressured chan struct{} // see Buffer.Pressure

	mu      sync.Mutex // guards used, waiting and freed
	used    int64
	waiting int
	freed   chan struct{} // closed and replaced when memory is freed
}

func newMemoryLimiter(limit int64) *memoryLimiter {
	return &memoryLimiter{limit: limit, freed: make(chan struct{}), pressured: make(chan struct{}, 1)}
}

// acquire reserves n bytes, blocking until they are available or ctx is done. A request larger than
// the limit is admitted when nothing else is reserved.
func (m *memoryLimiter) acquire(ctx context.Context, n int64) error {
	m.mu.Lock()
	for m.used > 0 && m.used+n > m.limit {
		freed := m.freed
		m.waiting++
		m.signalPressure()
		m.mu.Unlock()

		select {
		case <-freed:
		case <-ctx.Done():
		}
		m.mu.Lock()
		m.waiting--
		if ctx.Err() != nil {
			m.mu.Unlock()
			return ctx.Err()
		}
	}

	m.used += n
	m.signalPressure()
	m.mu.Unlock()
	return nil
}

// grow adds n bytes to a reservation without blocking. Later calls of acquire wait for them.
func (m *memoryLimiter) grow(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.used += n
	m.signalPressure()
}

func (m *memoryLimiter) release(n int64) {
	if n == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()

	m.used -= n
	close(m.freed)
	m.freed = make(chan struct{})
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

func (m *memoryLimiter) usage() (used int64, p pressure) {
	m.mu.Lock()
	defer m.mu.Unlock()

	return m.used, m.pressure()
}

// pressure requires mu.
func (m *memoryLimiter) pressure() pressure {
	switch {
	case m.waiting > 0:
		return pressureFull
	case m.used > m.limit/4*3:
		return pressureHigh
	}
	return pressureNone
}

// signalPressure requires mu.
func (m *memoryLimiter) signalPressure() {
	if m.pressure() == pressureNone {
		return
	}

	select {
	case m.pressured <- struct{}{}:
	default:
	}
}
