package fsm

import (
	"bufio"
	"fmt"
	"hash/maphash"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/services/sampling/internal/decide"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

// FSM holds the replicated decisions, documents and leases of one Raft group. Only Raft's apply
// goroutine modifies it; reads are safe for concurrent use.
type FSM struct {
	seed uint64

	mu               sync.RWMutex // guards the fields below
	state            *decide.State
	documents        *document.State // empty except in group 0
	rules            Rules
	documentsChanged chan struct{} // closed at the next document change
	generation       uint64        // incremented whenever the state is replaced
	watchers         map[chan struct{}]struct{}
}

// ApplyResult is the result of applying a decision command.
type ApplyResult struct {
	decide.Result
	Err error
}

// New returns an empty state machine.
func New() *FSM {
	seed := maphash.Bytes(maphash.MakeSeed(), nil)
	m := &FSM{seed: seed, documentsChanged: make(chan struct{}), watchers: map[chan struct{}]struct{}{}}
	m.replaceState(decide.New(seed), document.New())
	return m
}

func (m *FSM) replaceState(state *decide.State, documents *document.State) {
	r := newRules(documents)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state, m.documents, m.rules, m.generation = state, documents, r, m.generation+1
	m.notifyDecisionWatchers()
	m.notifyDocumentWatchers()
}

// Apply implements raft.FSM. It returns an ApplyResult or a ChangeResult. A malformed command
// leaves the state unchanged on every voter.
func (m *FSM) Apply(entry *raft.Log) any {
	if document.IsCommand(entry.Data) {
		return m.applyChange(entry.Term, entry.Data)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	result, err := m.state.Apply(entry.Term, entry.Data)
	if err != nil {
		return ApplyResult{Err: fmt.Errorf("entry %d of term %d: %w", entry.Index, entry.Term, err)}
	}
	m.notifyDecisionWatchers()
	return ApplyResult{Result: result}
}

// Snapshot implements raft.FSM. The snapshot may be persisted concurrently with Apply.
func (m *FSM) Snapshot() (raft.FSMSnapshot, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return snapshot{m.documents.Snapshot(), m.state.Snapshot()}, nil
}

// Restore implements raft.FSM. A corrupt snapshot leaves the state unchanged.
func (m *FSM) Restore(from io.ReadCloser) error {
	defer func() { _ = from.Close() }()
	in := bufio.NewReaderSize(from, 1<<16)
	documents, err := document.Restore(in)
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	state, err := decide.Restore(in, m.seed)
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	m.replaceState(state, documents)
	return nil
}

// Lookup returns the decision of each trace, in order, with a nil Cause if there is none. final
// reports whether all are keeps, which never change and can therefore be served by a stale replica.
func (m *FSM) Lookup(traces []id.Trace) (found []decide.Decision, final bool) {
	found, final = make([]decide.Decision, len(traces)), true
	m.mu.RLock()
	defer m.mu.RUnlock()
	for i, t := range traces {
		found[i], _ = m.state.Get(t)
		final = final && found[i].Cause != nil && found[i].Keep
	}
	return found, final
}

// Rules returns the policies of the current epoch.
func (m *FSM) Rules() Rules {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.rules
}

// Limits returns the replicated retention limits.
func (m *FSM) Limits() decide.Limits {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.Limits()
}

// Size returns the number of retained decisions and their memory usage.
func (m *FSM) Size() (decisions, bytes int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.Len(), m.state.SizeBytes()
}

type snapshot struct {
	documents *document.Snapshot
	state     *decide.Snapshot
}

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	_, err := s.documents.WriteTo(sink)
	if err == nil {
		_, err = s.state.WriteTo(sink)
	}
	if err != nil {
		_ = sink.Cancel() // report the write error instead
		return fmt.Errorf("write snapshot %s: %w", sink.ID(), err)
	}
	return sink.Close()
}

func (snapshot) Release() {}
