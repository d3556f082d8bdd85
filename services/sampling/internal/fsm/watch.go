package fsm

import (
	"context"
	"errors"
	"fmt"

	"github.com/triflow/triflow/services/sampling/internal/decide"
)

// ErrWatcherBehind indicates that decisions were evicted before a watcher read them.
var ErrWatcherBehind = errors.New("watcher fell behind: unread decisions were evicted")

// Cursor is a watcher's position in the decision table.
type Cursor struct {
	generation uint64 // restoring a snapshot invalidates the cursor
	next       uint64
}

// Watch returns a cursor after the latest decision and signals wake whenever more may be available.
// wake must have a buffer of one.
func (f *FSM) Watch(wake chan struct{}) Cursor {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.watchers[wake] = struct{}{}
	return Cursor{f.generation, f.state.Next()}
}

// Unwatch stops signaling wake.
func (f *FSM) Unwatch(wake chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.watchers, wake)
}

// WaitApplied blocks until the entry at index is applied or ctx ends.
func (f *FSM) WaitApplied(ctx context.Context, index uint64) error {
	if f.AppliedIndex() >= index { // avoids the write lock
		return nil
	}

	wake := make(chan struct{}, 1)
	f.Watch(wake)
	defer f.Unwatch(wake)

	for f.AppliedIndex() < index {
		select {
		case <-wake:
		case <-ctx.Done():
			return fmt.Errorf("catch up with entry %d: %w", index, ctx.Err())
		}
	}
	return nil
}

// setApplied records the applied index and signals the watchers. f.mu must be held.
func (f *FSM) setApplied(index uint64) {
	f.applied = index
	for r := range f.watchers {
		select {
		case r <- struct{}{}:
		default: // a signal is already pending
		}
	}
}

// ReadDecisions returns about one log entry's worth of decisions and advances c. It returns nil at
// the end of the table, or ErrWatcherBehind.
func (f *FSM) ReadDecisions(c *Cursor) ([]decide.Decision, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if c.generation != f.generation {
		return nil, ErrWatcherBehind
	}
	if c.next == f.state.Next() {
		return nil, nil
	}

	decisions := f.state.From(c.next)
	if len(decisions) == 0 {
		return nil, ErrWatcherBehind
	}

	c.next += uint64(len(decisions))
	return decisions, nil
}
