package raftgroup

import "github.com/hashicorp/raft"

// wait is waitFuture for the current Raft instance.
func (r *Replica) wait(f raft.Future) error { return waitFuture(f, *r.shutdown.Load()) }

// waitFuture returns the error of f, or raft.ErrRaftShutdown once shutdown is closed.
//
// hashicorp/raft 1.7.3 may never complete the future of an entry that is committed but not yet applied
// at shutdown. The goroutine that waits for such a future remains blocked.
func waitFuture(f raft.Future, shutdown <-chan struct{}) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }()

	select {
	case err := <-done:
		return err
	case <-shutdown:
		return raft.ErrRaftShutdown
	}
}
