package fsm

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/services/sampling/internal/decide"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

// FSM is the raft.FSM that holds the replicated decisions, documents and leases of one Raft group.
// Only Raft's apply goroutine modifies it; reads are safe for concurrent use. A snapshot consists of
// the applied index (8 bytes, big-endian), the documents and the decisions.
type FSM struct {
	seed uint64

	mu               sync.RWMutex // guards the fields below
	storageErr       func() error
	applied          uint64 // index of the last applied command
	state            *decide.State
	documents        *document.Tenants // empty except in group 0
	rules            map[string]Rules  // by owner of the documents
	documentsChanged chan struct{}     // closed at the next document change
	generation       uint64            // incremented whenever the state is replaced
	watchers         map[chan struct{}]struct{}
}

// ApplyResult is the result of applying a decision command.
type ApplyResult struct {
	decide.Result
	Err error
}

// New returns an empty state machine. Call Reset before passing it to Raft.
func New() *FSM {
	seed := maphash.Bytes(maphash.MakeSeed(), nil)
	m := &FSM{seed: seed, documentsChanged: make(chan struct{}), watchers: map[chan struct{}]struct{}{}}
	m.replaceState(0, decide.New(seed), document.NewTenants())
	return m
}

// Reset clears the state before Raft restarts. Entries are rejected once storageErr returns an
// error.
func (f *FSM) Reset(storageErr func() error) {
	f.mu.Lock()
	f.storageErr = storageErr
	f.mu.Unlock()
	f.replaceState(0, decide.New(f.seed), document.NewTenants())
}

func (f *FSM) replaceState(applied uint64, state *decide.State, documents *document.Tenants) {
	r := map[string]Rules{}
	for _, owner := range documents.Owners() {
		r[owner] = newRules(documents.For(owner))
	}
	f.mu.Lock()
	defer f.mu.Unlock()

	f.state = state
	f.documents = documents
	f.rules = r
	f.generation++
	f.setApplied(applied)
	f.notifyDocumentWatchers()
}

// Apply implements raft.FSM. It returns an ApplyResult or a ChangeResult. A malformed command
// leaves the state unchanged on every voter. Entries are rejected after a storage failure, because
// some may be missing.
func (f *FSM) Apply(entry *raft.Log) any {
	f.mu.RLock()
	storageErr := f.storageErr
	f.mu.RUnlock()
	if err := storageErr(); err != nil {
		return ApplyResult{Err: err}
	}
	if document.IsCommand(entry.Data) {
		return f.applyChange(entry)
	}
	f.mu.Lock()
	defer f.mu.Unlock()

	result, err := f.state.Apply(entry.Term, entry.Data)
	f.setApplied(entry.Index)
	if err != nil {
		return ApplyResult{Err: fmt.Errorf("entry %d of term %d: %w", entry.Index, entry.Term, err)}
	}
	return ApplyResult{Result: result}
}

// AppliedIndex returns the index of the last applied command.
func (f *FSM) AppliedIndex() uint64 {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.applied
}

// Snapshot implements raft.FSM. The snapshot may be persisted concurrently with Apply.
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return snapshot{f.applied, f.documents.Clone(), f.state.Snapshot()}, nil
}

// Restore implements raft.FSM. A corrupt snapshot leaves the state unchanged.
func (f *FSM) Restore(from io.ReadCloser) error {
	defer func() { _ = from.Close() }()

	in := bufio.NewReaderSize(from, 1<<16)
	var applied uint64
	if err := binary.Read(in, binary.BigEndian, &applied); err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}

	documents, err := document.RestoreTenants(in)
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}

	state, err := decide.Restore(in, f.seed)
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	f.replaceState(applied, state, documents)
	return nil
}

// Lookup returns the decision of each trace, in order, with a nil Cause if there is none. final
// reports whether all are keeps, which never change and can therefore be served by a stale replica.
func (f *FSM) Lookup(tenant string, traces []id.Trace) (found []decide.Decision, final bool) {
	found, final = make([]decide.Decision, len(traces)), true
	f.mu.RLock()
	defer f.mu.RUnlock()

	for i, t := range traces {
		found[i], _ = f.state.Get(tenant, t)
		final = final && found[i].Cause != nil && found[i].Keep
	}
	return found, final
}

// Rules returns the policies of a tenant's current epoch.
func (f *FSM) Rules(tenant string) Rules {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return cmp.Or(f.rules[tenant], f.rules[document.Template])
}

// Initialized reports whether the initial policies have been applied.
func (f *FSM) Initialized() bool { return f.Rules(document.Template).Epoch > 0 }

// Configured reports whether a tenant has its own documents. document.MaxTenants bounds the number
// of such tenants.
func (f *FSM) Configured(tenant string) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()

	_, ok := f.rules[tenant]
	return ok
}

// Limits returns the replicated retention limits.
func (f *FSM) Limits() decide.Limits {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Limits()
}

// Size returns the number of retained decisions and their memory usage.
func (f *FSM) Size() (decisions, bytes int) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Len(), f.state.SizeBytes()
}

type snapshot struct {
	applied   uint64
	documents *document.Tenants
	state     *decide.Snapshot
}

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	err := binary.Write(sink, binary.BigEndian, s.applied)
	if err == nil {
		err = s.documents.Save(sink)
	}
	if err == nil {
		err = s.state.Save(sink)
	}
	if err != nil {
		_ = sink.Cancel() // report the write error instead
		return fmt.Errorf("write snapshot %s: %w", sink.ID(), err)
	}
	return sink.Close()
}

func (snapshot) Release() {}
