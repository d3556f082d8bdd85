package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/services/sampling/internal/raftgroup"
)

const (
	rebalanceInterval = time.Second
	// requiredChecks is the number of consecutive checks that a transfer target must pass.
	requiredChecks = 3
)

// rebalance evens out leaderships, for example after a voter restarts, until ctx ends. Transfers
// are rare, because bootstrap and failover already choose different leaders per group.
func (n *Node) rebalance(ctx context.Context) {
	var b balancer
	var last string
	for checks := 0; ctxtime.Sleep(ctx, rebalanceInterval) == nil; {
		r, to := n.nextTransfer(ctx, &b)
		if to == "" || to != last {
			checks = 0
		}

		last = to
		checks++
		if to == "" || checks < requiredChecks {
			continue
		}

		checks = 0
		if !r.TransferTo(ctx, to) {
			b.penalize(to, time.Now())
		}
	}
}

// nextTransfer returns an idle group to give up and a healthy target, or an empty target name.
func (n *Node) nextTransfer(ctx context.Context, b *balancer) (*raftgroup.Replica, string) {
	leaders := make([]string, len(n.replicas))
	for i, r := range n.replicas {
		node := r.Raft()
		if node == nil {
			return nil, ""
		}

		_, id := node.LeaderWithID()
		leaders[i] = string(id)
	}
	var voters []string
	list, _ := raftgroup.Servers(n.replicas[0].Raft())
	for _, m := range list {
		voters = append(voters, string(m.ID))
	}

	for _, to := range b.candidates(n.name, leaders, voters, time.Now()) {
		for _, r := range slices.Backward(n.replicas) { // group 0 last: its leader holds the traffic estimates
			if !r.IsLeader() || !r.Idle() {
				continue
			}
			if r.CanTransferTo(ctx, to) {
				return r, to
			}
			break // the target's other replicas share its disk and network
		}
	}
	return nil, ""
}
