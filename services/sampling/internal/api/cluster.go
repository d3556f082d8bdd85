package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/raftgroup"
	"github.com/triflow/triflow/services/sampling/internal/transport"
)

const maxVoters = 9

// GetCluster returns this voter's view of the Raft groups and their members.
func (s *Server) GetCluster(context.Context, *samplingv1.GetClusterRequest) (*samplingv1.GetClusterResponse, error) {
	out := &samplingv1.GetClusterResponse{NodeId: s.deps.Node.Name()}
	for _, r := range s.deps.Node.Replicas() {
		state := &samplingv1.RaftGroup{Number: uint32(r.Group)}
		n, _ := r.FSM.Size()
		state.Decisions = uint64(n)
		if err := r.Err(); err != nil {
			state.Error = err.Error()
		}
		if node := r.Raft(); node != nil {
			_, leader := node.LeaderWithID()
			state.LeaderId, state.Term, state.AppliedIndex = string(leader), node.CurrentTerm(), node.AppliedIndex()
		} else if state.GetError() == "" {
			return nil, rpc.Unavailable(retryAfter, raftgroup.ErrNotStarted.Error())
		}

		out.RaftGroups = append(out.RaftGroups, state)
	}

	first := out.GetRaftGroups()[0]
	out.LeaderId = first.GetLeaderId()
	out.Term = first.GetTerm()
	out.AppliedIndex = first.GetAppliedIndex()
	out.Decisions = first.GetDecisions()
	out.Voters = s.voters()
	return out, nil
}

// voters returns the locally known members of group 0.
func (s *Server) voters() []*samplingv1.Voter {
	node := s.primary.Raft()
	if node == nil {
		return nil
	}
	var voters []*samplingv1.Voter
	list, _ := raftgroup.Servers(node)
	for _, server := range list {
		m := transport.ParseMember(server.Address)
		voters = append(voters, &samplingv1.Voter{NodeId: m.Name, RaftAddress: m.Raft, RpcAddress: m.RPC})
	}
	return voters
}

// UpdateVoters replaces the membership and waits for the change to complete.
func (s *Server) UpdateVoters(ctx context.Context, in *samplingv1.UpdateVotersRequest) (*samplingv1.UpdateVotersResponse, error) {
	wanted, err := parseVoters(in.GetVoters())
	if err != nil {
		return nil, err
	}

	switch err := s.deps.Node.Reconfigure(ctx, wanted); {
	case errors.Is(err, raftgroup.ErrChangeConflict):
		return nil, status.Error(codes.Aborted, err.Error())
	case errors.Is(err, raftgroup.ErrHasState):
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	case err != nil:
		return nil, toStatus(err)
	}
	return &samplingv1.UpdateVotersResponse{Voters: in.GetVoters()}, nil
}

func parseVoters(list []*samplingv1.Voter) ([]transport.Member, error) {
	if n := len(list); n < 1 || n > maxVoters {
		return nil, rpc.InvalidArgument("voters", fmt.Sprintf("must have 1 to %d voters, got %d", maxVoters, n))
	}
	var violations rpc.Violations
	wanted := make([]transport.Member, len(list))
	seen := map[string]bool{}
	for i, m := range list {
		add := func(field, text string) { violations.Add(fmt.Sprintf("voters[%d].%s", i, field), text) }
		if n := len(m.GetNodeId()); n < 1 || n > 64 || strings.Contains(m.GetNodeId(), "|") {
			add("node_id", fmt.Sprintf("must be 1 to 64 characters without '|', got %q", m.GetNodeId()))
		}
		if seen[m.GetNodeId()] {
			add("node_id", "must be unique")
		}

		seen[m.GetNodeId()] = true
		for field, address := range map[string]string{"raft_address": m.GetRaftAddress(), "rpc_address": m.GetRpcAddress()} {
			if _, port, err := net.SplitHostPort(address); err != nil || port == "0" || strings.Contains(address, "|") {
				add(field, fmt.Sprintf("must be host:port, got %q", address))
			}
		}

		wanted[i] = transport.Member{Name: m.GetNodeId(), Raft: m.GetRaftAddress(), RPC: m.GetRpcAddress()}
	}
	return wanted, violations.Err()
}
