package raftgroup

import (
	"io"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// pendingFuture completes with the error that is sent to it.
type pendingFuture chan error

func (f pendingFuture) Error() error { return <-f }

func TestWaitEndsAtShutdown(t *testing.T) {
	f, shutdown := make(pendingFuture, 1), make(chan struct{})
	defer close(f)
	f <- io.EOF
	require.ErrorIs(t, waitFuture(f, shutdown), io.EOF)
	close(shutdown)
	require.ErrorIs(t, waitFuture(f, shutdown), raft.ErrRaftShutdown)
}
