package rpc

import (
	"time"

	"github.com/fullstorydev/grpchan"
	"github.com/fullstorydev/grpchan/inprocgrpc"
	"google.golang.org/grpc"
)

// Local is an in-process gRPC channel. Messages are copied instead of serialized. Deadlines,
// cancellation, metadata, status codes and streams behave as they do over the network.
type Local struct {
	channel *inprocgrpc.Channel
	timeout time.Duration
}

// NewLocal returns a channel that applies timeout to unary calls without a deadline. All services
// must be registered before the first call.
func NewLocal(i *Interceptors, timeout time.Duration) *Local {
	channel := (&inprocgrpc.Channel{}).WithServerUnaryInterceptor(i.Unary).WithServerStreamInterceptor(i.Stream)
	return &Local{channel: channel, timeout: timeout}
}

// RegisterService implements grpc.ServiceRegistrar.
func (l *Local) RegisterService(desc *grpc.ServiceDesc, impl any) {
	l.channel.RegisterService(desc, impl)
}

// Conn returns the client connection. It is safe for concurrent use.
func (l *Local) Conn() grpc.ClientConnInterface {
	return grpchan.InterceptClientConn(l.channel, unaryDefaults(l.timeout), streamDefaults)
}
