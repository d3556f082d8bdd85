package rpc

import (
	"time"

	"github.com/fullstorydev/grpchan"
	"github.com/fullstorydev/grpchan/inprocgrpc"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Local is an in-process gRPC channel. Messages are copied instead of serialized. Deadlines,
// cancellation, metadata, status codes and streams behave as they do over the network.
type Local struct {
	channel *inprocgrpc.Channel
	timeout time.Duration
}

// NewLocal returns a channel that applies timeout to unary calls without a deadline. All services
// must be registered before the first call.
//
// Unary messages of the same types as moved are passed without a copy. Their sender must not keep a
// reference to any part of them.
func NewLocal(i *Interceptors, timeout time.Duration, moved ...proto.Message) *Local {
	cloner := movingCloner{isMoved: map[protoreflect.MessageType]bool{}}
	for _, m := range moved {
		cloner.isMoved[m.ProtoReflect().Type()] = true
	}

	channel := (&inprocgrpc.Channel{}).WithServerUnaryInterceptor(i.Unary).WithServerStreamInterceptor(i.Stream)
	return &Local{channel: channel.WithCloner(cloner), timeout: timeout}
}

// RegisterService implements grpc.ServiceRegistrar.
func (l *Local) RegisterService(desc *grpc.ServiceDesc, impl any) {
	l.channel.RegisterService(desc, impl)
}

// Conn returns the client connection. It is safe for concurrent use.
func (l *Local) Conn() grpc.ClientConnInterface {
	return grpchan.InterceptClientConn(l.channel, unaryDefaults(l.timeout), streamDefaults)
}

// movingCloner makes shallow copies of some message types.
type movingCloner struct {
	inprocgrpc.ProtoCloner
	isMoved map[protoreflect.MessageType]bool
}

// Copy implements inprocgrpc.Cloner.
func (c movingCloner) Copy(out, in any) error {
	from, isFromMessage := in.(proto.Message)
	to, isToMessage := out.(proto.Message)

	haveSameType := isFromMessage && isToMessage && from.ProtoReflect().Type() == to.ProtoReflect().Type()
	if !haveSameType || !c.isMoved[from.ProtoReflect().Type()] {
		return c.ProtoCloner.Copy(out, in)
	}

	proto.Reset(to)

	for field, value := range from.ProtoReflect().Range {
		to.ProtoReflect().Set(field, value)
	}
	return nil
}
