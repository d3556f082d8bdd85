package gateway

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// maxStreams limits concurrent streams. Most are long-lived, such as one per open browser tab.
const maxStreams = 1024

// streamLimiter bounds the number of proxied streams and cancels them on shutdown.
type streamLimiter struct {
	shutdown context.Context
	close    context.CancelFunc
	open     chan struct{} // semaphore
}

func newStreamLimiter() *streamLimiter {
	s := &streamLimiter{open: make(chan struct{}, maxStreams)}
	s.shutdown, s.close = context.WithCancel(context.Background())
	return s
}

// wrap returns a connection whose streams are subject to the limit.
func (s *streamLimiter) wrap(c grpc.ClientConnInterface) grpc.ClientConnInterface {
	return limitedConn{c, s}
}

type limitedConn struct {
	grpc.ClientConnInterface
	limiter *streamLimiter
}

// NewStream implements grpc.ClientConnInterface. The stream counts as open until ctx ends.
func (c limitedConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	select {
	case c.limiter.open <- struct{}{}:
	default:
		return nil, status.Errorf(codes.ResourceExhausted, "too many open streams (limit %d)", maxStreams)
	}
	context.AfterFunc(ctx, func() { <-c.limiter.open })
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(c.limiter.shutdown, cancel)
	context.AfterFunc(ctx, func() { stop() })
	s, err := c.ClientConnInterface.NewStream(ctx, desc, method, opts...)
	if err != nil {
		cancel()
		return nil, err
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
