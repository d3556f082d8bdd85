package gateway_test

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"strings"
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
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/triflow/triflow/gateway"
)

// callReflection sends one request on a new reflection stream.
func callReflection(t *testing.T, base, version, token string, req *reflectionv1.ServerReflectionRequest) (*reflectionv1.ServerReflectionResponse, error) {
	conn, err := grpc.NewClient(strings.TrimPrefix(base, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	stream, err := conn.NewStream(metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+token),
		&grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/grpc.reflection."+version+".ServerReflection/ServerReflectionInfo")
	require.NoError(t, err)

	_ = stream.SendMsg(req) // RecvMsg returns the status
	require.NoError(t, stream.CloseSend())

	resp := new(reflectionv1.ServerReflectionResponse)
	if err := stream.RecvMsg(resp); err != nil {
		return nil, err
	}
	require.Equal(t, io.EOF, stream.RecvMsg(new(reflectionv1.ServerReflectionResponse)))
	return resp, nil
}

var listServices = &reflectionv1.ServerReflectionRequest{MessageRequest: &reflectionv1.ServerReflectionRequest_ListServices{}}

func TestReflectionDescribesExactlyTheServedMethods(t *testing.T) {
	g, err := gateway.New(gateway.Config{Listen: "127.0.0.1:0"}, gateway.Deps{
		Log: slog.New(slog.DiscardHandler), Admin: http.NotFoundHandler(), Conn: func(string) grpc.ClientConnInterface { return nil },
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- g.Run(ctx) }()
	defer func() {
		cancel()
		require.NoError(t, <-stopped)
	}()

	served := slices.DeleteFunc(g.Routes(), func(pattern string) bool {
		return !regexp.MustCompile(`^POST /(\w+\.)+\w+/\w+$`).MatchString(pattern)
	})
	require.Contains(t, served, "POST /jaeger.api_v3.QueryService/FindTraces")

	for _, version := range []string{"v1", "v1alpha"} {
		list, err := callReflection(t, g.Addr().String(), version, "", listServices)
		require.NoError(t, err)
		var described []string
		for _, service := range list.GetListServicesResponse().GetService() {
			resp, err := callReflection(t, g.Addr().String(), version, "", &reflectionv1.ServerReflectionRequest{
				MessageRequest: &reflectionv1.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: service.GetName()},
			})
			require.NoError(t, err)

			set := new(descriptorpb.FileDescriptorSet)
			for _, encoded := range resp.GetFileDescriptorResponse().GetFileDescriptorProto() {
				file := new(descriptorpb.FileDescriptorProto)
				require.NoError(t, proto.Unmarshal(encoded, file))
				set.File = append(set.File, file)
			}

			files, err := protodesc.NewFiles(set)
			require.NoError(t, err)
			d, err := files.FindDescriptorByName(protoreflect.FullName(service.GetName()))
			require.NoError(t, err)

			methods := d.(protoreflect.ServiceDescriptor).Methods()
			for i := range methods.Len() {
				described = append(described, "POST /"+service.GetName()+"/"+string(methods.Get(i).Name()))
			}
		}
		require.ElementsMatch(t, served, described)
	}
}

func TestReflectionRequiresReadRole(t *testing.T) {
	base := startWithAuth(t)
	for token, want := range map[string]codes.Code{"": codes.Unauthenticated, tokens["send"]: codes.PermissionDenied, tokens["read"]: codes.OK} {
		for _, version := range []string{"v1", "v1alpha"} {
			_, err := callReflection(t, base, version, token, listServices)
			require.Equal(t, want, status.Code(err), "%s with token %q", version, token)
		}
	}
}

func TestOpenAPIHasVersionAndSecurityScheme(t *testing.T) {
	base, _ := start(t, func(d *gateway.Deps) { d.Version = "v1.2.3" })
	_, _, body := get(t, base+"/openapi.json")
	var doc struct {
		Info  struct{ Title, Description, Version string }
		Tags  []struct{ Name string }
		Paths map[string]any

		OpenAPI    string
		Security   []map[string]any
		Components struct {
			SecuritySchemes map[string]struct{ Scheme string }
		}
	}
	require.NoError(t, json.Unmarshal([]byte(body), &doc))
	require.Equal(t, "3.1.0", doc.OpenAPI)
	require.Contains(t, doc.Security[0], "bearer")
	require.Equal(t, "bearer", doc.Components.SecuritySchemes["bearer"].Scheme)
	require.Equal(t, "Triflow API", doc.Info.Title)
	require.Equal(t, "v1.2.3", doc.Info.Version)
	require.Contains(t, doc.Info.Description, "OpenTelemetry")
	require.Contains(t, doc.Paths, "/api/v1/traces")
	require.Contains(t, doc.Tags, struct{ Name string }{"AssemblyService"})
	require.NotContains(t, doc.Tags, struct{ Name string }{"HandoffService"}, "it has no REST binding")
}
