package gateway

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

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
	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

// authorizer checks roles per RPC method rather than per URL, so that every protocol and every
// spelling of a path is subject to the same check.
type authorizer struct {
	log      *slog.Logger
	control  *auth.Authenticator
	required map[string]auth.Role // by procedure; unlisted procedures are denied
	// tenantHeaders lists the request headers that can name the tenant.
	tenantHeaders []string
	// otlp is reported to every caller, because only some may read the configuration.
	otlp OTLPAddresses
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

	roles[anomalyv1.SeriesService_QueryPrometheus_FullMethodName] = auth.Read
	roles[diagnosisv1.AlertService_ReceiveAlerts_FullMethodName] = auth.Send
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

	ctx = c.withPermissions(ctx)
	if c.required[method] != auth.Operate {
		return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
	}

	ctx, err := withAuthor(ctx, in)
	if err != nil {
		return err
	}

	err = c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
	c.log.Info("change requested", "rpc.method", method, "resource", resourceName(in), "actor", auth.Actor(ctx),
		"tenant", auth.CallerFromContext(ctx).Tenant, "rpc.grpc.status_code", status.Code(err).String())
	return err
}

// withPermissions adds the caller's name and restrictions to the outgoing metadata.
func (a authorizer) withPermissions(ctx context.Context) context.Context {
	caller := auth.CallerFromContext(ctx)
	ctx = auth.WithActor(ctx, caller.Name)
	if !a.control.HasClusterAccess(caller) {
		ctx = tenant.DenyClusterAccess(ctx)
	}
	if a.control.RequiresToken() && !caller.Role.Includes(auth.Operate) {
		ctx = auth.WithRedaction(ctx)
	}
	return ctx
}

// withAuthor replaces the author field, if the request has one, with the result of auth.Author. It returns a context
// with that actor.
func withAuthor(ctx context.Context, request any) (context.Context, error) {
	const maxAuthorBytes = 128

	message, ok := request.(proto.Message)
	if !ok {
		return ctx, nil
	}

	m := message.ProtoReflect()

	field := m.Descriptor().Fields().ByName("author")
	if field == nil {
		return ctx, nil
	}

	claimed := strings.Join(strings.Fields(m.Get(field).String()), " ")
	if len(claimed) > maxAuthorBytes {
		return nil, rpc.InvalidArgument("author", fmt.Sprintf("must be at most %d bytes, got %d", maxAuthorBytes, len(claimed)))
	}

	author := auth.Author(ctx, claimed)
	m.Set(field, protoreflect.ValueOfString(author))

	return auth.WithActor(ctx, author), nil
}

// resourceName returns the name or ID in a request, or "".
func resourceName(request any) string {
	for _, field := range []protoreflect.Name{"name", "id"} {
		if v := requestField(request, field); v.IsValid() {
			return truncate.Valid(v.String(), 128)
		}
	}
	return ""
}

// NewStream implements grpc.ClientConnInterface.
func (c authorizedConn) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if err := c.authorize(ctx, method, nil); err != nil {
		return nil, err
	}

	stream, err := c.ClientConnInterface.NewStream(c.withPermissions(ctx), d, method, opts...)
	if identify, ok := ctx.Value(identifyKey{}).(identifyFunc); ok && err == nil {
		stream = authorizedStream{stream, auth.CallerFromContext(ctx), identify}
	}
	return stream, err
}

// identifyFunc checks the credential of a request and returns its caller.
type identifyFunc func() (auth.Caller, error)

// identifyKey is the context key of a request's identifyFunc.
type identifyKey struct{}

// authorizedStream checks the credential before it returns each message, so that a stream ends
// when its token or session does.
type authorizedStream struct {
	grpc.ClientStream
	caller   auth.Caller
	identify identifyFunc
}

// RecvMsg implements grpc.ClientStream.
func (s authorizedStream) RecvMsg(m any) error {
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return err
	}

	caller, err := s.identify()
	if err == nil && (caller.Role != s.caller.Role || caller.Tenant != s.caller.Tenant) {
		return status.Error(codes.Unavailable, "the role or tenant of the credential has changed; open the stream again")
	}
	return err
}

func (a authorizer) getCaller(ctx context.Context, _ *gatewayv1.GetCallerRequest) (*gatewayv1.GetCallerResponse, error) {
	caller := auth.CallerFromContext(ctx)
	return &gatewayv1.GetCallerResponse{
		Name: caller.Name, Role: caller.Role.String(), Tenant: caller.Tenant, ClusterAccess: a.control.HasClusterAccess(caller),
		CanSelectTenant: !a.control.RequiresToken() || a.control.HasGeneratedToken(),
		OtlpGrpcAddress: a.otlp.GRPC, OtlpHttpAddress: a.otlp.HTTP,
	}, nil
}

// isPublic reports whether a route is served without authentication: the web UI's static files,
// sign-in and the health checks.
func isPublic(pattern string) bool {
	return slices.Contains([]string{"/", sessionRoutes, "/healthz", "/readyz", healthRoute}, pattern)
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

		identify := a.identifier(r, pattern)
		caller, err := identify()
		// authorize would reject a restore only after its large body has been read.
		restricted := pattern == "/metrics" || bodyLimit(r.URL.Path) == maxRestoreBytes
		if err == nil && restricted && !a.control.HasClusterAccess(caller) {
			err = errClusterAccess
		}
		if err != nil {
			writeAuthError(w, r, err)
			return
		}
		r.Header.Del("Authorization") // do not leak credentials to backends
		r.Header.Del("Cookie")
		ctx := context.WithValue(auth.WithCaller(r.Context(), caller), identifyKey{}, identify)
		mux.ServeHTTP(w, r.WithContext(tenant.NewContext(ctx, caller.Tenant)))
	})
}

// identifier returns the identifyFunc of r. If authentication is enabled, the caller must have at
// least the read role, or the send role for alertsRoute. A bearer token takes precedence over a session.
func (a authorizer) identifier(r *http.Request, pattern string) identifyFunc {
	role := auth.Read
	if pattern == alertsRoute {
		role = auth.Send
	}

	ctx, authorization, session := r.Context(), r.Header.Get("Authorization"), cookieValue(r, sessionCookie)
	requested, err := requestedTenant(r.Header, a.tenantHeaders)
	isSenderWithoutAuthFile := role == auth.Send && a.control.HasGeneratedToken()

	return func() (auth.Caller, error) {
		switch {
		case err != nil:
			return auth.Caller{}, err
		case !a.control.RequiresToken():
			tenantID := cmp.Or(requested, tenant.Default)
			return auth.Caller{Tenant: tenantID}, nil
		case isSenderWithoutAuthFile:
			tenantID, err := a.control.SenderTenant(ctx, authorization, requested)
			if err != nil {
				return auth.Caller{}, err
			}

			return auth.Caller{Role: auth.Send, Tenant: tenantID}, nil
		case session == "" || auth.BearerToken(authorization) != "":
			return a.control.AuthorizeRequest(ctx, authorization, requested, role)
		}

		caller, err := a.control.AuthenticateSession(ctx, session)
		if err != nil {
			return auth.Caller{}, err
		}
		return a.control.AuthorizeTenant(ctx, caller, requested, role)
	}
}

// writeAuthError writes err in the protocol of the request.
func writeAuthError(w http.ResponseWriter, r *http.Request, err error) {
	s := rpc.PublicStatus(err)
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
