package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	"google.golang.org/grpc/reflection"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectionv1alpha "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/triflow/triflow/gateway/internal/route"
)

// reflectionTimeout limits how long a reflection stream waits for requests. Clients open a new one.
const reflectionTimeout = 5 * time.Minute

type (
	reflectionRequest  = reflectionv1.ServerReflectionRequest
	reflectionResponse = reflectionv1.ServerReflectionResponse
)

// mountReflection serves gRPC reflection for the methods that mux has at the first call.
func mountReflection(mux *route.Mux) {
	server := sync.OnceValues(func() (reflectionv1.ServerReflectionServer, error) { return newReflectionServer(mux.Patterns) })
	serve := func(ctx context.Context, stream *connect.BidiStream[reflectionRequest, reflectionResponse]) error {
		s, err := server()
		if err == nil {
			err = s.ServerReflectionInfo(reflectionStream{ctx: ctx, BidiStream: stream})
		}
		if err != nil {
			return toConnectError(err)
		}
		return nil
	}
	// The messages of both versions have the same encoding.
	for _, procedure := range []string{
		reflectionv1.ServerReflection_ServerReflectionInfo_FullMethodName, reflectionv1alpha.ServerReflection_ServerReflectionInfo_FullMethodName,
	} {
		handler := connect.NewBidiStreamHandler(procedure, serve)
		mux.HandleFunc("POST "+procedure, func(w http.ResponseWriter, r *http.Request) {
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(reflectionTimeout)) // net/http supports it
			handler.ServeHTTP(w, r)
		})
	}
}

// newReflectionServer describes the methods that have a route. It omits internal methods, which
// clients cannot call through the gateway.
func newReflectionServer(patterns []string) (reflectionv1.ServerReflectionServer, error) {
	set := new(descriptorpb.FileDescriptorSet)
	added := make(map[string]bool)
	served := make(serviceList)
	var add func(file *descriptorpb.FileDescriptorProto) error
	add = func(file *descriptorpb.FileDescriptorProto) error {
		set.File = append(set.File, file)
		added[file.GetName()] = true

		// Keep only the served methods and the services that have any.
		var services []*descriptorpb.ServiceDescriptorProto
		for _, s := range file.GetService() {
			name := file.GetPackage() + "." + s.GetName()
			s.Method = servedMethods(name, s.GetMethod(), patterns)
			if len(s.Method) > 0 {
				served[name] = grpc.ServiceInfo{}
				services = append(services, s)
			}
		}

		file.Service = services

		for _, path := range file.GetDependency() {
			if added[path] {
				continue
			}

			imported, err := protoregistry.GlobalFiles.FindFileByPath(path)
			if err != nil {
				return fmt.Errorf("find %s: %w", path, err)
			}
			if err := add(protodesc.ToFileDescriptorProto(imported)); err != nil {
				return err
			}
		}
		return nil
	}
	errs := []error{add(queryServiceFile())}

	for _, pattern := range patterns {
		service, _, _ := strings.Cut(strings.TrimPrefix(pattern, "POST /"), "/")
		if d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service)); err == nil && !added[d.ParentFile().Path()] {
			errs = append(errs, add(protodesc.ToFileDescriptorProto(d.ParentFile())))
		}
	}

	files, err := protodesc.NewFiles(set)
	if err := errors.Join(append(errs, err)...); err != nil {
		return nil, fmt.Errorf("describe the API: %w", err)
	}
	return reflection.NewServerV1(reflection.ServerOptions{Services: served, DescriptorResolver: files}), nil
}

// servedMethods returns the methods of a service that have a route in patterns.
func servedMethods(service string, methods []*descriptorpb.MethodDescriptorProto, patterns []string) []*descriptorpb.MethodDescriptorProto {
	var served []*descriptorpb.MethodDescriptorProto
	for _, m := range methods {
		if slices.Contains(patterns, "POST /"+service+"/"+m.GetName()) {
			served = append(served, m)
		}
	}
	return served
}

// serviceList implements reflection.ServiceInfoProvider.
type serviceList map[string]grpc.ServiceInfo

func (l serviceList) GetServiceInfo() map[string]grpc.ServiceInfo { return l }

// reflectionStream adapts a Connect stream to the reflection server of grpc-go.
type reflectionStream struct {
	grpc.ServerStream // nil: the server calls only Context, Recv and Send
	*connect.BidiStream[reflectionRequest, reflectionResponse]
	ctx context.Context
}

func (s reflectionStream) Context() context.Context { return s.ctx }

func (s reflectionStream) Recv() (*reflectionRequest, error) {
	req, err := s.Receive()
	if errors.Is(err, io.EOF) {
		return nil, io.EOF // grpc-go does not unwrap it
	}
	return req, err
}
