package fsm

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/services/sampling/internal/decide"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

// Driver is the raft.FSM that wraps an FSM and tracks the applied index. Its snapshots consist of
// that index (8 bytes, big-endian) followed by the FSM's snapshot.
type Driver struct {
	fsm *FSM

	mu         sync.Mutex // guards the fields below
	storageErr func() error
	applied    uint64 // index of the last applied command
	waiting    map[chan struct{}]uint64
}

// NewDriver returns a Driver for m. Call Reset before passing it to Raft.
func NewDriver(m *FSM) *Driver { return &Driver{fsm: m} }

// Reset clears the state before Raft restarts. Entries are rejected once storageErr returns an
// error.
func (d *Driver) Reset(storageErr func() error) {
	d.mu.Lock()
	d.storageErr, d.applied = storageErr, 0
	d.mu.Unlock()
	d.fsm.replaceState(decide.New(d.fsm.seed), document.NewTenants())
}

// Apply implements raft.FSM. It rejects entries after a storage failure, because some may be
// missing.
func (d *Driver) Apply(entry *raft.Log) any {
	d.mu.Lock()
	storageErr := d.storageErr
	d.mu.Unlock()
	if err := storageErr(); err != nil {
		return ApplyResult{Err: err}
	}
	done := d.fsm.Apply(entry)
	d.advance(entry.Index)
	return done
}

func (d *Driver) advance(index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.applied = index
	for done, want := range d.waiting {
		if index >= want {
			delete(d.waiting, done)
			close(done)
		}
	}
}

// AppliedIndex returns the index of the last applied command.
func (d *Driver) AppliedIndex() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.applied
}

// WaitApplied blocks until the entry at index is applied or ctx ends.
func (d *Driver) WaitApplied(ctx context.Context, index uint64) error {
	d.mu.Lock()
	if d.applied >= index {
		d.mu.Unlock()
		return nil
	}
	done := make(chan struct{})
	if d.waiting == nil {
		d.waiting = map[chan struct{}]uint64{}
	}
	d.waiting[done] = index
	d.mu.Unlock()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		d.mu.Lock()
		delete(d.waiting, done)
		d.mu.Unlock()
		return fmt.Errorf("catch up with entry %d: %w", index, ctx.Err())
	}
}

// Snapshot implements raft.FSM.
func (d *Driver) Snapshot() (raft.FSMSnapshot, error) {
	s, err := d.fsm.Snapshot()
	return indexedSnapshot{s, d.AppliedIndex()}, err
}

// Restore implements raft.FSM.
func (d *Driver) Restore(from io.ReadCloser) error {
	var b [8]byte
	if _, err := io.ReadFull(from, b[:]); err != nil {
		_ = from.Close()
		return fmt.Errorf("restore snapshot: %w", err)
	}
	if err := d.fsm.Restore(from); err != nil {
		return err
	}
	d.advance(binary.BigEndian.Uint64(b[:]))
	return nil
}

type indexedSnapshot struct {
	raft.FSMSnapshot
	index uint64
}

// Persist implements raft.FSMSnapshot.
func (s indexedSnapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(binary.BigEndian.AppendUint64(nil, s.index)); err != nil {
		_ = sink.Cancel() // report the write error instead
		return fmt.Errorf("write snapshot %s: %w", sink.ID(), err)
	}
	return s.FSMSnapshot.Persist(sink)
}
