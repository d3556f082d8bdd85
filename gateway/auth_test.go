package gateway_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/triflow/triflow/gateway"
	"github.com/triflow/triflow/internal/testing/testca"
	"github.com/triflow/triflow/pkg/security/auth"
	apiv1 "github.com/triflow/triflow/proto/gen/triflow/api/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

// tokens by role.
var tokens = map[string]string{"send": "send-0123456789abcdef", "read": "read-0123456789abcdef", "operate": "operate-0123456789abcdef"}

// startWithAuth starts a gateway that requires tokens.
func startWithAuth(t *testing.T, with ...func(*gateway.Deps)) (base string) {
	path := filepath.Join(t.TempDir(), "access.yaml")
	testca.WriteFile(t, path, []byte("tokens: [{name: s, role: send, env: send}, {name: r, role: read, env: read}, {name: o, role: operate, env: operate}]"))
	control, err := auth.New(auth.Config{File: path}, auth.Deps{
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: time.Now, Shared: new(revocations),
		LookupEnv: func(role string) (string, bool) { return tokens[role], true },
	})
	require.NoError(t, err)
	base, _ = start(t, append(with, func(d *gateway.Deps) {
		d.Access = control
		d.Admin = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	})...)
	return base
}

type binding struct{ method, path string }

// bindings returns the REST bindings of m with path variables filled in.
func bindings(m protoreflect.MethodDescriptor) (all []binding) {
	rule, _ := proto.GetExtension(m.Options(), annotations.E_Http).(*annotations.HttpRule)
	if rule == nil {
		return nil
	}

	variable := regexp.MustCompile(`\{[^}]*\}`)
	for _, r := range append(rule.GetAdditionalBindings(), rule) {
		for method, path := range map[string]string{
			http.MethodGet: r.GetGet(), http.MethodPost: r.GetPost(), http.MethodPut: r.GetPut(), http.MethodDelete: r.GetDelete(), http.MethodPatch: r.GetPatch(),
		} {
			if path != "" {
				all = append(all, binding{method, variable.ReplaceAllString(path, "default")})
			}
		}
	}
	return all
}

// allMethods returns every method of Triflow's protobuf API.
func allMethods() (all []protoreflect.MethodDescriptor) {
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			if strings.HasPrefix(string(f.Package()), "triflow.") {
				for j := range f.Services().Get(i).Methods().Len() {
					all = append(all, f.Services().Get(i).Methods().Get(j))
				}
			}
		}
		return true
	})
	return all
}

// mutatingMethods lists the methods that require the operate role. Add new ones here.
var mutatingMethods = []string{
	"AcknowledgeIncident", "AddNote", "ApproveRemediation", "CreateBackup", "CreateIdentityLink", "CreateMute", "DeleteDocument",
	"DeleteFeedback", "DeleteIdentityLink", "DeleteLogs", "DeleteMetrics", "DeleteTraces", "EndMute",
	"PreviewRules", "RejectRemediation", "ReportChange", "RequestSecondOpinion",
	"ResolveIncident", "RestoreBackup", "RollbackDocument", "SetDisposition", "SubmitFeedback", "TestReceivers", "UpdateDocument", "UpdatePolicySet", "UpdateRules",
	"UpdateShadow", "UpdateStopSwitch", "UpdateVoters",
}

func requestStatus(t *testing.T, method, url, token string, header map[string]string) int {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel() // ends streaming responses

	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader("{}"))
	require.NoError(t, err)
	r.Header.Set("Content-Type", "application/json")

	for name, value := range header {
		r.Header.Set(name, value)
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}

	resp, err := http.DefaultTransport.RoundTrip(r)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, resp.StatusCode == http.StatusUnauthorized, resp.Header.Get("WWW-Authenticate") == auth.Challenge)
	return resp.StatusCode
}

func TestEveryMethodRequiresRole(t *testing.T) {
	base := startWithAuth(t)
	conn, err := grpc.NewClient(strings.TrimPrefix(base, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	var found []string
	served := 0
	for _, m := range allMethods() {
		paths := bindings(m)
		if len(paths) == 0 {
			continue
		}
		served++
		operate := slices.Contains(mutatingMethods, string(m.Name()))
		if operate {
			found = append(found, string(m.Name()))
		}

		procedure := "/" + string(m.Parent().FullName()) + "/" + string(m.Name())
		for role, token := range map[string]string{"": "", "unknown": "unknown-0123456789abcdef", "send": tokens["send"], "read": tokens["read"], "operate": tokens["operate"]} {
			want := codes.OK // any code other than an auth error
			switch {
			case role == "" || role == "unknown":
				want = codes.Unauthenticated
			case role == "send", role == "read" && operate:
				want = codes.PermissionDenied
			}

			same := func(got codes.Code, how string) {
				if got != codes.Unauthenticated && got != codes.PermissionDenied {
					got = codes.OK
				}
				require.Equal(t, want, got, "%s as %q over %s", procedure, role, how)
			}
			overHTTP := map[int]codes.Code{http.StatusUnauthorized: codes.Unauthenticated, http.StatusForbidden: codes.PermissionDenied}
			for _, b := range paths {
				same(overHTTP[requestStatus(t, b.method, base+b.path, token, nil)], b.method+" "+b.path)
			}
			if !m.IsStreamingServer() {
				same(overHTTP[requestStatus(t, http.MethodPost, base+procedure, token, nil)], "Connect")
			}

			ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+token), time.Minute)
			stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, procedure)
			require.NoError(t, err)

			_ = stream.SendMsg(dynamicpb.NewMessage(m.Input()))
			_ = stream.CloseSend()
			same(status.Code(stream.RecvMsg(dynamicpb.NewMessage(m.Output()))), "gRPC")
			cancel()
		}
	}
	require.Greater(t, served, 40)
	slices.Sort(found)
	require.Equal(t, mutatingMethods, found)
}

func TestEveryMethodHasItsStability(t *testing.T) {
	base := startWithAuth(t)

	// The web UI calls this method. All other internal methods trust their caller, so no role may reach them.
	const served = gatewayv1.CallerService_GetCaller_FullMethodName

	for _, m := range allMethods() {
		stability := proto.GetExtension(m.Options(), apiv1.E_Stability)
		if proto.HasExtension(m.Options(), annotations.E_Http) {
			public := []apiv1.Stability{apiv1.Stability_STABILITY_STABLE, apiv1.Stability_STABILITY_EXPERIMENTAL}
			require.Contains(t, public, stability, "%s has a path in /api/v1", m.FullName())

			continue
		}

		require.Equal(t, apiv1.Stability_STABILITY_INTERNAL, stability, "%s has no path in /api/v1", m.FullName())

		if procedure := fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()); procedure != served {
			code := requestStatus(t, http.MethodPost, base+procedure, tokens["operate"], nil)
			require.Contains(t, []int{http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented}, code, m.FullName())
		}
	}
}

func TestOnlyUIAndHealthArePublic(t *testing.T) {
	base := startWithAuth(t)
	for _, open := range []string{"/", "/traces/x", "/assets/app-1.js", "/healthz", "/readyz"} {
		require.Equal(t, http.StatusOK, requestStatus(t, http.MethodGet, base+open, "", nil), open)
	}

	for _, path := range []string{
		"/metrics", "/openapi.json", "/api/", "/api/v1/config", "/api/traces?service=a", "/jaeger/", "/jaeger/api/services", "/jaeger/api/v3/services", "/tempo/", "/tempo/api/echo",
		"/tempo/api/search", "/prometheus/", "/prometheus/api/v1/query?query=up", "/prometheus/api/v1/status/buildinfo", "/prometheus/api/v1/rules",
	} {
		require.Equal(t, http.StatusUnauthorized, requestStatus(t, http.MethodGet, base+path, "", nil), path)
		require.Equal(t, http.StatusForbidden, requestStatus(t, http.MethodGet, base+path, tokens["send"], nil), path)
		require.NotContains(t, []int{http.StatusUnauthorized, http.StatusForbidden}, requestStatus(t, http.MethodGet, base+path, tokens["read"], nil), path)
	}

	for _, m := range []string{"GetServices", "GetOperations", "GetDependencies", "GetTrace", "FindTraces", "FindTraceSummaries"} {
		require.Equal(t, http.StatusUnauthorized, requestStatus(t, http.MethodPost, base+"/jaeger.api_v3.QueryService/"+m, "", nil), m)
	}
}

func TestNonCanonicalPathsRequireAuth(t *testing.T) {
	base := startWithAuth(t)
	closed := []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusBadRequest, http.StatusMethodNotAllowed}
	moved := []int{http.StatusMovedPermanently, http.StatusTemporaryRedirect, http.StatusPermanentRedirect} // the redirect target is checked again
	for _, path := range []string{
		"//api/v1/config", "/api//v1/config", "/./api/v1/config", "/x/../api/v1/config", "/healthz/../api/v1/config", "/%2e%2e/api/v1/config", "/healthz/%2e%2e/api/v1/config", "/%61pi/v1/config", "/api%2Fv1%2Fconfig", "/api/v1/config/",
		"/api/v1/config;x", "/api/v1/%63onfig", "/assets/..%2f..%2fapi/v1/config", "//healthz/../metrics", "/metrics/", "/%6detrics",
	} {
		conn, err := net.Dial("tcp", strings.TrimPrefix(base, "http://"))
		require.NoError(t, err)
		_, err = conn.Write([]byte("GET " + path + " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")) // avoids client-side normalization
		require.NoError(t, err)
		var response bytes.Buffer
		_, err = response.ReadFrom(conn)
		require.NoError(t, err)
		require.NoError(t, conn.Close())
		if strings.Contains(response.String(), "<title>Triflow</title>") {
			continue // the web UI is public
		}

		code, err := strconv.Atoi(response.String()[len("HTTP/1.1 "):][:3])
		require.NoError(t, err)
		require.Contains(t, slices.Concat(closed, moved), code, "%s: %s", path, response.String())
	}

	documents := base + "/api/v1/documents/x"
	for _, header := range []map[string]string{
		{"X-HTTP-Method-Override": http.MethodDelete, "Content-Type": "application/x-www-form-urlencoded"}, {"X-Original-URL": "/"}, {"Grpc-Metadata-Authorization": "Bearer " + tokens["operate"]},
	} {
		require.Contains(t, closed, requestStatus(t, http.MethodPost, documents, tokens["read"], header))
		require.Contains(t, closed, requestStatus(t, http.MethodPut, documents, tokens["read"], header))
	}

	for _, kind := range []string{"application/grpc", "application/grpc-web", "application/grpc-web-text", "application/connect+proto", "application/proto"} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, base+"/triflow.sampling.v1.DocumentService/DeleteDocument", http.NoBody)
		require.NoError(t, err)
		r.Header.Set("Content-Type", kind)
		resp, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.True(t, resp.StatusCode == http.StatusUnauthorized || resp.Header.Get("WWW-Authenticate") != "", kind)
	}
}

func TestGetCaller(t *testing.T) {
	conn, err := grpc.NewClient(strings.TrimPrefix(startWithAuth(t), "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	client := gatewayv1.NewCallerServiceClient(conn)
	got, err := client.GetCaller(metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+tokens["operate"]), &gatewayv1.GetCallerRequest{})
	require.NoError(t, err)
	require.Equal(t, "o", got.GetName())
	require.Equal(t, "operate", got.GetRole())
	_, err = client.GetCaller(t.Context(), &gatewayv1.GetCallerRequest{})
	require.Equal(t, codes.Unauthenticated, status.Code(err))
}
