package rpc_test

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rpc"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeService handles GetConfig according to the "mode" metadata and sends two Watch events.
type fakeService struct {
	gatewayv1.UnimplementedConfigServiceServer
	gatewayv1.UnimplementedLiveServiceServer
	response *gatewayv1.GetConfigResponse
}

func (fs *fakeService) GetConfig(ctx context.Context, _ *gatewayv1.GetConfigRequest) (*gatewayv1.GetConfigResponse, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	if m := md.Get("mode"); len(m) == 1 && m[0] == "panic" {
		panic("boom")
	} else if len(m) == 1 && m[0] == "reject" {
		return nil, rpc.InvalidArgument("mode", "is invalid")
	} else if len(m) == 1 && m[0] == "hang" {
		<-ctx.Done()
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	if _, ok := ctx.Deadline(); !ok {
		return nil, status.Error(codes.Internal, "no deadline")
	}
	return fs.response, nil
}

func (fs *fakeService) Watch(_ *gatewayv1.WatchRequest, s grpc.ServerStreamingServer[gatewayv1.WatchResponse]) error {
	for _, id := range []string{"a", "b"} {
		if err := s.Send(&gatewayv1.WatchResponse{Id: id}); err != nil {
			return err
		}
	}
	return nil
}

func TestLocalAndNetworkConformance(t *testing.T) {
	i, err := rpc.NewInterceptors(slog.New(slog.DiscardHandler), noop.Meter{}, time.Minute)
	require.NoError(t, err)

	t.Run("local", func(t *testing.T) {
		l := rpc.NewLocal(i, time.Minute)
		e := &fakeService{response: response()}
		gatewayv1.RegisterConfigServiceServer(l, e)
		gatewayv1.RegisterLiveServiceServer(l, e)
		testConn(t, l.Conn(), e)
	})
	t.Run("net", func(t *testing.T) {
		s := rpc.NewServer(i)
		e := &fakeService{response: response()}
		gatewayv1.RegisterConfigServiceServer(s, e)
		gatewayv1.RegisterLiveServiceServer(s, e)

		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)

		served := make(chan error, 1)
		go func() { served <- s.Serve(listener) }()

		conn, err := rpc.Dial("passthrough:///"+listener.Addr().String(), time.Minute)
		require.NoError(t, err)
		testConn(t, conn, e)
		require.NoError(t, conn.Close())
		s.Stop()
		require.NoError(t, <-served)
	})
}

func response() *gatewayv1.GetConfigResponse {
	return &gatewayv1.GetConfigResponse{Settings: []*gatewayv1.Setting{{Name: "data", Value: "x"}}}
}

func testConn(t *testing.T, conn grpc.ClientConnInterface, e *fakeService) {
	client := gatewayv1.NewConfigServiceClient(conn)
	mode := func(m string) context.Context {
		return metadata.AppendToOutgoingContext(context.Background(), "mode", m)
	}

	got, err := client.GetConfig(context.Background(), &gatewayv1.GetConfigRequest{})
	require.NoError(t, err, "a default deadline must be applied")
	require.True(t, proto.Equal(e.response, got))
	got.Settings[0].Value = "changed"
	require.Equal(t, "x", e.response.GetSettings()[0].GetValue(), "the response must be a copy")

	_, err = client.GetConfig(mode("reject"), &gatewayv1.GetConfigRequest{})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	require.Len(t, status.Convert(err).Details(), 1)

	_, err = client.GetConfig(mode("panic"), &gatewayv1.GetConfigRequest{})
	require.Equal(t, codes.Internal, status.Code(err))

	ctx, cancel := context.WithTimeout(mode("hang"), time.Millisecond)
	defer cancel()

	_, err = client.GetConfig(ctx, &gatewayv1.GetConfigRequest{})
	require.Equal(t, codes.DeadlineExceeded, status.Code(err))

	stream, err := gatewayv1.NewLiveServiceClient(conn).Watch(context.Background(), &gatewayv1.WatchRequest{})
	require.NoError(t, err)

	for _, want := range []string{"a", "b"} {
		event, err := stream.Recv()
		require.NoError(t, err)
		require.Equal(t, want, event.GetId())
	}

	_, err = stream.Recv()
	require.EqualError(t, err, "EOF")
}

func TestDefaultTimeoutIsNamed(t *testing.T) {
	i, err := rpc.NewInterceptors(slog.New(slog.DiscardHandler), noop.Meter{}, time.Minute)
	require.NoError(t, err)

	local := rpc.NewLocal(i, time.Millisecond)
	gatewayv1.RegisterConfigServiceServer(local, &fakeService{})

	ctx := metadata.AppendToOutgoingContext(t.Context(), "mode", "hang")

	_, err = gatewayv1.NewConfigServiceClient(local.Conn()).GetConfig(ctx, &gatewayv1.GetConfigRequest{})
	require.Equal(t, codes.DeadlineExceeded, status.Code(err))
	require.ErrorContains(t, err, "time limit of 1ms")
}

func TestMovedResponseIsNotCopied(t *testing.T) {
	i, err := rpc.NewInterceptors(slog.New(slog.DiscardHandler), noop.Meter{}, time.Minute)
	require.NoError(t, err)

	local := rpc.NewLocal(i, time.Minute, &gatewayv1.GetConfigResponse{})
	service := &fakeService{response: response()}
	gatewayv1.RegisterConfigServiceServer(local, service)

	got, err := gatewayv1.NewConfigServiceClient(local.Conn()).GetConfig(t.Context(), &gatewayv1.GetConfigRequest{})
	require.NoError(t, err)
	require.True(t, proto.Equal(response(), got))
	require.Same(t, service.response.GetSettings()[0], got.GetSettings()[0])
}
