package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/services/sampling/internal/transport"
)

const (
	pollInterval            = 50 * time.Millisecond // between steps of a membership change
	membershipCheckInterval = time.Second           // between checks of this voter's own membership
	changeTimeout           = 5 * time.Second
	maxPromotionLag         = 256 // maximum lag, in entries, for promotion to voter
)

// Errors returned by membership changes.
var (
	ErrChangePending  = errors.New("membership change in progress")
	ErrChangeConflict = errors.New("a conflicting membership change is in progress")
	ErrRemoved        = errors.New("this voter was removed from the cluster; clear its data directory to rejoin")
	ErrHasState       = errors.New("the new voter has existing Raft state; it must join with an empty data directory")
)

// joinOrigin identifies the initiator of a join.
type joinOrigin bool

const (
	selfInitiated     joinOrigin = false // the joining voter
	operatorInitiated joinOrigin = true  // an UpdateVoters request
)

func (r *Replica) status() peerStatus {
	state := r.state.Load()
	m := state.self
	return peerStatus{
		Name: m.Name, Raft: m.Raft, RPC: m.RPC, Incarnation: m.Incarnation, RaftGroups: r.cfg.RaftGroups, Bootstrapper: r.bootstrapper(),
		HasState: state.hasState(), Voted: r.voted.Load(), Applied: r.FSM.AppliedIndex(),
	}
}

func memberOf(s peerStatus) transport.Member {
	return transport.Member{Name: s.Name, Raft: s.Raft, RPC: s.RPC, Incarnation: s.Incarnation}
}

// admit performs the leader's next step of adding n: first as a non-voter, then as a voter once it
// has caught up. A voter that returns with a new incarnation is demoted first, so that it never
// votes without the entries it acknowledged. admit returns nil once n is a voter.
func (r *Replica) admit(n peerStatus, origin joinOrigin) error {
	if !r.IsLeader() {
		return ErrNotLeader
	}
	if n.RaftGroups != r.cfg.RaftGroups {
		return fmt.Errorf("voter %s has %d Raft groups, expected %d", n.Name, n.RaftGroups, r.cfg.RaftGroups)
	}

	node := r.node.Load()
	list, index := Servers(node)
	current := FindServer(list, n.Name)
	previous, id, to := transport.ParseMember(current.Address), raft.ServerID(n.Name), memberOf(n).Address()
	var change raft.IndexFuture
	switch voter := current.ID != "" && current.Suffrage == raft.Voter; {
	case current.ID == "" && n.Voted && origin == selfInitiated:
		return ErrRemoved
	case current.ID == "" && n.Voted:
		return ErrHasState
	case voter && previous.Incarnation != n.Incarnation:
		if r.alive(previous) {
			return fmt.Errorf("voter %s at %s: name is already in use at %s", n.Name, n.Raft, previous.Raft)
		}
		r.deps.Log.Warn("voter lost its Raft log; demoting it until it catches up", "raft_group", r.Group, "voter", n.Name)

		change = node.DemoteVoter(id, index, changeTimeout)
	case current.ID == "" || previous.Incarnation != n.Incarnation:
		change = node.AddNonvoter(id, to, index, changeTimeout)
	case !voter && (n.Applied == 0 || n.Applied+maxPromotionLag < r.FSM.AppliedIndex()):
		return ErrChangePending
	case !voter || current.Address != to:
		change = node.AddVoter(id, to, index, changeTimeout)
	default:
		return nil
	}
	if err := r.wait(change); err != nil {
		return fmt.Errorf("update membership of Raft group %d for %s: %w", r.Group, n.Name, err)
	}
	r.deps.Log.Info("membership changed", "raft_group", r.Group, "voter", n.Name)
	return ErrChangePending
}

// alive reports whether the given incarnation still responds.
func (r *Replica) alive(m transport.Member) bool {
	ctx, cancel := context.WithTimeout(context.Background(), controlTimeout/2)
	defer cancel()
	var current peerStatus
	return r.call(ctx, m.Raft, "Status", r.cfg.Node, &current) == nil && current.Incarnation == m.Incarnation
}

// reconfigureStep performs the leader's next step towards the wanted membership. It returns nil
// once the membership matches.
func (r *Replica) reconfigureStep(ctx context.Context, wanted []transport.Member) error {
	if !r.IsLeader() {
		return ErrNotLeader
	}
	if !r.reconfig.acquire(fmt.Sprint(wanted)) {
		return ErrChangeConflict
	}

	list, index := Servers(r.node.Load())
	retained := map[string]bool{}
	for _, w := range wanted {
		retained[w.Name] = true
		current := FindServer(list, w.Name)
		existing := transport.ParseMember(current.Address)
		isVoter := current.ID != "" && current.Suffrage == raft.Voter
		sameAddresses := existing.Raft == w.Raft && existing.RPC == w.RPC
		if isVoter && sameAddresses {
			continue // unchanged members need not be reachable
		}

		var n peerStatus
		if err := r.call(ctx, w.Raft, "Status", r.cfg.Node, &n); err != nil {
			return err
		}
		if n.Name != w.Name {
			return fmt.Errorf("voter at %s is named %s, expected %s", w.Raft, n.Name, w.Name)
		}

		n.Raft, n.RPC = w.Raft, w.RPC
		if err := r.admit(n, operatorInitiated); err != nil {
			return err
		}
	}

	for _, m := range list {
		if retained[string(m.ID)] || string(m.ID) == r.cfg.Node {
			continue
		}
		if err := r.wait(r.node.Load().RemoveServer(m.ID, index, changeTimeout)); err != nil {
			return fmt.Errorf("remove %s from Raft group %d: %w", m.ID, r.Group, err)
		}
		return ErrChangePending
	}

	if !retained[r.cfg.Node] { // the next leader removes this voter
		r.stepDown(r.node.Load())
		return ErrChangePending
	}
	r.reconfig.release()
	return nil
}

// reconfigLock prevents concurrent membership changes from undoing each other's steps.
type reconfigLock struct {
	mu     sync.Mutex // guards the fields below
	target string
	until  time.Time
}

// acquire takes or extends the lock for a target membership and reports whether it succeeded.
func (a *reconfigLock) acquire(target string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.target != target && time.Now().Before(a.until) {
		return false
	}

	a.target, a.until = target, time.Now().Add(2*controlTimeout)
	return true
}

func (a *reconfigLock) release() {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.until = time.Time{}
}

// maintainMembership requests admission whenever this voter is new, has lost its data or has
// changed its address. It runs until ctx ends.
func (r *Replica) maintainMembership(ctx context.Context, node *raft.Raft) {
	for wait := pollInterval; ctxtime.Sleep(ctx, wait) == nil; {
		wait = membershipCheckInterval
		if r.checkMembership(node) {
			r.removed.Store(false)
			continue
		}

		switch err := r.requestJoin(ctx, node); {
		case errors.Is(err, ErrChangePending):
			wait = pollInterval
		case err == nil && !r.voted.Load():
			// The promotion is on its way. Until it is recorded, a removal would be followed by another join.
			wait = pollInterval
		case errors.Is(err, ErrRemoved):
			if !r.removed.Swap(true) {
				r.deps.Log.Warn("removed from the cluster", "raft_group", r.Group)
			}
		case err != nil:
			r.deps.Log.Debug("join request failed", "raft_group", r.Group, "error", err)
		}
	}
}

// HasVoted reports whether this replica has recorded that it has had voting rights. From then on, it
// does not join again after a removal.
func (r *Replica) HasVoted() bool { return r.voted.Load() }

// checkMembership reports whether this replica is a voter and has a leader. It also persists
// votedKey.
func (r *Replica) checkMembership(node *raft.Raft) bool {
	list, _ := Servers(node)
	current := FindServer(list, r.cfg.Node)
	if current.ID == "" || current.Suffrage != raft.Voter || transport.ParseMember(current.Address).Incarnation != r.state.Load().self.Incarnation {
		return false
	}
	if !r.voted.Load() {
		if r.state.Load().guard.Set([]byte(votedKey), []byte{1}) != nil { // reported through guard.failed
			return false
		}
		r.voted.Store(true)
	}

	_, leader := node.LeaderWithID()
	return leader != ""
}

// requestJoin contacts each known voter, following leader redirects, until a leader responds.
func (r *Replica) requestJoin(ctx context.Context, node *raft.Raft) error {
	known := map[string]bool{}
	for _, address := range r.cfg.Join {
		known[address] = true
	}

	for _, address := range r.cfg.Voters {
		known[address] = true
	}

	list, _ := Servers(node)
	for _, m := range list {
		known[transport.ParseMember(m.Address).Raft] = true
	}

	self := r.status()
	delete(known, self.Raft)

	var last error
	for _, address := range slices.Sorted(maps.Keys(known)) {
		var none bool
		err := r.callPeer(ctx, address, "Admit", self, &none)
		if errors.Is(err, ErrNotLeader) {
			var leader string
			lookupErr := r.callPeer(ctx, address, "Leader", r.cfg.Node, &leader)
			if lookupErr == nil && leader != "" && !known[leader] {
				err = r.callPeer(ctx, leader, "Admit", self, &none)
			}
		}
		if err == nil || errors.Is(err, ErrChangePending) || errors.Is(err, ErrRemoved) {
			return err
		}

		last = err
	}
	return last
}

// Reconfigure sets the membership of the group to wanted, which must be sorted by name. It may be
// called on any replica and blocks until the change is complete or ctx ends.
func (r *Replica) Reconfigure(ctx context.Context, wanted []transport.Member) error {
	for {
		err := r.reconfigureStep(ctx, wanted)
		if errors.Is(err, ErrNotLeader) {
			var none bool
			err = r.callLeader(ctx, "Reconfigure", wanted, &none)
		}
		if err == nil || errors.Is(err, ErrChangeConflict) || errors.Is(err, ErrHasState) {
			return err
		}
		if ctxtime.Sleep(ctx, pollInterval) != nil {
			return fmt.Errorf("%w; last error: %w", ctx.Err(), err)
		}
	}
}
