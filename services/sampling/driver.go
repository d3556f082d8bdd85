package sampling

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
type driver struct {
	machine *machine

	mu      sync.Mutex // guards the fields below
	guard   *guard
	applied uint64 // index of the last applied command
	waiting map[chan struct{}]uint64
}

// Reset clears the state before Raft restarts. Entries are rejected once storageErr returns an
// error.
func (d *driver) renew(g *guard) {
	d.mu.Lock()
	d.guard, d.applied = g, 0
	d.mu.Unlock()
	d.machine.become(decide.New(d.machine.seed), document.New())
}

// Apply implements raft.FSM. It rejects entries after a storage failure, because some may be
// missing.
func (d *driver) Apply(entry *raft.Log) any {
	d.mu.Lock()
	g := d.guard
	d.mu.Unlock()
	if err := g.fault(); err != nil {
		return applied{err: err}
	}
	done := d.machine.Apply(entry)
	d.reach(entry.Index)
	return done
}

func (d *driver) reach(index uint64) {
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
func (d *driver) index() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.applied
}

// WaitApplied blocks until the entry at index is applied or ctx ends.
func (d *driver) await(ctx context.Context, index uint64) error {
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
func (d *driver) Snapshot() (raft.FSMSnapshot, error) {
	s, err := d.machine.Snapshot()
	return indexed{s, d.index()}, err
}

// Restore implements raft.FSM.
func (d *driver) Restore(from io.ReadCloser) error {
	var b [8]byte
	if _, err := io.ReadFull(from, b[:]); err != nil {
		_ = from.Close()
		return fmt.Errorf("restore snapshot: %w", err)
	}
	if err := d.machine.Restore(from); err != nil {
		return err
	}
	d.reach(binary.BigEndian.Uint64(b[:]))
	return nil
}

type indexed struct {
	raft.FSMSnapshot
	index uint64
}

// Persist implements raft.FSMSnapshot.
func (s indexed) Persist(to raft.SnapshotSink) error {
	if _, err := to.Write(binary.BigEndian.AppendUint64(nil, s.index)); err != nil {
		_ = to.Cancel() // report the write error instead
		return fmt.Errorf("write snapshot %s: %w", to.ID(), err)
	}
	return s.FSMSnapshot.Persist(to)
}
