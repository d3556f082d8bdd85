package sampling

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/services/sampling/internal/raftlog"
)

const (
	lifeKey       = "triflow.incarnation" // random ID assigned when the directory is created
	votedKey      = "triflow.voted"       // set once this incarnation has voting rights
	damagedSuffix = ".corrupt"
)

// replicaState is the open storage and network stream of a replica. It is replaced after a failure.
type copied struct {
	self   member
	lost   bool // an earlier incarnation was corrupt
	guard  *guard
	snaps  raft.SnapshotStore
	stream *stream
}

// Open opens or creates the replica's storage. previous is the error that ended the last Run, if
// any. If other voters are configured, corrupt storage is quarantined and the replica rejoins as a
// non-voter until it has caught up.
func (r *replica) open(again error) error {
	err := r.openFolder(again)
	if errors.Is(err, raftlog.ErrCorrupt) && !r.cfg.alone() {
		aside := fmt.Sprintf("%s%s-%d", r.dir, damagedSuffix, r.deps.Now().Unix())
		r.deps.Log.Error("quarantined corrupt Raft log; recovering from the other voters", "error", err, "dir", aside)
		if err := r.host.disk.Rename(r.dir, aside); err != nil {
			return fmt.Errorf("quarantine raft log: %w", err)
		}
		err = r.openFolder(again)
	}
	return err
}

func (r *replica) openFolder(again error) error {
	if err := r.makeFolder(); err != nil {
		return err
	}
	store, err := raftlog.Open(filepath.Join(r.dir, "raft"), raftlog.Options{FS: r.host.disk, SegmentBytes: r.host.segmentBytes})
	if err != nil {
		return err
	}
	c := &copied{}
	if err := r.prepare(c, store, again); err != nil {
		return errors.Join(err, store.Close())
	}
	if err := readable(c.snaps); err != nil && !r.cfg.alone() {
		return errors.Join(fmt.Errorf("%w: %w", raftlog.ErrCorrupt, err), c.close())
	}
	r.copied.Store(c)
	return nil
}

// verifyLatestSnapshot checks the newest snapshot, so that corruption is handled before Raft
// starts.
func readable(snaps raft.SnapshotStore) error {
	list, err := snaps.List()
	if err != nil || len(list) == 0 {
		return err
	}
	_, from, err := snaps.Open(list[0].ID) // verifies the checksum
	if err != nil {
		return fmt.Errorf("read snapshot %s: %w", list[0].ID, err)
	}
	return from.Close()
}

// createDir creates the directory and syncs its parent, which also makes a quarantine durable.
func (r *replica) makeFolder() error {
	if err := r.host.disk.MkdirAll(r.dir, 0o700); err != nil {
		return fmt.Errorf("create directory of Raft group %d: %w", r.number, err)
	}
	parent, err := r.host.disk.OpenDir(filepath.Dir(r.dir))
	if err == nil {
		err = errors.Join(parent.Sync(), parent.Close())
	}
	if err != nil {
		return fmt.Errorf("sync parent directory of Raft group %d: %w", r.number, err)
	}
	return nil
}

func (r *replica) prepare(c *copied, store *raftlog.Store, again error) error {
	if errors.Is(again, errStuck) { // see guardedSnapshotStore
		last, err := store.LastIndex()
		if err := errors.Join(err, store.DeleteRange(0, last)); err != nil {
			return fmt.Errorf("reset log to snapshot: %w", err)
		}
	}
	life, err := store.GetUint64([]byte(lifeKey))
	if err != nil { // not assigned yet
		life = rand.Uint64() | 1 // 0 is reserved for control connections
		if err := store.SetUint64([]byte(lifeKey), life); err != nil {
			return fmt.Errorf("store incarnation: %w", err)
		}
	}
	_, err = store.Get([]byte(votedKey))
	r.voted.Store(err == nil)
	if c.snaps, err = r.host.snapshots(r.dir, raftLogger(r.deps.Log)); err != nil {
		return fmt.Errorf("open snapshots in %s: %w", r.dir, err)
	}
	names, err := r.host.disk.List(filepath.Dir(r.dir))
	if err != nil {
		return fmt.Errorf("list quarantined raft logs: %w", err)
	}
	for _, name := range names {
		c.lost = c.lost || strings.HasPrefix(name, filepath.Base(r.dir)+damagedSuffix)
	}
	c.self = member{r.cfg.Node, r.cfg.Voters[r.cfg.Node], r.cfg.VoterRPC[r.cfg.Node], life}
	if c.self.Raft == "" {
		c.self.Raft = r.port.listener.Addr().String()
	}
	c.stream = r.port.stream(r.number, c.self, r.cfg.Voters)
	c.guard, err = newGuard(store, func() { _ = c.stream.Close() }, r.alone)
	return err
}

// hasState reports whether this or a quarantined incarnation has stored any data.
func (c *copied) stored() bool {
	last, err := c.guard.LastIndex()
	if err != nil || last > 0 || c.lost {
		return true
	}
	list, err := c.snaps.List()
	return err != nil || len(list) > 0
}

// close is idempotent.
func (c *copied) close() error { return errors.Join(c.stream.Close(), c.guard.Close()) }
