package partition

import (
	"context"
	"errors"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// errLed ends the streams of a road that leads elsewhere now.
var errLed = errors.New("it goes to another process now")

// road is the connection of one client: it leads each of its streams, one at a time, to the process that is to get them.
type road struct {
	mu     sync.Mutex // guards what follows
	to     *member    // nil while there is none
	turned chan struct{}
	cut    context.CancelCauseFunc // ends the latest stream
}

func newRoad() *road {
	return &road{turned: make(chan struct{}), cut: func(error) {}}
}

// lead makes the road go to a process, or nowhere, and ends the stream to another one.
func (r *road) lead(to *member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.to == to {
		return
	}
	r.to = to
	r.cut(errLed)
	close(r.turned)
	r.turned = make(chan struct{})
}

func (r *road) leads() *member {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.to
}

// enter gives where the road leads, and a context that ends when that changes; otherwise what to wait for.
func (r *road) enter(ctx context.Context) (*member, context.Context, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.to != nil {
		ctx, r.cut = context.WithCancelCause(ctx)
	}
	return r.to, ctx, r.turned
}

// NewStream implements grpc.ClientConnInterface. It waits for a process, and for the connection to it.
func (r *road) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	for {
		to, on, turned := r.enter(ctx)
		if to != nil {
			s, err := to.conn.NewStream(on, desc, method, append(opts, grpc.WaitForReady(true))...)
			if err != nil {
				return nil, ledAway(on, err)
			}
			return stream{s}, nil
		}
		select {
		case <-turned:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Invoke implements grpc.ClientConnInterface; a client hands on by streams alone.
func (r *road) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return status.Error(codes.Unimplemented, "a road has streams only")
}

// stream tells its end by errLed from others.
type stream struct{ grpc.ClientStream }

func (s stream) RecvMsg(m any) error { return ledAway(s.Context(), s.ClientStream.RecvMsg(m)) }

// ledAway gives an end by errLed the code that is nobody's fault.
func ledAway(ctx context.Context, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), errLed) {
		return status.Error(codes.Aborted, errLed.Error())
	}
	return err
}
