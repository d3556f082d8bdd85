package sampling

import (
	"errors"

	"github.com/triflow/triflow/services/sampling/internal/decide"
)

// ErrWatcherBehind indicates that decisions were evicted before a watcher read them.
var errBehind = errors.New("watcher fell behind: unread decisions were evicted")

// Cursor is a watcher's position in the decision table.
type cursor struct {
	life uint64 // restoring a snapshot invalidates the cursor
	next uint64
}

// Watch returns a cursor after the latest decision and signals wake whenever more may be available.
// wake must have a buffer of one.
func (m *machine) watch(wake chan struct{}) cursor {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.readers[wake] = struct{}{}
	return cursor{m.life, m.state.Next()}
}

// Unwatch stops signaling wake.
func (m *machine) unwatch(wake chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.readers, wake)
}

// notifyDecisionWatchers requires m.mu to be held.
func (m *machine) wake() {
	for r := range m.readers {
		select {
		case r <- struct{}{}:
		default: // a signal is already pending
		}
	}
}

// ReadDecisions returns about one log entry's worth of decisions and advances c. It returns nil at
// the end of the table, or ErrWatcherBehind.
func (m *machine) since(c *cursor) ([]decide.Decision, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if c.life != m.life {
		return nil, errBehind
	}
	if c.next == m.state.Next() {
		return nil, nil
	}
	decisions := m.state.From(c.next)
	if len(decisions) == 0 {
		return nil, errBehind
	}
	c.next += uint64(len(decisions))
	return decisions, nil
}
