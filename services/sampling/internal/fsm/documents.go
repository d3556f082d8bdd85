package fsm

import (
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
func (m *FSM) applyChange(term uint64, command []byte) ChangeResult {
	m.mu.Lock()
	response, err := m.documents.Apply(term, command)
	m.mu.Unlock()
	r := m.rules
	if r.Epoch != m.documents.Epoch() {
		r = newRules(m.documents)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rules = r
	m.notifyDocumentWatchers()
	return ChangeResult{response, r.Proto, err}
}

// notifyDocumentWatchers requires m.mu to be held.
func (m *FSM) notifyDocumentWatchers() {
	close(m.documentsChanged)
	m.documentsChanged = make(chan struct{})
}

// ReadDocuments calls find under the read lock. find must not retain its argument.
func ReadDocuments[T any](m *FSM, find func(*document.State) (T, error)) (T, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return find(m.documents)
}

// DocumentChanges returns the documents that changed relative to seen, which it updates, and a
// channel that is closed at the next change.
func (m *FSM) DocumentChanges(prefix string, seen map[string]uint64) ([]*samplingv1.Document, <-chan struct{}) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.documents.Changes(prefix, seen), m.documentsChanged
}

// Documents returns the current version of each document with the name prefix, including content.
func (m *FSM) Documents(prefix string) []*samplingv1.Document {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.documents.Changes(prefix, map[string]uint64{})
}
