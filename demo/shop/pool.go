package shop

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/triflow/triflow/internal/ctxtime"
)

// maxUtilization is reported when all workers are busy. The rest models operating system overhead.
const maxUtilization = 0.97

// pool simulates a replica's CPU as a set of workers with a FIFO queue, and tracks their
// utilization.
type pool struct {
	workers         int
	idleUtilization float64
	slots           *semaphore.Weighted

	mu        sync.Mutex // guards the fields below
	busy      int
	busyTime  time.Duration // cumulative worker time as of updatedAt
	updatedAt time.Time
	// Snapshot from the previous call to utilization.
	lastBusyTime time.Duration
	lastReadAt   time.Time
}

func newPool(workers int, idle float64, now time.Time) *pool {
	return &pool{
		workers: workers, idleUtilization: idle, slots: semaphore.NewWeighted(int64(workers)),
		updatedAt: now, lastReadAt: now,
	}
}

// hold acquires a worker and occupies it for d. It returns ctx.Err() if ctx is done first.
func (p *pool) hold(ctx context.Context, d time.Duration) error {
	if err := p.slots.Acquire(ctx, 1); err != nil {
		return err
	}
	defer p.slots.Release(1)
	p.addBusy(+1)
	defer p.addBusy(-1)
	return ctxtime.Sleep(ctx, d)
}

func (p *pool) addBusy(delta int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.accumulate(time.Now())
	p.busy += delta
}

// accumulate advances busyTime to now. The caller must hold mu.
func (p *pool) accumulate(now time.Time) {
	p.busyTime += now.Sub(p.updatedAt) * time.Duration(p.busy)
	p.updatedAt = now
}

// utilization returns the fraction of capacity used since the last call, scaled to the range from
// idleUtilization to maxUtilization.
func (p *pool) utilization(now time.Time) float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.accumulate(now)

	busy := 0.0
	if capacity := now.Sub(p.lastReadAt) * time.Duration(p.workers); capacity > 0 {
		busy = min(1, float64(p.busyTime-p.lastBusyTime)/float64(capacity))
	}

	p.lastBusyTime, p.lastReadAt = p.busyTime, now
	return p.idleUtilization + (maxUtilization-p.idleUtilization)*busy
}
