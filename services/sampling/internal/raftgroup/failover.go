package raftgroup

import (
	"context"
	"errors"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/services/sampling/internal/transport"
)

// campaignStagger is the delay between the election attempts of successive followers.
const campaignStagger = 100 * time.Millisecond

// minLeaderSilence equals two maximum heartbeat intervals.
const minLeaderSilence = electionTimeout * 2 / 5

// watchLeader starts an election as soon as the leader's process exits, which followers detect from
// refused connections. This lets electionTimeout be long enough for a busy machine without slowing
// the common failover. It runs until ctx ends.
func (r *Replica) watchLeader(ctx context.Context, node *raft.Raft, campaign func()) {
	for wait := pollInterval; ctxtime.Sleep(ctx, wait) == nil; {
		wait = pollInterval
		if node.State() == raft.Leader && r.soleVoter() {
			wait = membershipCheckInterval
		}

		leader, id := node.LeaderWithID()
		if id == "" || string(id) == r.cfg.Node {
			continue
		}
		if !r.leaderExited(ctx, node, leader) || time.Since(node.LastContact()) < minLeaderSilence {
			continue // with recent heartbeats, a refused connection indicates a firewall or DNS problem
		}

		all, _ := Servers(node) // owned by Raft; do not modify
		var candidates []raft.ServerID
		for _, s := range all {
			if s.Suffrage == raft.Voter && s.Address != leader {
				candidates = append(candidates, s.ID)
			}
		}

		rank := slices.Index(candidates, raft.ServerID(r.cfg.Node))
		if rank < 0 {
			continue
		}

		r.deps.Log.Info("leader process exited", "raft_group", r.Group, "leader", id)

		for slots := (rank + r.Group) % len(candidates); ctxtime.Sleep(ctx, time.Duration(slots)*campaignStagger) == nil; slots = len(candidates) {
			if current, _ := node.LeaderWithID(); current != "" && current != leader {
				break
			}
			campaign()
		}
	}
}

// leaderExited reports whether the leader's address refuses connections. Otherwise it blocks until
// the connection breaks or the leader changes.
func (r *Replica) leaderExited(ctx context.Context, node *raft.Raft, leader raft.ServerAddress) bool {
	limited, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()

	c, err := r.mux.Dial(limited, transport.ParseMember(leader).Raft, r.Group, 0)
	if err != nil {
		return errors.Is(err, syscall.ECONNREFUSED)
	}
	defer func() { _ = c.Close() }()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()

	for err = os.ErrDeadlineExceeded; errors.Is(err, os.ErrDeadlineExceeded); {
		if current, _ := node.LeaderWithID(); current != leader {
			return false
		}
		if err = c.SetReadDeadline(time.Now().Add(membershipCheckInterval)); err == nil {
			_, err = c.Read(make([]byte, 1)) // the peer never writes
		}
	}
	return false // the next call distinguishes a broken connection from an exited process
}
