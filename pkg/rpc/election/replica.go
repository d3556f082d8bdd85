package election

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/ctxtime"
)

var errStarting = errors.New("starting")

// Service is the service that a Replica runs.
type Service interface {
	Register(grpc.ServiceRegistrar)
	// Run must release all resources before it returns, and is called even if ctx is already done.
	// ctx.Err reports an expired lease without delay, so call it before each external effect.
	Run(ctx context.Context) error
}

// Options configures a Replica.
type Options struct {
	Log *slog.Logger
	// Lease is nil if the service cannot have other instances.
	Lease *Lease
	// APIs lists the gRPC services that the Service registers. A standby rejects streams, so their
	// clients need a Conn. The Service must end its streams when it stops.
	APIs []*grpc.ServiceDesc
	// Open creates the service each time the replica becomes active. Calling resign stops the service
	// and releases the lease. Without a Lease, Run then returns the cause.
	Open func(ctx context.Context, resign context.CancelCauseFunc) (Service, error)
	// Eligible, if set, returns why the replica cannot become active yet. Until it returns nil, the
	// replica is not ready and does not compete for the Lease.
	Eligible func() error
	// Retryable reports whether an error of Open is temporary. Run returns other errors.
	Retryable func(error) bool
	// Dial connects to the holder of the lease.
	Dial func(address string) (conn grpc.ClientConnInterface, closeConn func() error, err error)
}

// Replica is an active or standby instance of a service. It is safe for concurrent use.
type Replica struct {
	opts Options

	mu     sync.Mutex // guards the fields below, which only Run writes
	active *active    // nil on a standby
	holder *peer      // nil unless another instance is known to hold the lease
	err    error      // why the replica is not ready
}

// active is the running service.
type active struct {
	ctx      context.Context
	handlers map[string]any // by gRPC service name
	// methods has the unary methods as they were registered, with any interceptors, by full name.
	methods map[string]grpc.MethodHandler
}

// RegisterService implements grpc.ServiceRegistrar.
func (a *active) RegisterService(desc *grpc.ServiceDesc, impl any) {
	a.handlers[desc.ServiceName] = impl

	for _, m := range desc.Methods {
		a.methods["/"+desc.ServiceName+"/"+m.MethodName] = m.Handler
	}
}

type peer struct {
	address string
	conn    grpc.ClientConnInterface
	close   func() error
}

// NewReplica returns a Replica that rejects calls until Run is called.
func NewReplica(opts Options) *Replica { return &Replica{opts: opts, err: errStarting} }

// Ready returns nil if the replica is active or a standby, and while it changes between the two.
func (r *Replica) Ready() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// IsActive reports whether this instance runs the service.
func (r *Replica) IsActive() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.active != nil
}

// Run competes for the lease and runs the service while it holds it, until ctx is done or the
// service fails.
func (r *Replica) Run(ctx context.Context) error {
	defer func() { _ = r.follow("") }()

	for ctx.Err() == nil {
		if err := r.attempt(ctx); err != nil {
			return err
		}

		_ = ctxtime.Sleep(ctx, interval)
	}
	return nil
}

// attempt serves one term if the lease is available. It returns only permanent errors.
func (r *Replica) attempt(ctx context.Context) error {
	l := r.opts.Lease
	if l == nil {
		return r.serve(ctx)
	}
	if r.opts.Eligible != nil {
		if reason := r.opts.Eligible(); reason != nil {
			r.setReady(reason)
			if other, err := l.other(ctx); err == nil {
				_ = r.follow(holderAddress(other))
			}
			return nil
		}
	}

	requested := l.Now()
	other, err := l.acquire(ctx)
	switch {
	case ctx.Err() != nil:
		l.release(ctx)
	case err != nil:
		r.setReady(err) // the last known holder may still be able to serve calls
	case other == nil:
		_ = r.follow("")
		return l.hold(ctx, requested, r.serve)
	case holderAddress(other) == "":
		r.setReady(errors.Join(fmt.Errorf("the lease is held by %s, which uses embedded storage", other.GetHolder()), r.follow("")))
	default:
		r.setReady(r.follow(holderAddress(other)))
	}
	return nil
}

// resignable is a child context whose Err first lets the parent check its lease.
type resignable struct {
	context.Context
	parent context.Context
}

// Err implements context.Context.
func (c resignable) Err() error {
	_ = c.parent.Err()
	return c.Context.Err()
}

// serve opens the service and runs it until the term ends.
func (r *Replica) serve(term context.Context) error {
	ctx, resign := context.WithCancelCause(term)
	defer resign(nil)

	service, err := r.opts.Open(ctx, resign)
	if err != nil {
		if !r.opts.Retryable(err) && term.Err() == nil {
			return err
		}
		r.setReady(err)
		return nil
	}

	a := &active{ctx: resignable{ctx, term}, handlers: map[string]any{}, methods: map[string]grpc.MethodHandler{}}
	service.Register(a)
	r.setActive(a)
	r.setReady(nil)
	r.opts.Log.Info("instance is active")

	err = service.Run(a.ctx)
	r.setActive(nil)

	cause := context.Cause(ctx)
	switch {
	case cause == nil || errors.Is(cause, context.Canceled):
		return err
	case r.opts.Lease == nil:
		return errors.Join(cause, err)
	}
	r.opts.Log.Warn("instance is no longer active", "error", errors.Join(cause, err))
	return nil
}

func (r *Replica) setActive(a *active) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.active = a
}

// setReady sets the result of Ready and logs the first error of a sequence.
func (r *Replica) setReady(err error) {
	r.mu.Lock()
	changed := err != nil && (r.err == nil || errors.Is(r.err, errStarting))
	r.err = err
	r.mu.Unlock()
	if changed {
		r.opts.Log.Warn("instance is not ready, retrying", "error", err)
	}
}

// follow forwards calls to address, or to no instance if it is empty.
func (r *Replica) follow(address string) (err error) {
	old := r.holder
	if old != nil && old.address == address {
		return nil
	}
	var next *peer
	if address != "" {
		next = &peer{address: address}
		if next.conn, next.close, err = r.opts.Dial(address); err != nil {
			return err
		}
		r.opts.Log.Info("instance is on standby", "holder", address)
	}
	r.mu.Lock()
	r.holder = next
	r.mu.Unlock()
	if old != nil {
		_ = old.close() // fails the calls that wait for an unresponsive holder
	}
	return nil
}
