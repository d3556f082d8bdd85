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
	lifeKey       = "triflow life"  // random, made with the copy
	votedKey      = "triflow voted" // there once this copy could vote
	damagedSuffix = ".damaged"
)

// copied is a copy of a log: entries, votes and snapshots.
type copied struct {
	self   member // with the life of this copy
	lost   bool   // there was one before it, which was damaged
	guard  *guard
	snaps  raft.SnapshotStore
	stream *stream
}

// open opens the copy in the folder, or makes one. A damaged one is set aside where other voters have the log too: this one
// gets it again from them, without a vote until then. again tells how the copy before ended.
func (r *replica) open(again error) error {
	err := r.openFolder(again)
	if errors.Is(err, raftlog.ErrDamaged) && !r.cfg.alone() {
		aside := fmt.Sprintf("%s%s-%d", r.dir, damagedSuffix, r.deps.Now().Unix())
		r.deps.Log.Error("raft log set aside, to get it again from the other voters", "error", err, "folder", aside)
		if err := r.host.disk.Rename(r.dir, aside); err != nil {
			return fmt.Errorf("set raft log aside: %w", err)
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
		return errors.Join(fmt.Errorf("%w: %w", raftlog.ErrDamaged, err), c.close())
	}
	r.copied.Store(c)
	return nil
}

// readable reads the newest snapshot to its end. Raft would go on from an older one, and panic where the log begins behind that.
func readable(snaps raft.SnapshotStore) error {
	list, err := snaps.List()
	if err != nil || len(list) == 0 {
		return err
	}
	_, from, err := snaps.Open(list[0].ID) // it checks the sum
	if err != nil {
		return fmt.Errorf("read snapshot %s: %w", list[0].ID, err)
	}
	return from.Close()
}

// makeFolder makes the folder and what happened beside it durable.
func (r *replica) makeFolder() error {
	if err := r.host.disk.MkdirAll(r.dir, 0o700); err != nil {
		return fmt.Errorf("make folder of log %d: %w", r.number, err)
	}
	parent, err := r.host.disk.OpenDir(filepath.Dir(r.dir))
	if err == nil {
		err = errors.Join(parent.Sync(), parent.Close())
	}
	if err != nil {
		return fmt.Errorf("make folder of log %d: %w", r.number, err)
	}
	return nil
}

func (r *replica) prepare(c *copied, store *raftlog.Store, again error) error {
	if errors.Is(again, errStuck) { // what the log holds beside the snapshot is no leader's
		last, err := store.LastIndex()
		if err := errors.Join(err, store.DeleteRange(0, last)); err != nil {
			return fmt.Errorf("begin from the snapshot alone: %w", err)
		}
	}
	life, err := store.GetUint64([]byte(lifeKey))
	if err != nil { // there is none yet
		life = rand.Uint64() | 1 // not 0
		if err := store.SetUint64([]byte(lifeKey), life); err != nil {
			return fmt.Errorf("name the copy of the log: %w", err)
		}
	}
	_, err = store.Get([]byte(votedKey))
	r.voted.Store(err == nil)
	if c.snaps, err = r.host.snapshots(r.dir, raftLogger(r.deps.Log)); err != nil {
		return fmt.Errorf("open snapshots in %s: %w", r.dir, err)
	}
	names, err := r.host.disk.List(filepath.Dir(r.dir))
	if err != nil {
		return fmt.Errorf("look for damaged raft logs: %w", err)
	}
	for _, name := range names {
		c.lost = c.lost || strings.HasPrefix(name, filepath.Base(r.dir)+damagedSuffix)
	}
	c.self = member{r.cfg.Node, r.cfg.Voters[r.cfg.Node], r.cfg.VoterRPC[r.cfg.Node], life}
	if c.self.Raft == "" {
		c.self.Raft = r.port.listener.Addr().String()
	}
	c.stream = r.port.stream(r.number, c.self, r.cfg.Voters)
	c.guard, err = newGuard(store, func() { _ = c.stream.Close() }, r.alone) // never fails
	return err
}

// stored says whether there is anything in this copy, or was in one that is lost.
func (c *copied) stored() bool {
	last, err := c.guard.LastIndex()
	if err != nil || last > 0 || c.lost {
		return true
	}
	list, err := c.snaps.List()
	return err != nil || len(list) > 0
}

// close closes the files. It may be called more than once.
func (c *copied) close() error { return errors.Join(c.stream.Close(), c.guard.Close()) }
