package remote

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/triflow/triflow/pkg/tenant"
)

func TestReflectionDescribesSamplingManager(t *testing.T) {
	address, _ := serveSDKs(t, &fakeStore{uninitialized: true})
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	describe := func(version string, header ...string) (*reflectionv1.ServerReflectionResponse, error) {
		stream, err := conn.NewStream(metadata.AppendToOutgoingContext(t.Context(), header...),
			&grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/grpc.reflection."+version+".ServerReflection/ServerReflectionInfo")
		require.NoError(t, err)

		_ = stream.SendMsg(&reflectionv1.ServerReflectionRequest{ // RecvMsg returns the status
			MessageRequest: &reflectionv1.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: "jaeger.api_v2.SamplingManager"},
		})
		resp := new(reflectionv1.ServerReflectionResponse)
		return resp, stream.RecvMsg(resp)
	}
	for _, version := range []string{"v1", "v1alpha"} {
		resp, err := describe(version)
		require.NoError(t, err)
		require.Len(t, resp.GetFileDescriptorResponse().GetFileDescriptorProto(), 1)

		encoded := new(descriptorpb.FileDescriptorProto)
		require.NoError(t, proto.Unmarshal(resp.GetFileDescriptorResponse().GetFileDescriptorProto()[0], encoded))
		file, err := protodesc.NewFile(encoded, nil)
		require.NoError(t, err)
		require.NotNil(t, file.Services().Get(0).Methods().ByName("GetSamplingStrategy"))

		_, err = describe(version, tenant.Header, "not/valid")
		require.Equal(t, codes.InvalidArgument, status.Code(err))
	}
}
