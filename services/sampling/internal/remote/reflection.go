package remote

import (
	"fmt"

	jaegerv2 "github.com/jaegertracing/jaeger-idl/proto-gen/api_v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/reflection"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectionv1alpha "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
)

// registerReflection adds both versions of gRPC reflection to g. Jaeger's types are generated with
// gogo/protobuf, so their descriptor is missing from the registry that reflection.Register uses.
func registerReflection(g *grpc.Server) error {
	sampling := protodesc.ToFileDescriptorProto(protoadapt.MessageV2Of(new(jaegerv2.SamplingStrategyParameters)).ProtoReflect().Descriptor().ParentFile())
	// The imports define only options, which clients do not need.
	sampling.Dependency, sampling.Options = nil, nil
	for _, service := range sampling.GetService() {
		for _, method := range service.GetMethod() {
			method.Options = nil
		}
	}

	files, err := protodesc.NewFiles(&descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{
		sampling,
		protodesc.ToFileDescriptorProto(reflectionv1.File_grpc_reflection_v1_reflection_proto),
		protodesc.ToFileDescriptorProto(reflectionv1alpha.File_grpc_reflection_v1alpha_reflection_proto),
	}})
	if err != nil {
		return fmt.Errorf("describe the sampling API: %w", err)
	}

	options := reflection.ServerOptions{Services: g, DescriptorResolver: files}
	reflectionv1.RegisterServerReflectionServer(g, reflection.NewServerV1(options))
	reflectionv1alpha.RegisterServerReflectionServer(g, reflection.NewServer(options))
	return nil
}

// authorizeStream is a grpc.StreamServerInterceptor that authenticates reflection in the same way as
// a request for a strategy.
func (s *Server) authorizeStream(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if _, err := s.tenantOf(stream.Context(), grpcHeader(stream.Context())); err != nil {
		return err
	}
	return next(srv, stream)
}
