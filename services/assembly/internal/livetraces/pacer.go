package livetraces

import (
	"sync"
	"time"
)

const (
	// maxSpeedup is how much faster than real time a backlog is read, at least.
	maxSpeedup = 10
	// backlogFraction is the part of MaxPendingBytes that a backlog may fill at any speed.
	backlogFraction = 8
	// slackFraction is the part of the idle timeout by which the pace may be uneven. A delay is at most
	// twice as long, so it does not close a trace.
	slackFraction = 16
)

// pacer keeps a backlog in the WAL. Every span is held for the idle timeout, so reading as fast as the
// CPU allows would fill the buffer and then decide traces early.
//
// A batch is delayed only if event time advances more than maxSpeedup times as fast as the clock, and
// the bytes also exceed the rate that fills the backlog's part of the buffer. Live traffic is therefore
// not delayed at any volume, and a backlog always shrinks. The zero value is ready for concurrent use.
type pacer struct {
	mu sync.Mutex // guards the fields below, which are in Unix nanoseconds
	// newest is the latest event time seen.
	newest int64
	// The earliest time of the next batch under each of the two rates.
	dueByTime, dueByBytes int64
}

// delay accounts for a batch whose last span ended at end, and returns how long its sender must wait.
func (p *pacer) delay(now, end, sizeBytes int64, limits *Limits) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()

	advance := max(min(end, now)-p.newest, 0)
	if p.newest == 0 {
		p.newest = advance
		return 0
	}

	p.newest += advance

	slack := int64(limits.TraceIdleTimeout) / slackFraction
	schedule := func(due, cost int64) int64 {
		return min(max(due, now-slack), now+slack) + min(cost, slack)
	}

	filled := float64(sizeBytes) * backlogFraction / float64(limits.MaxPendingBytes)
	p.dueByBytes = schedule(p.dueByBytes, int64(filled*float64(limits.TraceIdleTimeout)))
	p.dueByTime = schedule(p.dueByTime, advance/maxSpeedup)

	return time.Duration(max(min(p.dueByTime, p.dueByBytes)-now, 0))
}
