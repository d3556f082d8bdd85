package gateway

import (
	"context"
	"net/http"
	"slices"

	"connectrpc.com/connect"
	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"

	"github.com/triflow/triflow/pkg/security/auth"
)

// gate decides at the call of a method who may do what, behind all that leads there: REST, Connect, gRPC, gRPC-Web and the APIs of
// other tools. However a path is written, it comes to a method, and the method needs a role.
type gate struct {
	control *auth.Control
	needed  map[string]auth.Role // by procedure; nobody may call one that is not here
}

// methodRoles follows the contracts: what is bound to GET changes nothing (RFC 9110 §9.2.1).
func methodRoles() map[string]auth.Role {
	roles := make(map[string]auth.Role)
	for _, s := range services() {
		for i := range s.descriptor.Methods().Len() {
			m := s.descriptor.Methods().Get(i)
			if proto.HasExtension(m.Options(), annotations.E_Http) {
				roles[procedure(m)] = auth.Operate
				if isGet(m) {
					roles[procedure(m)] = auth.Read
				}
			}
		}
	}
	for _, m := range []string{ // behind Prometheus's API
		anomalyv1.SeriesService_Query_FullMethodName, anomalyv1.SeriesService_QueryRange_FullMethodName,
		anomalyv1.SeriesService_ListSeries_FullMethodName, anomalyv1.SeriesService_ListLabelNames_FullMethodName,
		anomalyv1.SeriesService_ListLabelValues_FullMethodName, anomalyv1.SeriesService_ListMetadata_FullMethodName,
		anomalyv1.SeriesService_QueryExemplars_FullMethodName, anomalyv1.SeriesService_FormatQuery_FullMethodName,
	} {
		roles[m] = auth.Read
	}
	return roles
}

// procedure is the path of a method in gRPC.
func procedure(m protoreflect.MethodDescriptor) string {
	return "/" + string(m.Parent().FullName()) + "/" + string(m.Name())
}

// isGet tells whether all bindings of a method are to GET.
func isGet(m protoreflect.MethodDescriptor) bool {
	rule, _ := proto.GetExtension(m.Options(), annotations.E_Http).(*annotations.HttpRule)
	for _, more := range rule.GetAdditionalBindings() {
		if more.GetGet() == "" {
			return false
		}
	}
	return rule.GetGet() != ""
}

// guarded is the connection to a service for callers who may not do everything.
type guarded struct {
	grpc.ClientConnInterface
	gate
}

// Invoke implements grpc.ClientConnInterface.
func (g guarded) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	if err := g.control.Permit(ctx, auth.From(ctx), g.needed[method]); err != nil {
		return err
	}
	return g.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (g guarded) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if err := g.control.Permit(ctx, auth.From(ctx), g.needed[method]); err != nil {
		return nil, err
	}
	return g.ClientConnInterface.NewStream(ctx, d, method, opts...)
}

// getCaller says who calls.
func getCaller(ctx context.Context, _ *gatewayv1.GetCallerRequest) (*gatewayv1.GetCallerResponse, error) {
	caller := auth.From(ctx)
	return &gatewayv1.GetCallerResponse{Name: caller.Name, Role: caller.Role.String()}, nil
}

// public are the patterns of what anybody may have: the page, which asks for a token itself, and whether the gateway is well.
func public(pattern string) bool {
	return slices.Contains([]string{"/", "/healthz", "/readyz"}, pattern)
}

// identified serves what is not public to who may read at least.
func identified(mux *http.ServeMux, control *auth.Control) http.Handler {
	rpcErrors := connect.NewErrorWriter(connect.WithRequireConnectProtocolHeader())
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, pattern := mux.Handler(r); public(pattern) {
			mux.ServeHTTP(w, r)
			return
		}
		caller, err := control.Identify(r.Context(), r.Header.Get("Authorization"))
		if err == nil {
			err = control.Permit(r.Context(), caller, auth.Read)
		}
		if err == nil {
			r.Header.Del("Authorization") // what is behind the gateway gets the caller, and the token nowhere to leak
			mux.ServeHTTP(w, r.WithContext(auth.With(r.Context(), caller)))
			return
		}
		s := status.Convert(err)
		if s.Code() == codes.Unauthenticated {
			w.Header().Set("WWW-Authenticate", auth.Challenge)
		}
		if rpcErrors.IsSupported(r) {
			_ = rpcErrors.Write(w, r, asConnect(err))
			return
		}
		body, _ := protojson.Marshal(s.Proto()) // a status always can be
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(runtime.HTTPStatusFromCode(s.Code()))
		_, _ = w.Write(body)
	})
}
