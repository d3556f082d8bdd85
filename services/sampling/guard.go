package sampling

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
	slowDisk = 2 * time.Second // what an append may take
	// sameInstalls is how often a follower may get one snapshot before it counts as stuck.
	sameInstalls = 3
)

var (
	errHangs = errors.New("the disk hangs")
	errStuck = fmt.Errorf("got the same snapshot %d times", sameInstalls)
)

// guard stands between Raft and the disk. Raft keeps leading with a disk that hangs or fails, and panics where it cannot
// go on. So at the first fault the guard cuts this copy of the log off from the other voters, which then elect a leader, and
// says so by failed; from then on nothing is stored or acknowledged. It is a raft.LogStore and a raft.StableStore.
type guard struct {
	*raftlog.Store
	recent *raft.LogCache // over the store: the last entries, which are about to be sent and applied
	cut    func()
	alone  func() bool            // nobody else could lead
	late   atomic.Pointer[string] // what takes too long while this voter is alone, or nil
	failed chan struct{}          // closed after the first fault

	mu       sync.Mutex // guards all below
	err      error      // the first fault
	installs int        // of one snapshot, without an entry stored since
	snapshot [2]uint64  // its index and term
}

func newGuard(store *raftlog.Store, cut func(), alone func() bool) (*guard, error) {
	recent, err := raft.NewLogCache(recentEntries, store)
	if err != nil {
		return nil, fmt.Errorf("cache raft log: %w", err)
	}
	return &guard{Store: store, recent: recent, cut: cut, alone: alone, failed: make(chan struct{})}, nil
}

// fault is the first one, or nil.
func (g *guard) fault() error {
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
		g.cut()
		close(g.failed)
	}
}

// store does a write in its time, or fails. Who waits for an entry then hears that there is no leader here any more. A
// voter that is alone waits as long as it takes: to leave would only add to the time without a leader.
func (g *guard) store(act string, write func() error) error {
	if g.fault() != nil {
		return raft.ErrLeadershipLost
	}
	done := started(write)
	err := ended(slowDisk, done)
	for errors.Is(err, errHangs) && g.alone() {
		text := fmt.Sprintf("%s: %s", act, err)
		g.late.Store(&text)
		err = ended(slowDisk, done)
	}
	g.late.Store(nil)
	if err != nil {
		g.fail(fmt.Errorf("%s: %w", act, err))
		return raft.ErrLeadershipLost
	}
	return nil
}

// within waits for do, which a hung disk may keep for ever, so long.
func within(limit time.Duration, do func() error) error { return ended(limit, started(do)) }

func started(do func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- do() }()
	return done
}

func ended(limit time.Duration, done <-chan error) error {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case err := <-done:
		return err
	case <-timer.C:
		return fmt.Errorf("no end after %s: %w", limit, errHangs)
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

// GetLog implements raft.LogStore. Raft panics without an entry that must be there. It gets one that does nothing then,
// which can do no harm: the copy is cut off already, and the machine takes nothing any more.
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
	return g.store("store a vote", func() error { return g.Store.Set(key, value) })
}

// SetUint64 implements raft.StableStore. Raft panics when it cannot store a term; as nobody hears of it any more, it may
// as well believe that it could.
func (g *guard) SetUint64(key []byte, v uint64) error {
	_ = g.store("store a term", func() error { return g.Store.SetUint64(key, v) }) // told by failed
	return nil
}

// snapshots count how often a follower gets the same one. After an install, Raft 1.8.0 goes on with the index of the last
// entry that it had before; when that is higher than the snapshot's, it may refuse what follows and get the snapshot again,
// for ever. What makes it well is to begin from the snapshot without a log. That loses nothing: a leader sends a snapshot to
// those alone that have none of its entries behind it.
type snapshots struct {
	raft.SnapshotStore
	guard *guard
}

// Create implements raft.SnapshotStore.
func (s snapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
	return counted{sink, s.guard, [2]uint64{index, term}}, err
}

type counted struct {
	raft.SnapshotSink
	guard *guard
	which [2]uint64
}

// Close implements raft.SnapshotSink. A snapshot counts when it is whole.
func (c counted) Close() error {
	if err := c.SnapshotSink.Close(); err != nil {
		return err
	}
	g := c.guard
	g.mu.Lock()
	if c.which != g.snapshot {
		g.snapshot, g.installs = c.which, 0
	}
	g.installs++
	stuck := g.installs >= sameInstalls
	g.mu.Unlock()
	if stuck {
		g.fail(errStuck)
	}
	return nil
}
