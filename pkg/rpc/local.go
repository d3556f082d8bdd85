package rpc

import (
	"fmt"
	"time"

	"github.com/fullstorydev/grpchan"
	"github.com/fullstorydev/grpchan/inprocgrpc"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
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
	channel := (&inprocgrpc.Channel{}).WithCloner(cloner{}).WithServerUnaryInterceptor(i.Unary).WithServerStreamInterceptor(i.Stream)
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

// cloner copies messages by descriptor so that dynamic and generated messages interoperate.
type cloner struct{}

// Clone implements inprocgrpc.Cloner.
func (cloner) Clone(in any) (any, error) {
	m, ok := in.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("clone %T: not a protobuf message", in)
	}
	return proto.Clone(m), nil
}

// Copy implements inprocgrpc.Cloner.
func (cloner) Copy(out, in any) error {
	from, ok := in.(proto.Message)
	to, ok2 := out.(proto.Message)
	if !ok || !ok2 || from.ProtoReflect().Descriptor().FullName() != to.ProtoReflect().Descriptor().FullName() {
		return fmt.Errorf("copy %T to %T: not the same protobuf message", in, out)
	}
	proto.Reset(to)
	proto.Merge(to, from)
	return nil
}
