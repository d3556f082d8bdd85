package raftgroup

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
	"github.com/triflow/triflow/services/sampling/internal/fsm"
)

// Tenant provides access to the documents and leases of one tenant. It is safe for concurrent use.
type Tenant struct {
	replica *Replica
	id      string
}

// Tenant returns the view of the tenant with the given ID.
func (r *Replica) Tenant(id string) Tenant { return Tenant{r, id} }

// IsLeader reports whether this voter may commit changes.
func (t Tenant) IsLeader() bool { return t.replica.IsLeader() }

// Configured reports whether the tenant has ever written a document or acquired a lease.
func (t Tenant) Configured() bool { return t.replica.FSM.Configured(t.id) }

// Change commits a document or lease request and returns its result. Followers return
// ErrNotLeader.
func (t Tenant) Change(request proto.Message) (fsm.ChangeResult, error) {
	if !t.IsLeader() {
		return fsm.ChangeResult{}, ErrNotLeader
	}
	return t.replica.applyChange(t.replica.node.Load(), t.replica.deps.Now(), t.id, request)
}

// PutDocument writes a new version of a document. etag must match the current version, or be empty
// for a new document. Followers return ErrNotLeader.
func (t Tenant) PutDocument(name, etag, content string) (*samplingv1.Document, error) {
	in := &samplingv1.UpdateDocumentRequest{Name: name, Etag: etag, Content: content}
	if v := document.Validate(in); len(v) > 0 { // keep invalid commands out of the log
		return nil, fmt.Errorf("%s: %s", v[0].Path, v[0].Text)
	}

	got, err := t.Change(in)
	if err != nil {
		return nil, err
	}
	return got.Response.(*samplingv1.UpdateDocumentResponse).GetDocument(), nil
}

// Document returns the locally applied version of a document, or nil if it does not exist.
func (t Tenant) Document(name string) *samplingv1.Document {
	d, err := fsm.ReadDocuments(t.replica.FSM, t.id, func(d *document.State) (*samplingv1.Document, error) { return d.Get(name, 0) })
	if err != nil {
		return nil
	}
	return d
}

// Policies returns the locally applied policy set, or nil. The caller must not modify it.
func (t Tenant) Policies() *samplingv1.PolicySet { return t.replica.FSM.Rules(t.id).Proto }

// applyChange blocks until the request is applied locally. After an error it may still be
// committed.
func (r *Replica) applyChange(node *raft.Raft, now time.Time, owner string, request proto.Message) (fsm.ChangeResult, error) {
	command, err := document.Encode(now, request)
	if err != nil {
		return fsm.ChangeResult{}, err
	}

	f := node.Apply(document.Scope(owner, command), enqueueTimeout)
	if err := r.wait(f); err != nil {
		return fsm.ChangeResult{}, err
	}

	done, ok := f.Response().(fsm.ChangeResult)
	if !ok {
		return fsm.ChangeResult{}, fmt.Errorf("unexpected state machine response %T", f.Response())
	}
	return done, done.Err
}
