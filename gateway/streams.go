package gateway

import (
	"context"
	"net/http"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/tenant"
)

// Limits on concurrent streams, per tenant and in total. Most streams are long-lived, such as one
// per open browser tab.
const maxStreams, maxTotalStreams = 1024, 8192

// streamLimiter bounds the number of proxied streams and cancels them on shutdown.
type streamLimiter struct {
	shutdown context.Context
	close    context.CancelFunc

	mu    sync.Mutex     // guards the fields below
	open  map[string]int // by tenant
	total int
}

func newStreamLimiter() *streamLimiter {
	s := &streamLimiter{open: make(map[string]int)}
	s.shutdown, s.close = context.WithCancel(context.Background())
	return s
}

// acquire counts a stream of the tenant of ctx until ctx ends.
func (s *streamLimiter) acquire(ctx context.Context) error {
	name := tenant.FromContext(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[name] >= maxStreams || s.total >= maxTotalStreams {
		return status.Errorf(codes.ResourceExhausted, "too many open streams (limit %d per tenant, %d in total)", maxStreams, maxTotalStreams)
	}
	s.open[name]++
	s.total++
	context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.total--
		if s.open[name]--; s.open[name] == 0 {
			delete(s.open, name)
		}
	})
	return nil
}

// wrap returns a connection whose streams are subject to the limit.
func (s *streamLimiter) wrap(c grpc.ClientConnInterface) grpc.ClientConnInterface {
	return limitedConn{c, s}
}

type limitedConn struct {
	grpc.ClientConnInterface
	limiter *streamLimiter
}

// NewStream implements grpc.ClientConnInterface. The stream counts as open until ctx ends. It must
// be called before the HTTP response starts.
func (c limitedConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if err := c.limiter.acquire(ctx); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(c.limiter.shutdown, cancel)
	context.AfterFunc(ctx, func() { stop() })
	s, err := c.ClientConnInterface.NewStream(ctx, desc, method, opts...)
	if err != nil {
		cancel()
		return nil, err
	}
	if h, ok := ctx.Value(headerKey{}).(http.Header); ok {
		h.Set("X-Accel-Buffering", "no") // nginx otherwise delays messages until its buffer is full
	}
	return limitedStream{s, c.limiter.shutdown}, nil
}

// limitedStream reports cancellation by shutdown as UNAVAILABLE.
type limitedStream struct {
	grpc.ClientStream
	shutdown context.Context
}

// RecvMsg implements grpc.ClientStream.
func (s limitedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if status.Code(err) == codes.Canceled && s.shutdown.Err() != nil {
		return status.Error(codes.Unavailable, "server is shutting down")
	}
	return err
}
