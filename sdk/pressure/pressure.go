// Package pressure turns the state of an export pipeline into a backpressure signal for the
// adaptive sampler and the degrading exporter.
//
// A Monitor takes a Reading at most once per interval. New drops or a nearly full queue yield
// Reduce, and a queue at or below Low yields Recover. The range in between yields Hold, which
// prevents oscillation. A Monitor runs on the caller's goroutine and never blocks.
package pressure

import (
	"sync"
	"sync/atomic"
	"time"
)

// Queue utilization thresholds for Reduce and Recover.
const (
	High = 0.8
	Low  = 0.5
)

// Reading is a snapshot of an export pipeline.
type Reading struct {
	Utilization float64 // fraction of the queue in use, 0 to 1
	Dropped     uint64  // cumulative spans dropped for any reason
}

// Action is the recommended change in load.
type Action int

// Actions passed to the callback of Monitor.Step.
const (
	Hold Action = iota
	Reduce
	Recover
)

func evaluate(dropped uint64, now Reading) Action {
	switch {
	case now.Dropped > dropped, now.Utilization >= High:
		return Reduce
	case now.Utilization <= Low:
		return Recover
	default:
		return Hold
	}
}

// Monitor observes one export pipeline. It is safe for concurrent use.
type Monitor struct {
	source   func() Reading
	interval time.Duration
	now      func() time.Time
	start    time.Time
	due      atomic.Int64 // time of the next reading, in nanoseconds since start

	mu      sync.Mutex // guards dropped and serializes steps; acquired only with TryLock
	dropped uint64
}

// NewMonitor returns a monitor whose first step is due after one interval. source must not block
// and must be safe for concurrent use.
func NewMonitor(source func() Reading, interval time.Duration, now func() time.Time) *Monitor {
	m := &Monitor{source: source, interval: interval, now: now, start: now(), dropped: source().Dropped}
	m.due.Store(int64(interval))
	return m
}

// Step calls act if an interval has elapsed since the last call to it. Calls to act never overlap.
func (m *Monitor) Step(act func(Action)) {
	elapsed := int64(m.now().Sub(m.start))
	if elapsed < m.due.Load() || !m.mu.TryLock() {
		return
	}
	defer m.mu.Unlock()
	if elapsed < m.due.Load() {
		return // another goroutine already performed this step
	}
	m.due.Store(elapsed + int64(m.interval))
	reading := m.source()
	action := evaluate(m.dropped, reading)
	m.dropped = reading.Dropped
	act(action)
}
