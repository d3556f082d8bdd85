package raftgroup

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/services/sampling/internal/raftlog"
)

const (
	diskTimeout = 2 * time.Second // limit for one storage write
	// maxRepeatedInstalls is the number of installs of one snapshot that triggers a replica reset.
	maxRepeatedInstalls = 3
)

var (
	errDiskStalled = errors.New("disk stalled")
	// ErrSnapshotLoop is returned by Run when the replica keeps installing the same snapshot.
	ErrSnapshotLoop = fmt.Errorf("installed the same snapshot %d times", maxRepeatedInstalls)
)

// guard is a raft.LogStore and raft.StableStore that fences the replica when its disk stalls or
// fails, which the Raft library does not recover from. On the first error it disconnects the
// replica, so that the other voters elect a new leader, and rejects all further writes.
type guard struct {
	*raftlog.Store
	recent     *raft.LogCache // caches the entries about to be replicated and applied
	disconnect func()
	soleVoter  func() bool            // reports whether no other voter could lead
	stalled    atomic.Pointer[string] // describes a sole voter's stalled write, or nil
	failed     chan struct{}          // closed on the first error

	mu       sync.Mutex // guards the fields below
	err      error      // first error
	installs int        // installs of one snapshot since the last append
	snapshot [2]uint64  // index and term of that snapshot
}

func newGuard(store *raftlog.Store, disconnect func(), soleVoter func() bool) (*guard, error) {
	recent, err := raft.NewLogCache(recentEntries, store)
	if err != nil {
		return nil, fmt.Errorf("cache raft log: %w", err)
	}
	return &guard{Store: store, recent: recent, disconnect: disconnect, soleVoter: soleVoter, failed: make(chan struct{})}, nil
}

// failure returns the first error, or nil.
func (g *guard) failure() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.err
}

func (g *guard) fail(err error) {
	g.mu.Lock()
	first := g.err == nil
	if first {
		g.err = err
	}
	g.mu.Unlock()
	if first {
		g.disconnect()
		close(g.failed)
	}
}

// store runs write with a timeout and reports failure as lost leadership. A sole voter waits
// indefinitely, because stepping down would only prolong the outage.
func (g *guard) store(op string, write func() error) error {
	if g.failure() != nil {
		return raft.ErrLeadershipLost
	}

	done := runAsync(write)
	err := waitResult(diskTimeout, done)
	for errors.Is(err, errDiskStalled) && g.soleVoter() {
		text := fmt.Sprintf("%s: %s", op, err)
		g.stalled.Store(&text)

		err = waitResult(diskTimeout, done)
	}
	g.stalled.Store(nil)
	if errors.Is(err, raftlog.ErrClosed) { // a membership check or a peer's probe raced with shutdown
		return raft.ErrRaftShutdown
	}
	if err != nil {
		g.fail(fmt.Errorf("%s: %w", op, err))
		return raft.ErrLeadershipLost
	}
	return nil
}

// runWithTimeout abandons fn if it has not returned within limit.
func runWithTimeout(limit time.Duration, fn func() error) error {
	return waitResult(limit, runAsync(fn))
}

func runAsync(fn func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- fn() }()
	return done
}

func waitResult(limit time.Duration, done <-chan error) error {
	timer := time.NewTimer(limit)
	defer timer.Stop()

	select {
	case err := <-done:
		return err
	case <-timer.C:
		return fmt.Errorf("timed out after %s: %w", limit, errDiskStalled)
	}
}

// StoreLog implements raft.LogStore.
func (g *guard) StoreLog(entry *raft.Log) error { return g.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (g *guard) StoreLogs(entries []*raft.Log) error {
	err := g.store("store entries", func() error { return g.recent.StoreLogs(entries) })
	if err == nil {
		g.mu.Lock()
		g.installs = 0
		g.mu.Unlock()
	}
	return err
}

// DeleteRange implements raft.LogStore.
func (g *guard) DeleteRange(low, high uint64) error {
	return g.store("delete entries", func() error { return g.recent.DeleteRange(low, high) })
}

// GetLog implements raft.LogStore. On a read error it fences the replica and returns a no-op entry.
// This is safe because a fenced replica neither replicates nor applies entries.
func (g *guard) GetLog(index uint64, into *raft.Log) error {
	err := g.recent.GetLog(index, into)
	if err == nil || errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	g.fail(fmt.Errorf("read entry %d: %w", index, err))
	*into = raft.Log{Index: index, Type: raft.LogNoop}
	return nil
}

// Set implements raft.StableStore.
func (g *guard) Set(key, value []byte) error {
	return g.store("store vote", func() error { return g.Store.Set(key, value) })
}

// SetUint64 implements raft.StableStore. An error fences the replica instead of being returned, so
// no other voter can observe a term that was not stored.
func (g *guard) SetUint64(key []byte, v uint64) error {
	_ = g.store("store term", func() error { return g.Store.SetUint64(key, v) }) // reported through g.failed
	return nil
}

// guardedSnapshotStore detects a follower that repeatedly installs the same snapshot, which
// hashicorp/raft v1.7.3 does not prevent. The guard then fails with ErrSnapshotLoop and the replica
// restarts from the snapshot with an empty log. No committed entry is lost: a leader sends a
// snapshot only to followers that have none of its later entries.
type guardedSnapshotStore struct {
	raft.SnapshotStore
	guard *guard
}

// Create implements raft.SnapshotStore.
func (s guardedSnapshotStore) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
	return countingSink{sink, s.guard, [2]uint64{index, term}}, err
}

type countingSink struct {
	raft.SnapshotSink
	guard    *guard
	position [2]uint64
}

// Close implements raft.SnapshotSink. Only completed snapshots are counted.
func (c countingSink) Close() error {
	if err := c.SnapshotSink.Close(); err != nil {
		return err
	}

	g := c.guard
	g.mu.Lock()
	if c.position != g.snapshot {
		g.snapshot, g.installs = c.position, 0
	}
	g.installs++
	stuck := g.installs >= maxRepeatedInstalls
	g.mu.Unlock()
	if stuck {
		g.fail(ErrSnapshotLoop)
	}
	return nil
}
