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

// replica is the part of this voter in one of the logs. It outlives its copies of the log: after a fault it goes on with
// another one.
type replica struct {
	number  int
	dir     string // its folder
	cfg     Config
	deps    Deps
	metrics *metrics
	host    host
	port    *port
	asker   *asker
	server  *rpc.Server
	// rules gives the policies in force. They are in the first log, and traces of all logs are judged by them.
	rules   func() rules
	machine *machine
	driver  *driver
	judging sync.Mutex // guards memory
	memory  policy.Memory
	asks    chan ask
	stopped chan struct{} // closed when nobody answers any more
	copied  atomic.Pointer[copied]
	node    atomic.Pointer[raft.Raft]
	// settled is the latest term in which this voter led and had applied all that was committed before; 0: none.
	settled atomic.Uint64
	fault   atomic.Pointer[string] // why this voter takes no part, or nil
	voted   atomic.Bool            // with this copy
	removed atomic.Bool            // by the others
	aim     aim
	proofs  proofs
	ended   error // how the last copy ended; Run's
}

// run takes part in the log until ctx ends or the copy has a fault, which it gives. It votes, and leads when elected; at the
// end it hands leadership on, if it can, and closes the copy.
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
	_ = c.stream.Close()                      // never fails; Raft would wait for the answers of others
	err = within(closeTimeout, func() error { // also ends what the committers wait for
		return errors.Join(node.Shutdown().Error(), c.close())
	})
	stop()
	group.Wait()
	return errors.Join(c.guard.fault(), err)
}

// refuse answers asks that came before a fault, until ctx ends.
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

// handOn lets another voter lead at once, which spares the cluster the wait for an election.
func (r *replica) handOn(node *raft.Raft) {
	if list, _ := members(node); len(list) < 2 || node.State() != raft.Leader {
		return
	}
	if err := node.LeadershipTransfer().Error(); err != nil { // gives up after ElectionTimeout
		r.deps.Log.Info("leadership not handed on", "log", r.number, "error", err)
	}
}

// lead settles whenever this voter is elected.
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
			r.deps.Log.Info("leader not settled", "log", r.number, "term", term, "error", err)
			retry = time.After(settleRetry)
			continue
		}
		r.settled.Store(term)
		r.deps.Log.Info("leading", "log", r.number, "term", term, "epoch", r.rules().epoch)
	}
}

// settle applies what former leaders have committed, then puts into the log what a leader's configuration rules.
func (r *replica) settle(node *raft.Raft) error {
	if err := node.Barrier(settleTimeout).Error(); err != nil {
		return fmt.Errorf("catch up: %w", err)
	}
	want := decide.Limits{Decisions: max(1, r.cfg.MaxDecisions/r.cfg.Logs), Retention: r.cfg.Retention}
	if r.machine.limits() != want || r.driver.index() == 0 { // a newcomer may vote once it has applied something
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
		Name: document.Policies, Content: first, Author: "triflow", Comment: "lose nothing until somebody says what may be lost",
	}); err != nil {
		return fmt.Errorf("set first policies: %w", err)
	}
	return nil
}

// move writes down where a voter that is alone is now. Others tell the leader, see introduce.
func (r *replica) move(node *raft.Raft) error {
	list, index := members(node)
	to := r.copied.Load().self.address()
	if len(list) != 1 || list[0].Address == to {
		return nil
	}
	if err := node.AddVoter(list[0].ID, to, index, changeTimeout).Error(); err != nil {
		return fmt.Errorf("write down the address: %w", err)
	}
	return nil
}

// alone tells that no other voter could lead the log.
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

// leads tells that this voter may propose, as far as it knows. A leader that was deposed and elected again has
// another term, so it has to settle again.
func (r *replica) leads() bool {
	node := r.node.Load()
	return node != nil && node.State() == raft.Leader && r.settled.Load() == node.CurrentTerm()
}

// confirm proves that this voter leads and so knows every decision that was ever acknowledged and not forgotten:
// those of former leaders since it settled, its own since it applied them. A majority has to store an entry for that, since
// Raft's own check counts answers to heartbeats from before the question, which a voter that was paused finds in its
// buffers. Those who ask at the same time share the entry.
func (r *replica) confirm() error {
	if !r.leads() {
		return errNotLeader
	}
	return r.proofs.next(func() error { return r.node.Load().Barrier(settleTimeout).Error() })
}

// proofs lets many wait for the same proof, if it begins after they asked.
type proofs struct {
	turn chan struct{} // taken by the proof under way

	mu      sync.Mutex // guards waiting
	waiting *proof     // that has not begun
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

// fresh returns when this voter has applied every decision that was acknowledged before the call, so that one it does not
// know then is not taken. Any voter can: a follower asks the leader how far that is (Ongaro's thesis, section 6.4).
func (r *replica) fresh(ctx context.Context) error {
	err := r.confirm()
	if !errors.Is(err, errNotLeader) {
		return err
	}
	var index uint64
	if err := r.askLeader(ctx, "Confirm", r.cfg.Node, &index); ctx.Err() != nil {
		return ctx.Err()
	} else if err != nil { // not its own deadline, which is not that of the call
		return fmt.Errorf("%w: %s", errNoLeader, err.Error())
	}
	return r.driver.await(ctx, index)
}

// askLeader asks who leads the log, as far as this voter knows.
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
