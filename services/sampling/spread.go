package sampling

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

const (
	spreadEvery = time.Second
	// requiredChecks is the number of consecutive checks that a transfer target must pass.
	steadyLooks = 3
	fitTime     = 100 * time.Millisecond // limit on a transfer target's combined disk and network latency
)

var errUnfit = errors.New("this voter is not ready to lead")

// rebalance evens out leaderships, for example after a voter restarts, until ctx ends. Transfers
// are rare, because bootstrap and failover already choose different leaders per group.
func (s *Service) spread(ctx context.Context) {
	var b balance
	var last string
	for looks := 0; pause(ctx, spreadEvery); {
		r, to := s.relief(ctx, &b)
		if to == "" || to != last {
			looks = 0
		}
		last = to
		if looks++; to == "" || looks < steadyLooks {
			continue
		}
		looks = 0
		if !r.handTo(ctx, to) {
			b.failed(to, time.Now())
		}
	}
}

// nextTransfer returns an idle group to give up and a healthy target, or an empty target name.
func (s *Service) relief(ctx context.Context, b *balance) (*replica, string) {
	leaders := make([]string, len(s.replicas))
	for i, r := range s.replicas {
		node := r.node.Load()
		if node == nil {
			return nil, ""
		}
		_, id := node.LeaderWithID()
		leaders[i] = string(id)
	}
	var voters []string
	list, _ := members(s.replicas[0].node.Load())
	for _, m := range list {
		voters = append(voters, string(m.ID))
	}
	for _, to := range b.takers(s.cfg.Node, leaders, voters, time.Now()) {
		for n := len(s.replicas) - 1; n >= 0; n-- { // group 0 last: its leader holds the traffic estimates
			r := s.replicas[n]
			if !r.leads() || len(r.asks) > 0 {
				continue
			}
			if r.fits(ctx, to) {
				return r, to
			}
			break // the target's other replicas share its disk and network
		}
	}
	return nil, ""
}

// CanTransferTo reports whether the named voter is caught up and responsive enough to lead.
func (r *replica) fits(ctx context.Context, name string) bool {
	list, _ := members(r.node.Load())
	m := named(list, name)
	if m.Suffrage != raft.Voter || m.ID == "" {
		return false
	}
	lead := task{Entry: r.node.Load().AppliedIndex()}
	for _, other := range list {
		if at := readMember(other.Address).Raft; other.ID != m.ID && string(other.ID) != r.cfg.Node && r.reaches(ctx, at) {
			lead.Reach = append(lead.Reach, at)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, fitTime)
	defer cancel()
	var none bool
	return r.asker.ask(ctx, line{readMember(m.Address).Raft, r.number}, "CanLead", lead, &none) == nil
}

// reachable reports whether the voter at address responds within probeTimeout.
func (r *replica) reaches(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, fitTime)
	defer cancel()
	var other standing
	return r.asker.ask(ctx, line{address, r.number}, "Status", r.cfg.Node, &other) == nil
}

// canLead checks that this replica is caught up, reaches the other voters and can write to disk. A
// leader rejects all requests while it transfers to a lagging replica, and a voter that only the
// old leader reaches would be left without a leader.
func (r *replica) fit(lead task) error {
	c, node := r.copied.Load(), r.node.Load()
	if c == nil || node == nil || r.fault.Load() != nil || !r.voted.Load() {
		return errUnfit
	}
	for end := time.Now().Add(fitTime); node.AppliedIndex() < lead.Entry; time.Sleep(fitTime / 20) {
		if time.Now().After(end) {
			return errUnfit
		}
	}
	for _, address := range lead.Reach {
		if !r.reaches(context.Background(), address) {
			return errUnfit
		}
	}
	return c.guard.Set([]byte(votedKey), []byte{1}) // rewrite an existing key to probe the disk
}

// TransferTo transfers leadership to the named voter. It returns false if that voter was not
// elected in time, and true otherwise or if ctx ends first.
func (r *replica) handTo(ctx context.Context, name string) bool {
	node := r.node.Load()
	list, _ := members(node)
	r.deps.Log.Info("transferring leadership", "raft_group", r.number, "to", name)
	// The transfer is bounded by electionTimeout, so wait on ctx instead of on its future.
	_ = node.LeadershipTransferToServer(raft.ServerID(name), named(list, name).Address)
	if !pause(ctx, 2*electionTimeout) {
		return true
	}
	_, leader := node.LeaderWithID()
	return string(leader) == name
}
