package fsm

import (
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

// ChangeResult is the result of applying a document or lease command.
type ChangeResult struct {
	Response proto.Message
	// Policies is the active policy set immediately after the command. It must not be modified.
	Policies *samplingv1.PolicySet
	Err      error
}

// applyChange applies a document or lease command. It compiles new policies outside the lock to
// avoid blocking readers.
func (f *FSM) applyChange(entry *raft.Log) ChangeResult {
	f.mu.Lock()
	owner, response, err := f.documents.Apply(entry.Term, entry.Data)
	f.mu.Unlock()
	r := f.rules[owner]
	if d := f.documents.For(owner); r.Epoch != d.Epoch() {
		r = newRules(d)
	}
	f.mu.Lock()
	defer f.mu.Unlock()

	f.rules[owner] = r
	f.setApplied(entry.Index)
	f.notifyDocumentWatchers()
	return ChangeResult{response, r.Proto, err}
}

// notifyDocumentWatchers requires f.mu to be held.
func (f *FSM) notifyDocumentWatchers() {
	close(f.documentsChanged)
	f.documentsChanged = make(chan struct{})
}

// ReadDocuments calls find under the read lock. find must not retain its argument.
func ReadDocuments[T any](m *FSM, tenant string, find func(*document.State) (T, error)) (T, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return find(m.documents.For(tenant))
}

// DocumentChanges returns the documents that changed relative to seen, which it updates, and a
// channel that is closed at the next change.
func (f *FSM) DocumentChanges(tenant, prefix string, seen map[string]uint64) ([]*samplingv1.Document, <-chan struct{}) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.documents.For(tenant).Changes(prefix, seen), f.documentsChanged
}

// Documents returns the current version of each document with the name prefix, including content.
func (f *FSM) Documents(tenant, prefix string) []*samplingv1.Document {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.documents.For(tenant).Changes(prefix, map[string]uint64{})
}

// DocumentOwners returns the result of document.Tenants.Owners.
func (f *FSM) DocumentOwners() []string {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.documents.Owners()
}

// DocumentsChanged returns a channel that is closed at the next change by any tenant.
func (f *FSM) DocumentsChanged() <-chan struct{} {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.documentsChanged
}
