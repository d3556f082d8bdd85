package raftgroup

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/services/sampling/internal/raftlog"
	"github.com/triflow/triflow/services/sampling/internal/transport"
)

const (
	incarnationKey   = "triflow.incarnation" // random ID assigned when the directory is created
	votedKey         = "triflow.voted"       // set once this incarnation has voting rights
	quarantineSuffix = ".corrupt"
)

// replicaState is the open storage and network stream of a replica. It is replaced after a failure.
type replicaState struct {
	self        transport.Member
	quarantined bool // an earlier incarnation was corrupt
	guard       *guard
	snaps       raft.SnapshotStore
	stream      *transport.Stream
}

// Open opens or creates the replica's storage. previous is the error that ended the last Run, if
// any. If other voters are configured, corrupt storage is quarantined and the replica rejoins as a
// non-voter until it has caught up.
func (r *Replica) Open(previous error) error {
	err := r.openState(previous)
	if errors.Is(err, raftlog.ErrCorrupt) && !r.cfg.standalone() {
		quarantine := fmt.Sprintf("%s%s-%d", r.dir, quarantineSuffix, r.deps.Now().Unix())
		r.deps.Log.Error("quarantined corrupt Raft log; recovering from the other voters", "error", err, "dir", quarantine)
		if err := r.deps.Host.FS.Rename(r.dir, quarantine); err != nil {
			return fmt.Errorf("quarantine raft log: %w", err)
		}

		err = r.openState(previous)
	} else if errors.Is(err, raftlog.ErrCorrupt) {
		return fmt.Errorf(`%w; move %s away, which discards sampling policies and documents; to restore a backup, `+
			`start with an empty remediation directory too and run "triflow tools restore"`, err, filepath.Dir(r.dir))
	}
	return err
}

func (r *Replica) openState(previous error) error {
	if err := r.createDir(); err != nil {
		return err
	}

	store, err := raftlog.Open(filepath.Join(r.dir, "raft"), raftlog.Options{FS: r.deps.Host.FS, SegmentBytes: r.deps.Host.SegmentBytes})
	if err != nil {
		return err
	}
	if file := store.TornTail(); file != "" {
		r.deps.Log.Warn("discarded a torn or corrupt record at the end of the Raft log; check the latest change to policies and documents", "file", file)
	}

	c := &replicaState{}
	if err := r.initState(c, store, previous); err != nil {
		return errors.Join(err, store.Close())
	}
	if err := r.verifySnapshots(c.snaps, store); err != nil {
		return errors.Join(fmt.Errorf("%w: %w", raftlog.ErrCorrupt, err), c.close())
	}
	r.state.Store(c)
	return nil
}

// verifySnapshots checks that a readable snapshot covers the entries before the log, so that
// corruption is handled before Raft starts and panics. Only a sole voter falls back to an older one.
func (r *Replica) verifySnapshots(snaps raft.SnapshotStore, log raft.LogStore) error {
	list, err := snaps.List() // omits snapshots with unreadable metadata
	if err != nil {
		return err
	}

	covered := uint64(0)
	for _, meta := range list {
		_, from, err := snaps.Open(meta.ID) // verifies the checksum
		if err == nil {
			covered = meta.Index
			_ = from.Close() // read-only
			break
		}
		if !r.cfg.standalone() || meta == list[len(list)-1] {
			return fmt.Errorf("read snapshot %s: %w", meta.ID, err)
		}
	}

	first, err := log.FirstIndex()
	if first > covered+1 {
		return fmt.Errorf("no readable snapshot in %s covers the entries before %d", r.dir, first)
	}
	return err
}

// createDir creates the directory and syncs its parent, which also makes a quarantine durable.
func (r *Replica) createDir() error {
	if err := r.deps.Host.FS.MkdirAll(r.dir, 0o700); err != nil {
		return fmt.Errorf("create directory of Raft group %d: %w", r.Group, err)
	}

	parent, err := r.deps.Host.FS.OpenDir(filepath.Dir(r.dir))
	if err == nil {
		err = errors.Join(parent.Sync(), parent.Close())
	}
	if err != nil {
		return fmt.Errorf("sync parent directory of Raft group %d: %w", r.Group, err)
	}
	return nil
}

func (r *Replica) initState(c *replicaState, store *raftlog.Store, previous error) error {
	if errors.Is(previous, ErrSnapshotLoop) { // see guardedSnapshotStore
		last, err := store.LastIndex()
		if err := errors.Join(err, store.DeleteRange(0, last)); err != nil {
			return fmt.Errorf("reset log to snapshot: %w", err)
		}
	}

	incarnation, err := store.GetUint64([]byte(incarnationKey))
	if err != nil { // not assigned yet
		incarnation = rand.Uint64() | 1 // 0 is reserved for control connections
		if err := store.SetUint64([]byte(incarnationKey), incarnation); err != nil {
			return fmt.Errorf("store incarnation: %w", err)
		}
	}

	_, err = store.Get([]byte(votedKey))
	r.voted.Store(err == nil)
	if c.snaps, err = r.deps.Host.OpenSnapshots(r.dir, raftLogger(r.deps.Log)); err != nil {
		return fmt.Errorf("open snapshots in %s: %w", r.dir, err)
	}

	names, err := r.deps.Host.FS.List(filepath.Dir(r.dir))
	if err != nil {
		return fmt.Errorf("list quarantined raft logs: %w", err)
	}

	for _, name := range names {
		c.quarantined = c.quarantined || strings.HasPrefix(name, filepath.Base(r.dir)+quarantineSuffix)
	}

	c.self = transport.Member{Name: r.cfg.Node, Raft: r.cfg.Voters[r.cfg.Node], RPC: r.cfg.VoterRPC[r.cfg.Node], Incarnation: incarnation}
	if c.self.Raft == "" {
		c.self.Raft = r.mux.Addr().String()
	}

	c.stream = r.mux.NewStream(r.Group, c.self, r.cfg.Voters)
	c.guard, err = newGuard(store, func() { _ = c.stream.Close() }, r.soleVoter)
	return err
}

// hasState reports whether this or a quarantined incarnation has stored any data.
func (s *replicaState) hasState() bool {
	last, err := s.guard.LastIndex()
	if err != nil || last > 0 || s.quarantined {
		return true
	}

	list, err := s.snaps.List()
	return err != nil || len(list) > 0
}

// close is idempotent.
func (s *replicaState) close() error { return errors.Join(s.stream.Close(), s.guard.Close()) }
