package partition

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// epochKey is the metadata key for the epoch of the assignment under which a stream was opened.
const epochKey = "triflow-partition-epoch"

var errReassigned = errors.New("partition was reassigned")

// partitionConn is a gRPC connection that opens streams, one at a time, to a partition's owner.
type partitionConn struct {
	mu      sync.Mutex // guards the fields below
	owner   *member    // nil if unassigned
	epoch   uint64
	changed chan struct{}
	cancel  context.CancelCauseFunc // cancels the current stream
}

func newPartitionConn() *partitionConn {
	return &partitionConn{changed: make(chan struct{}), cancel: func(error) {}}
}

// setOwner sets the owner, which may be nil, and the epoch in which it received the partition. A
// change cancels the current stream.
func (c *partitionConn) setOwner(owner *member, epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.owner == owner && c.epoch == epoch {
		return
	}
	c.owner, c.epoch = owner, epoch
	c.cancel(errReassigned)
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *partitionConn) currentOwner() *member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.owner
}

// streamContext returns the owner, a context that is canceled on reassignment, and a channel that
// is closed on reassignment.
func (c *partitionConn) streamContext(ctx context.Context) (*member, context.Context, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.owner != nil {
		ctx, c.cancel = context.WithCancelCause(metadata.AppendToOutgoingContext(ctx, epochKey, strconv.FormatUint(c.epoch, 10)))
	}
	return c.owner, ctx, c.changed
}

// NewStream implements grpc.ClientConnInterface. It waits until an owner is assigned and connected.
func (c *partitionConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	for {
		owner, streamCtx, changed := c.streamContext(ctx)
		if owner != nil {
			s, err := owner.conn.NewStream(streamCtx, desc, method, append(opts, grpc.WaitForReady(true))...)
			if err != nil {
				return nil, mapReassigned(streamCtx, err)
			}
			return stream{s}, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Invoke implements grpc.ClientConnInterface. Unary calls are not supported.
func (c *partitionConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return status.Error(codes.Unimplemented, "partition connections support only streams")
}

// stream applies mapReassigned to receive errors.
type stream struct{ grpc.ClientStream }

func (s stream) RecvMsg(m any) error { return mapReassigned(s.Context(), s.ClientStream.RecvMsg(m)) }

// mapReassigned converts an error caused by reassignment to Aborted, which is not reported as a
// fault.
func mapReassigned(ctx context.Context, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), errReassigned) {
		return status.Error(codes.Aborted, errReassigned.Error())
	}
	return err
}
