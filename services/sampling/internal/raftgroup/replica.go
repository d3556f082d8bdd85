package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"net/rpc"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/decide"
	"github.com/triflow/triflow/services/sampling/internal/document"
	"github.com/triflow/triflow/services/sampling/internal/fsm"
	"github.com/triflow/triflow/services/sampling/internal/transport"
)

const (
	barrierTimeout = 5 * time.Second
	initRetryDelay = 200 * time.Millisecond
	closeTimeout   = 10 * time.Second
)

// Replica is this voter's member of one Raft group. After a storage failure it can be opened and
// run again. Open, Run, Close and Stop must not overlap; the other methods are safe for concurrent
// use.
type Replica struct {
	// Group is the index of the Raft group.
	Group int
	// FSM gives read access to the applied state.
	FSM *fsm.FSM

	dir      string
	cfg      Config
	deps     Deps
	mux      *transport.Mux
	client   *transport.Client
	server   *rpc.Server
	policies *fsm.FSM // state of group 0, whose policies apply to all groups

	evalMu     sync.Mutex               // guards evalStates
	evalStates map[string]*policy.State // by configured tenant
	queue      chan commitRequest
	stopped    chan struct{} // closed by Stop
	state      atomic.Pointer[replicaState]
	node       atomic.Pointer[raft.Raft]
	shutdown   atomic.Pointer[chan struct{}] // closed when node has been shut down
	// readyTerm is the latest term in which this replica completed initLeader, or 0.
	readyTerm atomic.Uint64
	offline   atomic.Pointer[string] // reason the replica is offline, or nil
	voted     atomic.Bool            // this incarnation has had voting rights
	removed   atomic.Bool            // removed from the group by the leader
	reconfig  reconfigLock
	barriers  barrierGroup
}

// Options holds the placement of one replica.
type Options struct {
	Group  int
	Dir    string
	Mux    *transport.Mux
	Client *transport.Client
	// Policies is the state machine of group 0. It is nil for group 0 itself.
	Policies *fsm.FSM
}

// New returns a replica. Call Open and then Run to start it.
func New(cfg Config, deps Deps, o Options) (*Replica, error) {
	m := fsm.New()
	r := &Replica{
		Group: o.Group, FSM: m, dir: o.Dir, cfg: cfg, deps: deps,
		mux: o.Mux, client: o.Client, server: rpc.NewServer(), policies: o.Policies,
		queue: make(chan commitRequest, queueCapacity), stopped: make(chan struct{}),
		barriers: barrierGroup{running: make(chan struct{}, 1)},
	}
	if r.policies == nil {
		r.policies = m
	}
	return r, r.server.RegisterName(controlServiceName, controlService{r})
}

// Close releases the storage of a replica that was opened but not run.
func (r *Replica) Close() error { return r.state.Load().close() }

// Stop fails pending and future proposals. Call it once, after the last Run.
func (r *Replica) Stop() { close(r.stopped) }

// Stopped returns a channel that Stop closes.
func (r *Replica) Stopped() <-chan struct{} { return r.stopped }

// Raft returns the current Raft instance, or nil if none has started.
func (r *Replica) Raft() *raft.Raft { return r.node.Load() }

// Idle reports whether no proposals are queued.
func (r *Replica) Idle() bool { return len(r.queue) == 0 }

// Err returns the reason why the replica does not participate in the group, or nil.
func (r *Replica) Err() error {
	if reason := r.offline.Load(); reason != nil {
		return fmt.Errorf("replica is offline: %s", *reason)
	}
	if r.removed.Load() {
		return ErrRemoved
	}
	return nil
}

// Ready returns nil if the replica is healthy and knows a leader.
func (r *Replica) Ready() error {
	if err := r.Err(); err != nil {
		return err
	}
	if stalled := r.state.Load().guard.stalled.Load(); stalled != nil {
		return fmt.Errorf("waiting for disk: %s", *stalled)
	}

	node := r.node.Load()
	if node == nil {
		return ErrNotStarted
	}
	if _, leader := node.LeaderWithID(); leader == "" {
		return ErrNoLeader
	}
	return nil
}

// Run participates in the group until ctx ends or storage fails. On shutdown it tries to transfer
// leadership. It always closes the storage opened by Open.
func (r *Replica) Run(ctx context.Context) error {
	c := r.state.Load()
	node, campaign, err := r.startRaft(ctx, c)
	if err != nil {
		return errors.Join(err, c.close())
	}

	shutdown := make(chan struct{})
	r.shutdown.Store(&shutdown)
	r.node.Store(node)
	r.offline.Store(nil)

	work, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	var wg sync.WaitGroup
	wg.Go(func() { r.watchLeadership(work, node) })
	wg.Go(func() { r.maintainMembership(work, node) })
	wg.Go(func() { r.watchLeader(work, node, campaign) })

	for range committers {
		wg.Go(func() { r.runCommitter(work, node) })
	}

	select {
	case <-ctx.Done():
		r.stepDown(node)
	case <-c.guard.failed:
		reason := c.guard.failure().Error()
		r.offline.Store(&reason)
	}
	r.readyTerm.Store(0)

	_ = c.stream.Close() // abort pending RPCs, which would delay shutdown
	err = runWithTimeout(closeTimeout, func() error {
		return errors.Join(node.Shutdown().Error(), c.close())
	})
	close(shutdown)
	stop()
	wg.Wait()
	return errors.Join(c.guard.failure(), err)
}

// Suspend marks the replica offline and rejects queued proposals until ctx ends.
func (r *Replica) Suspend(ctx context.Context, reason string) {
	r.offline.Store(&reason)

	for {
		select {
		case a := <-r.queue:
			a.done <- commitResult{err: ErrNotLeader}
		case <-ctx.Done():
			return
		}
	}
}

// stepDown transfers leadership so that the group need not wait for an election timeout.
func (r *Replica) stepDown(node *raft.Raft) {
	if list, _ := Servers(node); len(list) < 2 || node.State() != raft.Leader {
		return
	}
	if err := node.LeadershipTransfer().Error(); err != nil { // bounded by ElectionTimeout
		r.deps.Log.Info("leadership transfer failed", "raft_group", r.Group, "error", err)
	}
}

// watchLeadership calls initLeader whenever this replica is elected.
func (r *Replica) watchLeadership(ctx context.Context, node *raft.Raft) {
	var elected bool
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case elected = <-node.LeaderCh():
		case <-retry:
		}

		retry = nil
		if !elected {
			r.readyTerm.Store(0)
			continue
		}

		term := node.CurrentTerm()
		if err := r.initLeader(node); err != nil {
			r.deps.Log.Info("leader initialization failed", "raft_group", r.Group, "term", term, "error", err)

			retry = time.After(initRetryDelay)
			continue
		}
		r.readyTerm.Store(term)
		r.deps.Log.Info("became leader", "raft_group", r.Group, "term", term)
	}
}

// initLeader applies all entries of earlier terms, then commits this voter's retention limits and,
// in a new cluster, the default policies.
func (r *Replica) initLeader(node *raft.Raft) error {
	if err := r.wait(node.Barrier(barrierTimeout)); err != nil {
		return fmt.Errorf("catch up: %w", err)
	}

	want := decide.Limits{Decisions: max(1, r.cfg.MaxDecisions/r.cfg.RaftGroups), Retention: r.cfg.Retention}
	if r.FSM.Limits() != want || r.FSM.AppliedIndex() == 0 { // promotion of a new member requires an applied command
		if _, err := r.apply(node, decide.EncodeLimits(want)); err != nil {
			return fmt.Errorf("set limits: %w", err)
		}
	}
	if err := r.updateOwnAddress(node); err != nil {
		return err
	}
	if r.Group > 0 || r.FSM.Initialized() {
		return nil
	}

	first, err := fsm.EncodePolicySet(fsm.DefaultPolicies())
	if err != nil {
		return err
	}
	if _, err := r.applyChange(node, r.deps.Now(), document.Template, &samplingv1.UpdateDocumentRequest{
		Name: document.Policies, Content: first, Author: "triflow", Comment: "default policy: keep all traces",
	}); err != nil {
		return fmt.Errorf("set default policies: %w", err)
	}
	return nil
}

// updateOwnAddress records the current address of a sole voter. See maintainMembership for larger
// groups.
func (r *Replica) updateOwnAddress(node *raft.Raft) error {
	list, index := Servers(node)
	to := r.state.Load().self.Address()
	if len(list) != 1 || list[0].Address == to {
		return nil
	}
	if err := r.wait(node.AddVoter(list[0].ID, to, index, changeTimeout)); err != nil {
		return fmt.Errorf("update own address: %w", err)
	}
	return nil
}

// soleVoter reports whether no other voter could lead the group.
func (r *Replica) soleVoter() bool {
	node := r.node.Load()
	if node == nil {
		return false
	}

	list, _ := Servers(node)
	for _, m := range list {
		if m.Suffrage == raft.Voter && string(m.ID) != r.cfg.Node {
			return false
		}
	}
	return len(list) > 0
}

// IsLeader reports whether this replica considers itself the leader and has applied all entries of
// earlier terms.
func (r *Replica) IsLeader() bool {
	node := r.node.Load()
	return node != nil && node.State() == raft.Leader && r.readyTerm.Load() == node.CurrentTerm()
}
