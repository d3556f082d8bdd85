package sampling

import (
	"context"
	"errors"
	"fmt"
	"net/rpc"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/decide"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

const (
	settleTimeout = 5 * time.Second
	settleRetry   = 200 * time.Millisecond
	closeTimeout  = 10 * time.Second
)

// Replica is this voter's member of one Raft group. After a storage failure it can be opened and
// run again. Open, Run, Close and Stop must not overlap; the other methods are safe for concurrent
// use.
type replica struct {
	number  int
	dir     string
	cfg     Config
	deps    Deps
	metrics *metrics
	host    host
	port    *port
	asker   *asker
	server  *rpc.Server
	rules   func() rules
	machine *machine
	driver  *driver
	judging sync.Mutex // guards evalState
	memory  policy.Memory
	asks    chan ask
	stopped chan struct{} // closed by Stop
	copied  atomic.Pointer[copied]
	node    atomic.Pointer[raft.Raft]
	// readyTerm is the latest term in which this replica completed initLeader, or 0.
	settled atomic.Uint64
	fault   atomic.Pointer[string] // reason the replica is offline, or nil
	voted   atomic.Bool            // this incarnation has had voting rights
	removed atomic.Bool            // removed from the group by the leader
	aim     aim
	proofs  proofs
	ended   error
}

// Run participates in the group until ctx ends or storage fails. On shutdown it tries to transfer
// leadership. It always closes the storage opened by Open.
func (r *replica) run(ctx context.Context) error {
	c := r.copied.Load()
	node, stand, err := r.begin(ctx, c)
	if err != nil {
		return errors.Join(err, c.close())
	}
	r.node.Store(node)
	r.fault.Store(nil)
	work, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	var group sync.WaitGroup
	group.Go(func() { r.lead(work, node) })
	group.Go(func() { r.introduce(work, node) })
	group.Go(func() { r.succeed(work, node, stand) })
	for range committers {
		group.Go(func() { r.commit(work, node) })
	}
	select {
	case <-ctx.Done():
		r.handOn(node)
	case <-c.guard.failed:
		why := c.guard.fault().Error()
		r.fault.Store(&why)
	}
	r.settled.Store(0)
	_ = c.stream.Close()                      // abort pending RPCs, which would delay shutdown
	err = within(closeTimeout, func() error { // also unblocks the committers
		return errors.Join(node.Shutdown().Error(), c.close())
	})
	stop()
	group.Wait()
	return errors.Join(c.guard.fault(), err)
}

// Suspend marks the replica offline and rejects queued proposals until ctx ends.
func (r *replica) refuse(ctx context.Context) {
	for {
		select {
		case a := <-r.asks:
			a.done <- reply{err: errNotLeader}
		case <-ctx.Done():
			return
		}
	}
}

// stepDown transfers leadership so that the group need not wait for an election timeout.
func (r *replica) handOn(node *raft.Raft) {
	if list, _ := members(node); len(list) < 2 || node.State() != raft.Leader {
		return
	}
	if err := node.LeadershipTransfer().Error(); err != nil { // bounded by ElectionTimeout
		r.deps.Log.Info("leadership transfer failed", "raft_group", r.number, "error", err)
	}
}

// watchLeadership calls initLeader whenever this replica is elected.
func (r *replica) lead(ctx context.Context, node *raft.Raft) {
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
			r.settled.Store(0)
			continue
		}
		term := node.CurrentTerm()
		if err := r.settle(node); err != nil {
			r.deps.Log.Info("leader initialization failed", "raft_group", r.number, "term", term, "error", err)
			retry = time.After(settleRetry)
			continue
		}
		r.settled.Store(term)
		r.deps.Log.Info("became leader", "raft_group", r.number, "term", term, "epoch", r.rules().epoch)
	}
}

// initLeader applies all entries of earlier terms, then commits this voter's retention limits and,
// in a new cluster, the default policies.
func (r *replica) settle(node *raft.Raft) error {
	if err := node.Barrier(settleTimeout).Error(); err != nil {
		return fmt.Errorf("catch up: %w", err)
	}
	want := decide.Limits{Decisions: max(1, r.cfg.MaxDecisions/r.cfg.Logs), Retention: r.cfg.Retention}
	if r.machine.limits() != want || r.driver.index() == 0 { // promotion of a new member requires an applied command
		if _, err := apply(node, decide.EncodeLimits(want)); err != nil {
			return fmt.Errorf("set limits: %w", err)
		}
	}
	if err := r.move(node); err != nil {
		return err
	}
	if r.number > 0 || r.machine.rulesNow().epoch > 0 {
		return nil
	}
	first, err := encodeSet(firstPolicies())
	if err != nil {
		return err
	}
	if _, err := change(node, r.deps.Now(), &samplingv1.UpdateDocumentRequest{
		Name: document.Policies, Content: first, Author: "triflow", Comment: "default policy: keep all traces",
	}); err != nil {
		return fmt.Errorf("set default policies: %w", err)
	}
	return nil
}

// updateOwnAddress records the current address of a sole voter. See maintainMembership for larger
// groups.
func (r *replica) move(node *raft.Raft) error {
	list, index := members(node)
	to := r.copied.Load().self.address()
	if len(list) != 1 || list[0].Address == to {
		return nil
	}
	if err := node.AddVoter(list[0].ID, to, index, changeTimeout).Error(); err != nil {
		return fmt.Errorf("update own address: %w", err)
	}
	return nil
}

// soleVoter reports whether no other voter could lead the group.
func (r *replica) alone() bool {
	node := r.node.Load()
	if node == nil {
		return false
	}
	list, _ := members(node)
	return len(list) > 0 && !slices.ContainsFunc(list, func(m raft.Server) bool {
		return m.Suffrage == raft.Voter && string(m.ID) != r.cfg.Node
	})
}

// IsLeader reports whether this replica considers itself the leader and has applied all entries of
// earlier terms.
func (r *replica) leads() bool {
	node := r.node.Load()
	return node != nil && node.State() == raft.Leader && r.settled.Load() == node.CurrentTerm()
}

// verifyLeader proves that this replica is still the leader and has therefore applied every
// acknowledged decision. It commits a barrier instead of calling raft.VerifyLeader, which may count
// heartbeat responses sent before the call. Concurrent callers share one barrier.
func (r *replica) confirm() error {
	if !r.leads() {
		return errNotLeader
	}
	return r.proofs.next(func() error { return r.node.Load().Barrier(settleTimeout).Error() })
}

// barrierGroup lets concurrent callers share a barrier that starts after all of them arrived.
type proofs struct {
	turn chan struct{} // held by the running barrier

	mu      sync.Mutex // guards waiting
	waiting *proof     // next barrier, not yet started
}

type proof struct {
	done chan struct{}
	err  error
}

func (p *proofs) next(prove func() error) error {
	p.mu.Lock()
	mine := p.waiting
	if mine != nil {
		p.mu.Unlock()
		<-mine.done
		return mine.err
	}
	mine = &proof{done: make(chan struct{})}
	p.waiting = mine
	p.mu.Unlock()
	p.turn <- struct{}{}
	p.mu.Lock()
	p.waiting = nil
	p.mu.Unlock()
	mine.err = prove()
	<-p.turn
	close(mine.done)
	return mine.err
}

// ReadBarrier blocks until this replica has applied every decision acknowledged before the call. A
// follower obtains the read index from the leader (Ongaro's thesis, section 6.4).
func (r *replica) fresh(ctx context.Context) error {
	err := r.confirm()
	if !errors.Is(err, errNotLeader) {
		return err
	}
	var index uint64
	if err := r.askLeader(ctx, "ReadIndex", r.cfg.Node, &index); ctx.Err() != nil {
		return ctx.Err()
	} else if err != nil { // not wrapped: an internal timeout must not look like the caller's
		return fmt.Errorf("%w: %s", errNoLeader, err.Error())
	}
	return r.driver.await(ctx, index)
}

// callLeader sends a control RPC to the current leader.
func (r *replica) askLeader(ctx context.Context, question string, in, out any) error {
	node := r.node.Load()
	if node == nil {
		return errNotStarted
	}
	address, id := node.LeaderWithID()
	if id == "" || string(id) == r.cfg.Node {
		return errNoLeader
	}
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	return r.asker.ask(ctx, line{readMember(address).Raft, r.number}, question, in, out)
}
