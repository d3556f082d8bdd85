package raftgroup

import (
	"context"
	"errors"
	"net"
	"net/rpc"
	"time"

	"github.com/triflow/triflow/services/sampling/internal/transport"
)

const (
	controlServiceName = "Replica"
	controlTimeout     = 2 * time.Second
	leaderTimeout      = 5 * time.Second
)

// peerStatus describes a voter's replica. It is an alias because net/rpc rejects unexported named
// types.
type peerStatus = struct {
	Name, Raft, RPC string // see transport.Member
	Incarnation     uint64
	RaftGroups      int    // configured number of Raft groups
	Bootstrapper    string // voter expected to bootstrap the group; empty if unknown
	HasState        bool   // the replica holds data, or did before it was quarantined
	Voted           bool   // this incarnation has had voting rights
	Applied         uint64 // index of the last applied entry
}

// leaderRequirements lists the entry that a leadership transfer target must have applied and the
// voters it must be able to reach.
type leaderRequirements = struct {
	AppliedIndex uint64
	Peers        []string
}

// controlService implements the net/rpc methods that replicas call outside the Raft protocol.
type controlService struct{ r *Replica }

// Status returns the status of this replica.
func (s controlService) Status(_ string, out *peerStatus) error {
	if s.r.state.Load() == nil {
		return ErrNotStarted
	}

	*out = s.r.status()
	return nil
}

// Leader returns the Raft address of the leader, or "" if it is unknown.
func (s controlService) Leader(_ string, address *string) error {
	node := s.r.node.Load()
	if node == nil {
		return ErrNotStarted
	}

	leader, _ := node.LeaderWithID()
	*address = transport.ParseMember(leader).Raft
	return nil
}

// ReadIndex returns an index that covers every decision acknowledged before the call.
func (s controlService) ReadIndex(_ string, index *uint64) error {
	*index = s.r.FSM.AppliedIndex()
	return s.r.verifyLeader()
}

// CanLead succeeds if this replica could take over leadership immediately.
func (s controlService) CanLead(required leaderRequirements, _ *bool) error {
	return s.r.canLead(required)
}

// Admit performs the next step of adding the caller to the group. It succeeds once the caller
// votes.
func (s controlService) Admit(joiner peerStatus, _ *bool) error {
	return s.r.admit(joiner, selfInitiated)
}

// Reconfigure performs the next step of a membership change. It succeeds once the change is
// complete.
func (s controlService) Reconfigure(wanted []transport.Member, _ *bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), controlTimeout)
	defer cancel()
	return s.r.reconfigureStep(ctx, wanted)
}

// ServeControl serves control RPCs on c until the connection closes.
func (r *Replica) ServeControl(c net.Conn) { r.server.ServeConn(c) }

// call sends a control RPC to the replica at address. It restores sentinel errors, which net/rpc
// transmits as text. The caller must not read out after an error.
func (r *Replica) call(ctx context.Context, address, method string, in, out any) error {
	err := r.client.Call(ctx, transport.Target{Address: address, Group: r.Group}, controlServiceName+"."+method, in, out)
	for _, sentinel := range []error{ErrNotLeader, ErrChangePending, ErrRemoved, ErrHasState, ErrChangeConflict} {
		if errors.Is(err, rpc.ServerError(sentinel.Error())) {
			return sentinel
		}
	}
	return err
}

// callPeer sends a control RPC with the default timeout.
func (r *Replica) callPeer(ctx context.Context, address, method string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	return r.call(ctx, address, method, in, out)
}

// callLeader sends a control RPC to the current leader.
func (r *Replica) callLeader(ctx context.Context, method string, in, out any) error {
	node := r.node.Load()
	if node == nil {
		return ErrNotStarted
	}

	address, id := node.LeaderWithID()
	if id == "" || string(id) == r.cfg.Node {
		return ErrNoLeader
	}

	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	return r.call(ctx, transport.ParseMember(address).Raft, method, in, out)
}
