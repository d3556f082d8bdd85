package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// ReadBarrier blocks until this replica has applied every decision acknowledged before the call. A
// follower obtains the read index from the leader (Ongaro's thesis, section 6.4).
func (r *Replica) ReadBarrier(ctx context.Context) error {
	err := r.verifyLeader()
	if !errors.Is(err, ErrNotLeader) {
		return err
	}
	var index uint64
	if err := r.callLeader(ctx, "ReadIndex", r.cfg.Node, &index); ctx.Err() != nil {
		return ctx.Err()
	} else if err != nil { // not wrapped: an internal timeout must not look like the caller's
		return fmt.Errorf("%w: %s", ErrNoLeader, err.Error())
	}
	return r.FSM.WaitApplied(ctx, index)
}

// verifyLeader proves that this replica is still the leader and has therefore applied every
// acknowledged decision. It commits a barrier instead of calling raft.VerifyLeader, which may count
// heartbeat responses sent before the call. Concurrent callers share one barrier.
func (r *Replica) verifyLeader() error {
	if !r.IsLeader() {
		return ErrNotLeader
	}
	return r.barriers.do(func() error { return r.wait(r.node.Load().Barrier(barrierTimeout)) })
}

// barrierGroup lets concurrent callers share a barrier that starts after all of them arrived.
type barrierGroup struct {
	running chan struct{} // held by the running barrier

	mu      sync.Mutex // guards waiting
	waiting *barrier   // next barrier, not yet started
}

type barrier struct {
	done chan struct{}
	err  error
}

func (g *barrierGroup) do(commit func() error) error {
	g.mu.Lock()
	pending := g.waiting
	if pending != nil {
		g.mu.Unlock()
		<-pending.done
		return pending.err
	}

	pending = &barrier{done: make(chan struct{})}
	g.waiting = pending
	g.mu.Unlock()
	g.running <- struct{}{}
	g.mu.Lock()
	g.waiting = nil
	g.mu.Unlock()

	pending.err = commit()
	<-g.running
	close(pending.done)
	return pending.err
}
