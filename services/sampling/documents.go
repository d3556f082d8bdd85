package sampling

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

// ChangeResult is the result of applying a document or lease command.
type changed struct {
	response proto.Message
	err      error
}

// applyChange applies a document or lease command. It compiles new policies outside the lock to
// avoid blocking readers.
func (m *machine) change(term uint64, command []byte) changed {
	m.mu.Lock()
	response, err := m.documents.Apply(term, command)
	m.mu.Unlock()
	r := m.rules
	if r.epoch != m.documents.Epoch() {
		r = newRules(m.documents)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rules = r
	m.tell()
	return changed{response, err}
}

// notifyDocumentWatchers requires m.mu to be held.
func (m *machine) tell() {
	close(m.news)
	m.news = make(chan struct{})
}

// ReadDocuments calls find under the read lock. find must not retain its argument.
func read[T any](m *machine, find func(*document.State) (T, error)) (T, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return find(m.documents)
}

// DocumentChanges returns the documents that changed relative to seen, which it updates, and a
// channel that is closed at the next change.
func (m *machine) changes(prefix string, seen map[string]uint64) ([]*samplingv1.Document, <-chan struct{}) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.documents.Changes(prefix, seen), m.news
}

// Change commits a document or lease request and returns its response. Followers return
// ErrNotLeader.
func (s *Service) change(request proto.Message) (proto.Message, error) {
	if !s.replicas[0].leads() {
		return nil, errNotLeader
	}
	return change(s.replicas[0].node.Load(), s.deps.Now(), request)
}

// PutDocument writes a new version of a document. etag must match the current version, or be empty
// for a new document. Followers return ErrNotLeader.
func (s *Service) put(name, etag, content string) (*samplingv1.Document, error) {
	in := &samplingv1.UpdateDocumentRequest{Name: name, Etag: etag, Content: content}
	if err := checkChange(in); err != nil { // keep invalid commands out of the log
		return nil, err
	}
	got, err := s.change(in)
	if err != nil {
		return nil, err
	}
	return got.(*samplingv1.UpdateDocumentResponse).GetDocument(), nil
}

// Document returns the locally applied version of a document, or nil if it does not exist.
func (s *Service) document(name string) *samplingv1.Document {
	d, err := read(s.replicas[0].machine, func(d *document.State) (*samplingv1.Document, error) { return d.Get(name, 0) })
	if err != nil {
		return nil
	}
	return d
}

func (s *Service) leads() bool { return s.replicas[0].leads() }

// Policies returns the locally applied policy set, or nil. The caller must not modify it.
func (s *Service) policies() *samplingv1.PolicySet { return s.replicas[0].machine.rulesNow().message }

// applyChange blocks until the request is applied locally. After an error it may still be
// committed.
func change(node *raft.Raft, now time.Time, request proto.Message) (proto.Message, error) {
	command, err := document.Encode(now, request)
	if err != nil {
		return nil, err
	}
	f := node.Apply(command, enqueueTimeout)
	if err := f.Error(); err != nil {
		return nil, err
	}
	done, is := f.Response().(changed)
	if !is {
		return nil, fmt.Errorf("unexpected state machine response %T", f.Response())
	}
	return done.response, done.err
}
