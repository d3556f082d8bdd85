package system

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "go.opentelemetry.io/proto/otlp/collector/logs/v1"    // registers descriptors
	_ "go.opentelemetry.io/proto/otlp/collector/metrics/v1" // registers descriptors
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/health" // registers descriptors
	"google.golang.org/grpc/metadata"
	_ "google.golang.org/grpc/reflection" // registers descriptors
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	_ "github.com/triflow/triflow/proto/gen/triflow/evidence/v1" // registers descriptors
	_ "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"  // registers descriptors
	"github.com/triflow/triflow/test/harness/netns"
)

const (
	// plantedText is in oneLogRecord.
	plantedText = "salaries are paid"
	otherTenant = "acme"

	// requiresCertificate describes a port that ends the TLS handshake of a client without a certificate.
	requiresCertificate = "nothing without a client certificate"

	exploreTimeout = time.Minute
)

type httpRequest struct{ method, target, body string }

type httpResponse struct {
	status int // 0 if the port does not respond in HTTP
	body   string
}

// anonymousClient finds the requests that a port serves without credentials.
type anonymousClient struct {
	t         *testing.T
	namespace netns.Namespace
	http      *http.Client
	requests  []httpRequest
	methods   []string // gRPC paths
}

// newAnonymousClient returns a client that knows all routes of the gateway, all methods that have a
// descriptor, and the paths of the other listeners.
func newAnonymousClient(t *testing.T, namespace netns.Namespace) *anonymousClient {
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return namespace.Dial(ctx, address) },
	}
	t.Cleanup(transport.CloseIdleConnections)

	endpoints, internalMethods := gatewayEndpoints(t)
	c := &anonymousClient{
		t: t, namespace: namespace, http: &http.Client{Transport: transport, Timeout: exploreTimeout},
		methods: append(internalMethods, "/jaeger.api_v2.SamplingManager/GetSamplingStrategy"),
		requests: []httpRequest{
			{method: http.MethodPost, target: "/v1/traces", body: "{}"},
			{method: http.MethodPost, target: "/v1/logs", body: "{}"},
			{method: http.MethodPost, target: "/v1/metrics", body: "{}"},
			{method: http.MethodPost, target: "/api/v2/spans", body: "[]"},
			{method: http.MethodPost, target: "/v1/opamp"},
			{method: http.MethodPost, target: "/mcp", body: "{}"},
			{method: http.MethodPut, target: "/api/v1/remediation-stop", body: `{"stopped":true,"reason":"no credentials"}`},
			{method: http.MethodGet, target: "/auth/providers"},
			{method: http.MethodGet, target: "/auth/login"},
			{method: http.MethodPost, target: "/auth/session"},
			{method: http.MethodDelete, target: "/auth/session"},
			{method: http.MethodGet, target: "/sampling?service=payroll"},
			{method: http.MethodGet, target: "/debug/pprof/"},
			{method: http.MethodGet, target: "/debug/pprof/goroutine"},
			{method: http.MethodGet, target: "/debug/pprof/profile?seconds=1"},
			{method: http.MethodGet, target: "/debug/pprof/trace"},
		},
	}

	fill := func(text string) string { return os.Expand(text, func(string) string { return "0" }) }

	for _, e := range endpoints {
		switch e.contentType {
		case grpcJSON:
			c.methods = append(c.methods, e.target)
		case streamJSON: // the same handler serves the method over gRPC
		default:
			path, _, _ := strings.Cut(fill(e.target), "?")
			c.requests = append(c.requests, httpRequest{method: e.method, target: path, body: fill(e.body)})
		}
	}

	requireAllServices(t, c.methods)

	return c
}

// requireAllServices fails the test if the test binary lacks the descriptor of a service in proto/.
func requireAllServices(t *testing.T, methods []string) {
	files, err := filepath.Glob(filepath.Join(root, "proto/triflow/*/*/*.proto"))
	require.NoError(t, err)
	require.NotEmpty(t, files)

	declaration := regexp.MustCompile(`(?m)^service (\w+)`)
	known := strings.Join(methods, " ")

	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)

		for _, match := range declaration.FindAllStringSubmatch(string(text), -1) {
			isKnown := strings.Contains(known, "."+match[1]+"/")
			assert.True(t, isKnown, "import the generated package of %s", file)
		}
	}
}

// explore returns the sorted requests that a port does not refuse. An error other than a refusal counts
// as served, because it comes from the handler. A port of an unknown protocol fails the test.
func (c *anonymousClient) explore(address string) []string {
	servedByGRPC, speaksGRPC := c.exploreGRPC(address)
	servedByHTTP, speaksHTTP := c.exploreHTTP(address)
	served := slices.Concat(servedByGRPC, servedByHTTP)

	switch {
	case c.requiresCertificate(address):
		served = append(served, requiresCertificate)
	case !speaksGRPC && !speaksHTTP:
		served = append(served, "an unknown protocol without mTLS")
	}

	slices.Sort(served)

	return slices.Compact(served)
}

// describe returns nothing if both tenants are refused, and otherwise names the request and any only tenant.
func describe(request string, isServed func(tenant string) bool) []string {
	asDefault, asOther := isServed("default"), isServed(otherTenant)

	switch {
	case asDefault && asOther:
		return []string{request}
	case asDefault:
		return []string{request + ", only as default"}
	case asOther:
		return []string{request + ", only as " + otherTenant}
	}

	return nil
}

func (c *anonymousClient) requiresCertificate(address string) bool {
	conn, err := c.namespace.Dial(c.t.Context(), address)
	require.NoError(c.t, err)

	defer conn.Close()

	require.NoError(c.t, conn.SetDeadline(time.Now().Add(exploreTimeout)))

	// In TLS 1.3, the alert of the server follows the handshake of the client.
	_, err = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}}).Read(make([]byte, 1))

	return err != nil && strings.Contains(err.Error(), "tls: certificate required")
}

func (c *anonymousClient) exploreGRPC(address string) (served []string, speaksGRPC bool) {
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(c.namespace.Dial))
	require.NoError(c.t, err)

	defer conn.Close()

	ctx, cancel := context.WithTimeout(c.t.Context(), exploreTimeout)
	defer cancel()

	conn.Connect()

	for state := conn.GetState(); state != connectivity.Ready && state != connectivity.TransientFailure; state = conn.GetState() {
		require.True(c.t, conn.WaitForStateChange(ctx, state), "%s remains %s", address, state)
	}

	speaksGRPC = conn.GetState() == connectivity.Ready

	refusals := []codes.Code{codes.Unauthenticated, codes.PermissionDenied, codes.Unimplemented}
	if !speaksGRPC {
		refusals = append(refusals, codes.Unavailable)
	}

	for _, method := range c.methods {
		served = append(served, describe("gRPC "+method, func(tenant string) bool {
			return !slices.Contains(refusals, status.Code(callWithEmptyMessage(ctx, conn, method, tenant)))
		})...)
	}

	return served, speaksGRPC
}

// callWithEmptyMessage calls a unary or streaming method, and waits for its first response.
func callWithEmptyMessage(ctx context.Context, conn *grpc.ClientConn, method, tenant string) error {
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(ctx, "x-scope-orgid", tenant, "triflow-tenant-bin", otherTenant))
	defer cancel()

	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return err
	}

	// RecvMsg returns the reason why either of these calls fails.
	_ = stream.SendMsg(new(emptypb.Empty))
	_ = stream.CloseSend()

	if err := stream.RecvMsg(new(emptypb.Empty)); !errors.Is(err, io.EOF) {
		return err
	}

	return nil
}

// exploreHTTP lists the response to an unknown path only once, such as the page of the web UI.
func (c *anonymousClient) exploreHTTP(address string) (served []string, speaksHTTP bool) {
	refusals := []int{0, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed}

	fallback := c.do(address, httpRequest{method: http.MethodGet, target: "/unknown"}, "default", "")
	if fallback.status == 0 {
		return nil, false
	}

	if !slices.Contains(refusals, fallback.status) {
		served = append(served, "GET / (any path)")
	}

	for _, r := range c.requests {
		served = append(served, describe(r.method+" "+r.target, func(tenant string) bool {
			response := c.do(address, r, tenant, "")
			require.NotContains(c.t, response.body, plantedText, "%s %v", address, r)

			if tenant == "default" {
				require.NotContains(c.t, response.body, otherTenant, "%s %v", address, r)
			}

			return response != fallback && !slices.Contains(refusals, response.status)
		})...)
	}

	return served, true
}

// do sends a request, which also names otherTenant in the metadata that services trust. token may be empty.
func (c *anonymousClient) do(address string, r httpRequest, tenant, token string) httpResponse {
	request, err := http.NewRequestWithContext(c.t.Context(), r.method, "http://"+address+r.target, strings.NewReader(r.body))
	require.NoError(c.t, err)

	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("X-Scope-OrgID", tenant)
	request.Header.Set("Triflow-Tenant-Bin", base64.StdEncoding.EncodeToString([]byte(otherTenant)))

	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}

	response, err := c.http.Do(request)
	if err != nil {
		return httpResponse{}
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	require.NoError(c.t, err)

	return httpResponse{status: response.StatusCode, body: string(body)}
}
