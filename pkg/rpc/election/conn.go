package election

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/internal/ctxtime"
)

// ConnOptions configures a Conn.
type ConnOptions struct {
	Client  Client
	Log     *slog.Logger
	Service string
	// Discovered connects to any instance. It is used while the lease names no address, and when the
	// lease could not be read for its whole duration.
	Discovered grpc.ClientConnInterface
	Dial       func(address string) (conn grpc.ClientConnInterface, closeConn func() error, err error)
}

// Conn is a connection to the active instance of a service, so that calls never wait for a standby
// or a former holder that has stopped responding. When the holder changes, streams fail and unary
// calls in progress are repeated, so they must be idempotent. It is safe for concurrent use.
type Conn struct {
	opts     ConnOptions
	used     chan struct{} // closed by the first call
	markUsed func()
	target   atomic.Pointer[target]
}

// target is where a Conn sends calls.
type target struct {
	peer
	replaced context.Context // canceled when the Conn has another target
	cancel   context.CancelFunc
}

// NewConn returns a Conn that uses opts.Discovered until Run has read the lease.
func NewConn(opts ConnOptions) *Conn {
	c := &Conn{opts: opts, used: make(chan struct{})}
	c.markUsed = sync.OnceFunc(func() { close(c.used) })
	c.connect("")
	return c
}

// Run reads the lease every second, from the first call until ctx is done. It returns nil.
func (c *Conn) Run(ctx context.Context) error {
	defer c.connect("")

	select {
	case <-c.used:
	case <-ctx.Done():
		return nil
	}
	var read time.Time
	for now := range ctxtime.TicksFromNow(ctx, interval) {
		if held, err := lookup(ctx, c.opts.Client, c.opts.Service); err == nil {
			read = now
			c.connect(holderAddress(held))
		} else if now.Sub(read) > ttl {
			c.connect("")
		}
	}
	return nil
}

// connect sends calls to address, or to the discovered instances if it is empty.
func (c *Conn) connect(address string) {
	old := c.target.Load()
	if old != nil && old.address == address {
		return
	}

	next := &target{peer: peer{address: address, conn: c.opts.Discovered, close: func() error { return nil }}}
	if address != "" {
		var err error
		if next.conn, next.close, err = c.opts.Dial(address); err != nil {
			c.opts.Log.Error("failed to dial the active instance", "peer", c.opts.Service, "server.address", address, "error", err)
			return
		}
		c.opts.Log.Info("using the active instance", "peer", c.opts.Service, "server.address", address)
	}

	next.replaced, next.cancel = context.WithCancel(context.Background())
	c.target.Store(next)
	if old != nil {
		old.cancel()
		_ = old.close()
	}
}

// bind returns the target and a context that is also canceled when the target is replaced.
func (c *Conn) bind(ctx context.Context) (*target, context.Context, context.CancelFunc) {
	c.markUsed()
	t := c.target.Load()
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(t.replaced, cancel)
	context.AfterFunc(ctx, func() { stop() })
	return t, ctx, cancel
}

// Invoke implements grpc.ClientConnInterface.
func (c *Conn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	for {
		t, callCtx, cancel := c.bind(ctx)
		err := t.conn.Invoke(callCtx, method, in, out, opts...)
		cancel()
		if err == nil || t.replaced.Err() == nil || ctx.Err() != nil {
			return err
		}
	}
}

// NewStream implements grpc.ClientConnInterface. The caller must eventually cancel ctx.
func (c *Conn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	t, ctx, cancel := c.bind(ctx)
	s, err := t.conn.NewStream(ctx, desc, method, opts...)
	if err != nil {
		cancel()
		return nil, t.streamError(err)
	}
	return stream{s, t}, nil
}

// streamError converts an error caused by a change of the holder to Aborted.
func (t *target) streamError(err error) error {
	if err != nil && t.replaced.Err() != nil {
		return status.Error(codes.Aborted, "the active instance has changed")
	}
	return err
}

type stream struct {
	grpc.ClientStream
	target *target
}

// RecvMsg implements grpc.ClientStream.
func (s stream) RecvMsg(m any) error { return s.target.streamError(s.ClientStream.RecvMsg(m)) }
