package gateway

import (
	"context"
	"errors"
	"io"
	"net/http"

	"connectrpc.com/connect"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/pkg/rpc"
)

// message wraps a generated message, so that one handler type serves all methods.
type message struct{ proto.Message }

// newMessage returns an empty message of the generated type that d describes.
func newMessage(d protoreflect.MessageDescriptor) *message {
	t, _ := protoregistry.GlobalTypes.FindMessageByName(d.FullName()) // d comes from generated code
	return &message{t.New().Interface()}
}

// mountConnect serves every method that has an HTTP binding over Connect, gRPC and gRPC-Web.
func mountConnect(mux *route.Mux, conn func(string) grpc.ClientConnInterface) {
	for _, s := range services() {
		methods := s.descriptor.Methods()
		for i := range methods.Len() {
			m := methods.Get(i)
			if !proto.HasExtension(m.Options(), annotations.E_Http) {
				continue
			}

			call := methodProxy{method: m, procedure: procedure(m), conn: conn(s.name)}
			mux.Handle("POST "+call.procedure, call.handler())
		}
	}
}

// methodProxy forwards the calls of one method to its backend.
type methodProxy struct {
	method    protoreflect.MethodDescriptor
	procedure string
	conn      grpc.ClientConnInterface
}

func (p methodProxy) handler() http.Handler {
	options := []connect.HandlerOption{
		connect.WithSchema(p.method),
		connect.WithReadMaxBytes(int(bodyLimit(p.procedure))),
		connect.WithRequestInitializer(func(_ connect.Spec, m any) error {
			*m.(*message) = *newMessage(p.method.Input())
			return nil
		}),
	}
	if p.method.IsStreamingServer() {
		return connect.NewServerStreamHandler(p.procedure, p.stream, options...)
	}
	return connect.NewUnaryHandler(p.procedure, p.unary, options...)
}

func (p methodProxy) unary(ctx context.Context, req *connect.Request[message]) (*connect.Response[message], error) {
	out := newMessage(p.method.Output())
	if err := p.conn.Invoke(ctx, p.procedure, req.Msg.Message, out.Message); err != nil {
		return nil, toConnectError(err)
	}
	return connect.NewResponse(out), nil
}

func (p methodProxy) stream(ctx context.Context, req *connect.Request[message], to *connect.ServerStream[message]) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	from, err := p.conn.NewStream(ctx, &grpc.StreamDesc{StreamName: string(p.method.Name()), ServerStreams: true}, p.procedure)
	if err != nil {
		return toConnectError(err)
	}
	if err := from.SendMsg(req.Msg.Message); err != nil && !errors.Is(err, io.EOF) {
		return toConnectError(err)
	}
	if err := from.CloseSend(); err != nil {
		return toConnectError(err)
	}
	if _, err := from.Header(); err == nil { // on failure, RecvMsg returns the error
		if err := to.Send(nil); err != nil { // flush headers to signal that the watch is active
			return err
		}
	}

	for {
		out := newMessage(p.method.Output())
		if err := from.RecvMsg(out.Message); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return toConnectError(err)
		}
		if err := to.Send(out); err != nil {
			return err
		}
	}
}

// toConnectError converts a gRPC error, preserving its code and details, and adds its reason.
func toConnectError(err error) error {
	s := rpc.PublicStatus(err)
	out := connect.NewError(connect.Code(s.Code()), errors.New(s.Message()))
	for _, detail := range s.Proto().GetDetails() {
		if d, err := connect.NewErrorDetail(detail); err == nil {
			out.AddDetail(d)
		}
	}
	return out
}
