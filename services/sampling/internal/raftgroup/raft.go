package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/services/sampling/internal/transport"
)

const (
	snapshotsKept    = 2
	snapshotInterval = 30 * time.Second
	snapshotEntries  = 4096  // an entry holds up to several thousand traces of about 25 bytes
	trailingEntries  = 10240 // maximum lag that can be recovered without a snapshot
	recentEntries    = 256   // size of the in-memory log cache
	raftIOTimeout    = 5 * time.Second
	raftPool         = 2
	// maxRPCsInFlight disables pipelining, which can stall replication in hashicorp/raft v1.7.3.
	maxRPCsInFlight = 1
	// electionTimeout is the minimum time a follower waits for its leader; the maximum is three
	// times as long. The leader sends ten heartbeats per timeout on separate connections.
	// watchLeader detects an exited leader sooner.
	electionTimeout = 500 * time.Millisecond
)

// startRaft starts Raft and returns a function that triggers an election. A replica without state
// may first have to bootstrap the group, which blocks until the other voters respond or ctx ends.
func (r *Replica) startRaft(ctx context.Context, c *replicaState) (node *raft.Raft, campaign func(), err error) {
	if !c.hasState() {
		if err := r.bootstrap(ctx, c); err != nil {
			return nil, nil, fmt.Errorf("bootstrap Raft group: %w", err)
		}
	}
	r.FSM.Reset(c.guard.failure)
	log := raftLogger(r.deps.Log.With("raft_group", r.Group))
	trans := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Logger: log, Stream: c.stream, MaxPool: raftPool, Timeout: raftIOTimeout, MaxRPCsInFlight: maxRPCsInFlight,
	})
	node, err = raft.NewRaft(r.raftConfig(log), r.FSM, c.guard, c.guard, guardedSnapshotStore{c.snaps, c.guard}, trans)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("start raft: %w", err), trans.Close())
	}

	campaign = func() { r.campaign(trans, c.self) }
	if list, _ := Servers(node); len(list) == 1 && string(list[0].ID) == c.self.Name {
		campaign() // a sole voter need not wait for the election timeout
	}
	return node, campaign, nil
}

// campaign starts an election, even if a leader is known.
func (r *Replica) campaign(trans raft.Transport, self transport.Member) {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self.Name), Addr: []byte(self.Address())}
	err := trans.TimeoutNow(raft.ServerID(self.Name), self.Address(), &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
	if err != nil { // fall back to the election timeout
		r.deps.Log.Debug("failed to trigger election", "raft_group", r.Group, "error", err)
	}
}

func (r *Replica) raftConfig(log hclog.Logger) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(r.cfg.Node)
	c.Logger = log
	c.NoLegacyTelemetry = true
	c.ShutdownOnRemove = false
	c.SnapshotInterval, c.SnapshotThreshold, c.TrailingLogs = snapshotInterval, snapshotEntries, trailingEntries
	c.HeartbeatTimeout = electionTimeout
	c.ElectionTimeout = electionTimeout
	c.LeaderLeaseTimeout = electionTimeout
	return c
}

// bootstrapper returns the voter that bootstraps and first leads this group, assigned round-robin.
// It returns "" if this voter joins an existing cluster.
func (r *Replica) bootstrapper() string {
	if len(r.cfg.Join) > 0 {
		return ""
	}

	names := r.cfg.names()
	return names[r.Group%len(names)]
}

// bootstrap writes the initial membership if this voter is the bootstrapper and all other voters
// confirm that they have no state. If one has state, this voter has lost its data and must rejoin.
func (r *Replica) bootstrap(ctx context.Context, c *replicaState) error {
	if r.bootstrapper() != r.cfg.Node {
		return nil
	}

	list, hasState, err := r.pollVoters(ctx, c)
	for ; err != nil; list, hasState, err = r.pollVoters(ctx, c) {
		r.deps.Log.Debug("waiting for the other voters", "raft_group", r.Group, "error", err)

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-c.guard.failed:
			return c.guard.failure()
		case <-time.After(pollInterval):
		}
	}
	if hasState {
		return nil
	}
	if err := c.guard.Set([]byte(votedKey), []byte{1}); err != nil {
		return err
	}
	r.voted.Store(true)
	return c.guard.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(list)})
}

// pollVoters returns the initial membership, or hasState if any voter already has Raft state.
func (r *Replica) pollVoters(ctx context.Context, c *replicaState) (list raft.Configuration, hasState bool, err error) {
	var errs []error
	for _, name := range r.cfg.names() {
		m := c.self
		if name != r.cfg.Node {
			other, err := r.voterStatus(ctx, name)
			if err == nil && other.HasState {
				return list, true, nil
			}

			errs = append(errs, err)
			m = memberOf(other)
		}

		list.Servers = append(list.Servers, raft.Server{ID: raft.ServerID(m.Name), Address: m.Address()})
	}
	return list, false, errors.Join(errs...)
}

// voterStatus queries a configured voter and checks that its configuration matches ours.
func (r *Replica) voterStatus(ctx context.Context, name string) (peerStatus, error) {
	var other peerStatus
	if err := r.callPeer(ctx, r.cfg.Voters[name], "Status", r.cfg.Node, &other); err != nil {
		return peerStatus{}, err // the RPC may still be writing to other
	}
	if other.Name != name || other.RaftGroups != r.cfg.RaftGroups {
		return other, fmt.Errorf("found voter %s with %d Raft groups, expected %s with %d", other.Name, other.RaftGroups, name, r.cfg.RaftGroups)
	}
	if !other.HasState && other.Bootstrapper != "" && other.Bootstrapper != r.cfg.Node { // two bootstrappers could form separate clusters
		return other, fmt.Errorf("voter %s expects %s to bootstrap the group", name, other.Bootstrapper)
	}
	return other, nil
}

// Servers returns the latest membership known to node and its log index.
func Servers(node *raft.Raft) (list []raft.Server, index uint64) {
	f := node.GetConfiguration()
	return f.Configuration().Servers, f.Index() // this future never fails
}

// FindServer returns the named server, or the zero value.
func FindServer(list []raft.Server, name string) raft.Server {
	for _, s := range list {
		if string(s.ID) == name {
			return s
		}
	}
	return raft.Server{}
}
