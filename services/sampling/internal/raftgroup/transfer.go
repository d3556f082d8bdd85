package raftgroup

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/services/sampling/internal/transport"
)

// probeTimeout limits the combined disk and network latency of a transfer target.
const probeTimeout = 100 * time.Millisecond

var errCannotLead = errors.New("this voter is not ready to lead")

// CanTransferTo reports whether the named voter is caught up and responsive enough to lead.
func (r *Replica) CanTransferTo(ctx context.Context, name string) bool {
	list, _ := Servers(r.node.Load())
	m := FindServer(list, name)
	if m.Suffrage != raft.Voter || m.ID == "" {
		return false
	}

	required := leaderRequirements{AppliedIndex: r.node.Load().AppliedIndex()}
	for _, other := range list {
		if address := transport.ParseMember(other.Address).Raft; other.ID != m.ID && string(other.ID) != r.cfg.Node && r.reachable(ctx, address) {
			required.Peers = append(required.Peers, address)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var none bool
	return r.call(ctx, transport.ParseMember(m.Address).Raft, "CanLead", required, &none) == nil
}

// reachable reports whether the voter at address responds within probeTimeout.
func (r *Replica) reachable(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var other peerStatus
	return r.call(ctx, address, "Status", r.cfg.Node, &other) == nil
}

// canLead checks that this replica is caught up, reaches the other voters and can write to disk. A
// leader rejects all requests while it transfers to a lagging replica, and a voter that only the
// old leader reaches would be left without a leader.
func (r *Replica) canLead(required leaderRequirements) error {
	c := r.state.Load()
	node := r.node.Load()
	isStarted := c != nil && node != nil
	if !isStarted || r.offline.Load() != nil || !r.voted.Load() {
		return errCannotLead
	}

	for end := time.Now().Add(probeTimeout); node.AppliedIndex() < required.AppliedIndex; time.Sleep(probeTimeout / 20) {
		if time.Now().After(end) {
			return errCannotLead
		}
	}

	for _, address := range required.Peers {
		if !r.reachable(context.Background(), address) {
			return errCannotLead
		}
	}
	return c.guard.Set([]byte(votedKey), []byte{1}) // rewrite an existing key to probe the disk
}

// TransferTo transfers leadership to the named voter. It returns false if that voter was not
// elected in time, and true otherwise or if ctx ends first.
func (r *Replica) TransferTo(ctx context.Context, name string) bool {
	node := r.node.Load()
	list, _ := Servers(node)
	r.deps.Log.Info("transferring leadership", "raft_group", r.Group, "to", name)
	// The transfer is bounded by electionTimeout, so wait on ctx instead of on its future.
	_ = node.LeadershipTransferToServer(raft.ServerID(name), FindServer(list, name).Address)
	if ctxtime.Sleep(ctx, 2*electionTimeout) != nil {
		return true
	}

	_, leader := node.LeaderWithID()
	return string(leader) == name
}
