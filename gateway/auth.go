package gateway

import (
	"cmp"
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

	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

// authorizer checks roles per RPC method rather than per URL, so that every protocol and every
// spelling of a path is subject to the same check.
type authorizer struct {
	control  *auth.Authenticator
	required map[string]auth.Role // by procedure; unlisted procedures are denied
	// tenantHeaders lists the request headers that can name the tenant.
	tenantHeaders []string
}

// methodRoles derives the required roles from the HTTP bindings: methods bound to GET are read-only
// (RFC 9110 §9.2.1).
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
	for _, m := range []string{ // used by the Prometheus API
		anomalyv1.SeriesService_Query_FullMethodName, anomalyv1.SeriesService_QueryRange_FullMethodName,
		anomalyv1.SeriesService_ListSeries_FullMethodName, anomalyv1.SeriesService_ListLabelNames_FullMethodName,
		anomalyv1.SeriesService_ListLabelValues_FullMethodName, anomalyv1.SeriesService_ListMetadata_FullMethodName,
		anomalyv1.SeriesService_QueryExemplars_FullMethodName, anomalyv1.SeriesService_FormatQuery_FullMethodName,
	} {
		roles[m] = auth.Read
	}
	return roles
}

// procedure returns the gRPC path of m.
func procedure(m protoreflect.MethodDescriptor) string {
	return "/" + string(m.Parent().FullName()) + "/" + string(m.Name())
}

// isGet reports whether all HTTP bindings of m use GET.
func isGet(m protoreflect.MethodDescriptor) bool {
	rule, _ := proto.GetExtension(m.Options(), annotations.E_Http).(*annotations.HttpRule)
	for _, more := range rule.GetAdditionalBindings() {
		if more.GetGet() == "" {
			return false
		}
	}
	return rule.GetGet() != ""
}

// authorize returns an error unless the caller may call method. request is nil for streams.
func (a authorizer) authorize(ctx context.Context, method string, request any) error {
	caller := auth.CallerFromContext(ctx)
	if a.control.RequiresToken() {
		if err := a.control.Authorize(ctx, caller, a.required[method]); err != nil {
			return err
		}
	}
	if isClusterWide(method, caller.Tenant, request) && !a.control.HasClusterAccess(caller) {
		return errClusterAccess
	}
	return checkTenantField(caller.Tenant, request)
}

// authorizedConn authorizes each call.
type authorizedConn struct {
	grpc.ClientConnInterface
	authorizer
}

// Invoke implements grpc.ClientConnInterface.
func (c authorizedConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	if err := c.authorize(ctx, method, in); err != nil {
		return err
	}
	caller := auth.CallerFromContext(ctx)
	ctx = auth.WithActor(ctx, caller.Name)
	if !c.control.HasClusterAccess(caller) {
		ctx = tenant.DenyClusterAccess(ctx)
	}
	return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (c authorizedConn) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if err := c.authorize(ctx, method, nil); err != nil {
		return nil, err
	}
	return c.ClientConnInterface.NewStream(ctx, d, method, opts...)
}

func (a authorizer) getCaller(ctx context.Context, _ *gatewayv1.GetCallerRequest) (*gatewayv1.GetCallerResponse, error) {
	caller := auth.CallerFromContext(ctx)
	return &gatewayv1.GetCallerResponse{
		Name: caller.Name, Role: caller.Role.String(), Tenant: caller.Tenant, ClusterAccess: a.control.HasClusterAccess(caller),
	}, nil
}

// isPublic reports whether a route is served without authentication: the web UI's static files and
// the health checks.
func isPublic(pattern string) bool {
	return slices.Contains([]string{"/", "/healthz", "/readyz"}, pattern)
}

// authenticate sets the caller and tenant of every request to a non-public route.
func (a authorizer) authenticate(mux *route.Mux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, pattern := mux.Handler(r)
		if isPublic(pattern) {
			mux.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Cache-Control", "no-store") // the response depends on the tenant
		caller, err := a.identify(r)
		if err == nil && pattern == "/metrics" && !a.control.HasClusterAccess(caller) {
			err = errClusterAccess
		}
		if err != nil {
			writeAuthError(w, r, err)
			return
		}
		r.Header.Del("Authorization") // do not leak the token to backends
		mux.ServeHTTP(w, r.WithContext(tenant.NewContext(auth.WithCaller(r.Context(), caller), caller.Tenant)))
	})
}

// identify returns the caller, who has at least the read role if authentication is enabled.
func (a authorizer) identify(r *http.Request) (auth.Caller, error) {
	requested, err := requestedTenant(r.Header, a.tenantHeaders)
	if err != nil {
		return auth.Caller{}, err
	}
	if !a.control.RequiresToken() {
		return auth.Caller{Tenant: cmp.Or(requested, tenant.Default)}, nil
	}
	return a.control.AuthorizeRequest(r.Context(), r.Header.Get("Authorization"), requested, auth.Read)
}

// writeAuthError writes err in the protocol of the request.
func writeAuthError(w http.ResponseWriter, r *http.Request, err error) {
	s := status.Convert(err)
	if s.Code() == codes.Unauthenticated {
		w.Header().Set("WWW-Authenticate", auth.Challenge)
	}
	if rpcErrors := connect.NewErrorWriter(connect.WithRequireConnectProtocolHeader()); rpcErrors.IsSupported(r) {
		_ = rpcErrors.Write(w, r, toConnectError(err))
		return
	}
	body, _ := protojson.Marshal(s.Proto()) // marshaling a status cannot fail
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(runtime.HTTPStatusFromCode(s.Code()))
	_, _ = w.Write(body)
}
