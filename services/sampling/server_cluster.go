package sampling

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
)

const maxVoters = 9

func (v *server) GetCluster(context.Context, *samplingv1.GetClusterRequest) (*samplingv1.GetClusterResponse, error) {
	out := &samplingv1.GetClusterResponse{NodeId: v.s.cfg.Node}
	for _, r := range v.s.replicas {
		state := &samplingv1.LogState{Number: uint32(r.number)}
		n, _ := r.machine.size()
		state.Decisions = uint64(n)
		if fault := r.fault.Load(); fault != nil {
			state.Fault = *fault
		} else if r.removed.Load() {
			state.Fault = errRemoved.Error()
		}
		if node := r.node.Load(); node != nil {
			_, leader := node.LeaderWithID()
			state.LeaderId, state.Term, state.AppliedIndex = string(leader), node.CurrentTerm(), node.AppliedIndex()
		} else if state.GetFault() == "" {
			return nil, rpc.Unavailable(retryAfter, errNotStarted.Error())
		}
		out.Logs = append(out.Logs, state)
	}
	first := out.GetLogs()[0]
	out.LeaderId, out.Term, out.AppliedIndex, out.Decisions = first.GetLeaderId(), first.GetTerm(), first.GetAppliedIndex(), first.GetDecisions()
	out.Voters = v.s.voters()
	return out, nil
}

// voters returns the locally known members of group 0.
func (s *Service) voters() []*samplingv1.Voter {
	node := s.replicas[0].node.Load()
	if node == nil {
		return nil
	}
	var voters []*samplingv1.Voter
	list, _ := members(node)
	for _, server := range list {
		m := readMember(server.Address)
		voters = append(voters, &samplingv1.Voter{NodeId: m.Name, RaftAddress: m.Raft, RpcAddress: m.RPC})
	}
	return voters
}

func (v *server) UpdateVoters(ctx context.Context, in *samplingv1.UpdateVotersRequest) (*samplingv1.UpdateVotersResponse, error) {
	wanted, err := readVoters(in.GetVoters())
	if err != nil {
		return nil, err
	}
	switch err := v.s.reform(ctx, wanted); {
	case errors.Is(err, errBusy):
		return nil, status.Error(codes.Aborted, err.Error())
	case errors.Is(err, errStored):
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	case err != nil:
		return nil, failure(err)
	}
	return &samplingv1.UpdateVotersResponse{Voters: in.GetVoters()}, nil
}

func readVoters(list []*samplingv1.Voter) ([]member, error) {
	if n := len(list); n < 1 || n > maxVoters {
		return nil, rpc.InvalidArgument("voters", fmt.Sprintf("must have 1 to %d voters, got %d", maxVoters, n))
	}
	var faults rpc.Violations
	wanted := make([]member, len(list))
	seen := map[string]bool{}
	for i, m := range list {
		add := func(field, text string) { faults.Add(fmt.Sprintf("voters[%d].%s", i, field), text) }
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
		wanted[i] = member{Name: m.GetNodeId(), Raft: m.GetRaftAddress(), RPC: m.GetRpcAddress()}
	}
	return wanted, faults.Err()
}
