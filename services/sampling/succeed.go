package sampling

import (
	"context"
	"errors"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// campaignStagger is the delay between the election attempts of successive followers.
const turnTime = 100 * time.Millisecond

// minLeaderSilence equals two maximum heartbeat intervals.
const quietTime = electionTimeout * 2 / 5

// watchLeader starts an election as soon as the leader's process exits, which followers detect from
// refused connections. This lets electionTimeout be long enough for a busy machine without slowing
// the common failover. It runs until ctx ends.
func (r *replica) succeed(ctx context.Context, node *raft.Raft, stand func()) {
	for pause(ctx, stepTime) {
		leader, id := node.LeaderWithID()
		if id == "" || string(id) == r.cfg.Node || !r.outlives(ctx, node, leader) || time.Since(node.LastContact()) < quietTime {
			continue // with recent heartbeats, a refused connection indicates a firewall or DNS problem
		}
		all, _ := members(node) // owned by Raft; do not modify
		list := slices.DeleteFunc(slices.Clone(all), func(s raft.Server) bool { return s.Suffrage != raft.Voter || s.Address == leader })
		at := slices.IndexFunc(list, func(s raft.Server) bool { return string(s.ID) == r.cfg.Node })
		if at < 0 {
			continue
		}
		r.deps.Log.Info("leader process exited", "raft_group", r.number, "leader", id)
		for turns := (at + r.number) % len(list); pause(ctx, time.Duration(turns)*turnTime); turns = len(list) {
			if now, _ := node.LeaderWithID(); now != "" && now != leader {
				break
			}
			stand()
		}
	}
}

// leaderExited reports whether the leader's address refuses connections. Otherwise it blocks until
// the connection breaks or the leader changes.
func (r *replica) outlives(ctx context.Context, node *raft.Raft, leader raft.ServerAddress) bool {
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	c, err := r.port.call(limited, readMember(leader).Raft, r.number, 0)
	if err != nil {
		return errors.Is(err, syscall.ECONNREFUSED)
	}
	defer func() { _ = c.Close() }()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	for err = os.ErrDeadlineExceeded; errors.Is(err, os.ErrDeadlineExceeded); {
		if now, _ := node.LeaderWithID(); now != leader {
			return false
		}
		if err = c.SetReadDeadline(time.Now().Add(introduceTime)); err == nil {
			_, err = c.Read(make([]byte, 1)) // the peer never writes
		}
	}
	return false // the next call tells a broken connection from an exited process
}

// sleep waits for d and reports whether ctx is still active.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return ctx.Err() == nil
	}
}
