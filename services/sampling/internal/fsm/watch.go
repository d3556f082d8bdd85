package fsm

import (
	"errors"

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
func (m *FSM) Watch(wake chan struct{}) Cursor {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.watchers[wake] = struct{}{}
	return Cursor{m.generation, m.state.Next()}
}

// Unwatch stops signaling wake.
func (m *FSM) Unwatch(wake chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.watchers, wake)
}

// notifyDecisionWatchers requires m.mu to be held.
func (m *FSM) notifyDecisionWatchers() {
	for r := range m.watchers {
		select {
		case r <- struct{}{}:
		default: // a signal is already pending
		}
	}
}

// ReadDecisions returns about one log entry's worth of decisions and advances c. It returns nil at
// the end of the table, or ErrWatcherBehind.
func (m *FSM) ReadDecisions(c *Cursor) ([]decide.Decision, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if c.generation != m.generation {
		return nil, ErrWatcherBehind
	}
	if c.next == m.state.Next() {
		return nil, nil
	}
	decisions := m.state.From(c.next)
	if len(decisions) == 0 {
		return nil, ErrWatcherBehind
	}
	c.next += uint64(len(decisions))
	return decisions, nil
}
