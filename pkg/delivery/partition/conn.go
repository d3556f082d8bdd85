package partition

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const (
	// epochKey is the metadata key for the epoch of the assignment under which a stream was opened.
	epochKey = "triflow-partition-epoch"
	// handoverTimeout is how long a sender waits for the previous owner to end a stream. It is shorter
	// than forgetAfter, so the new owner delays its decisions throughout.
	handoverTimeout = 15 * time.Second
)

var errReassigned = errors.New("partition was reassigned")

// partitionConn is a gRPC connection that opens streams, one at a time, to a partition's owner.
type partitionConn struct {
	onHandedOver func() // called at the end of each handover

	mu      sync.Mutex // guards the fields below and those of the attempt
	owner   *member    // nil if unassigned
	epoch   uint64
	changed chan struct{}
	current *attempt // nil between streams
}

// attempt is a stream that is open or being opened.
type attempt struct {
	owner    *member
	ctx      context.Context // done when the stream has ended and its responses are processed
	cancel   context.CancelCauseFunc
	used     bool        // a batch was sent; until then, the owner does not know the partition
	handover *time.Timer // set while the owner is expected to end the stream
}

func newPartitionConn(onHandedOver func()) *partitionConn {
	return &partitionConn{changed: make(chan struct{}), onHandedOver: onHandedOver}
}

// setOwner sets the owner, which may be nil, and the epoch in which it received the partition. A
// change cancels the current stream.
func (c *partitionConn) setOwner(owner *member, epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.replaceOwner(owner, epoch); a != nil {
		a.cancel(errReassigned)
	}
}

// handOver is like setOwner, but lets the previous owner end the stream, which its Fence does after
// the last report of progress. The returned channel is closed when the stream has ended.
func (c *partitionConn) handOver(owner *member, epoch uint64) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()

	switch a := c.replaceOwner(owner, epoch); {
	case a == nil || a.handover != nil:
	case a.used:
		a.handover = time.AfterFunc(handoverTimeout, func() { a.cancel(errReassigned) })
	default:
		a.cancel(errReassigned)
	}
	if c.current != nil {
		return c.current.ctx.Done()
	}

	ended := make(chan struct{})
	close(ended)
	return ended
}

// replaceOwner returns the stream that the change makes obsolete, or nil. The caller holds mu.
func (c *partitionConn) replaceOwner(owner *member, epoch uint64) *attempt {
	if c.owner == owner && c.epoch == epoch {
		return nil
	}

	c.owner, c.epoch = owner, epoch
	close(c.changed)
	c.changed = make(chan struct{})
	return c.current
}

// previousOwner returns the member that has yet to end its stream in a handover, or nil.
func (c *partitionConn) previousOwner() *member {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == nil || c.current.handover == nil {
		return nil
	}
	return c.current.owner
}

// cancelHandover stops waiting for m to end its stream.
func (c *partitionConn) cancelHandover(m *member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.current; a != nil && a.handover != nil && a.owner == m {
		a.cancel(errReassigned)
	}
}

func (c *partitionConn) currentOwner() *member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.owner
}

// begin returns an attempt that lasts until ctx is done. If there is no owner, it returns nil and a
// channel that is closed on reassignment.
func (c *partitionConn) begin(ctx context.Context) (*attempt, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.owner == nil {
		return nil, c.changed
	}

	a := &attempt{owner: c.owner}
	a.ctx, a.cancel = context.WithCancelCause(metadata.AppendToOutgoingContext(ctx, epochKey, strconv.FormatUint(c.epoch, 10)))
	c.current = a
	context.AfterFunc(a.ctx, func() { c.end(a) })
	return a, nil
}

func (c *partitionConn) end(a *attempt) {
	c.mu.Lock()
	if c.current == a {
		c.current = nil
	}

	handover := a.handover
	c.mu.Unlock()
	if handover != nil {
		handover.Stop()
		c.onHandedOver()
	}
}

// NewStream implements grpc.ClientConnInterface. It waits until an owner is assigned and connected.
func (c *partitionConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	for {
		a, changed := c.begin(ctx)
		if a != nil {
			s, err := a.owner.conn.NewStream(a.ctx, desc, method, append(opts, grpc.WaitForReady(true))...)
			if err != nil {
				return nil, mapReassigned(a.ctx, err)
			}
			return stream{s, c, a}, nil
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

// stream records its first use and applies mapReassigned to receive errors.
type stream struct {
	grpc.ClientStream
	conn    *partitionConn
	attempt *attempt
}

func (s stream) SendMsg(m any) error {
	s.conn.mu.Lock()
	s.attempt.used = true
	s.conn.mu.Unlock()
	return s.ClientStream.SendMsg(m)
}

func (s stream) RecvMsg(m any) error { return mapReassigned(s.Context(), s.ClientStream.RecvMsg(m)) }

// mapReassigned converts an error caused by reassignment to Aborted, which is not reported as a
// fault.
func mapReassigned(ctx context.Context, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), errReassigned) {
		return status.Error(codes.Aborted, errReassigned.Error())
	}
	return err
}
