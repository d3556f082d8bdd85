package sdk

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"google.golang.org/grpc/credentials"

	"github.com/triflow/triflow/internal/testing/testca"
	"github.com/triflow/triflow/test/harness/program"
)

const (
	sendToken = "send-0123456789abcdef"
	readToken = "read-0123456789abcdef"
)

// secureServer is a Triflow process with TLS and token authentication.
type secureServer struct {
	tlsConfig           *tls.Config
	gateway, grpc, http string // addresses
}

func startSecureServer(t *testing.T) *secureServer {
	dir := t.TempDir()
	a := testca.New(t, "acme")
	a.Issue(dir, "triflow")

	sum := sha256.Sum256([]byte(sendToken))
	testca.WriteFile(t, filepath.Join(dir, "access.yaml"), []byte("tokens: [{name: shop, role: send, tenant: acme, sha256: "+hex.EncodeToString(sum[:])+"}, {name: ann, role: read, tenant: acme, env: ANN}]"))
	p, err := program.Start(binaryPath, []string{"ANN=" + readToken}, "all", "--data", filepath.Join(dir, "data"), "--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0",
		"--gateway-listen", "127.0.0.1:0", "--admin", "127.0.0.1:0",
		"--tls-cert-file", filepath.Join(dir, "cert.pem"), "--tls-key-file", filepath.Join(dir, "key.pem"), "--auth-file", filepath.Join(dir, "access.yaml"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Stop()) })
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()

	match, err := p.Match(ctx, regexp.MustCompile(`(?s)Home page +https://(\S+).*OTLP +(\S+) over gRPC, https://(\S+) over HTTP`))
	require.NoError(t, err)

	tlsConfig := &tls.Config{RootCAs: x509.NewCertPool()}
	tlsConfig.RootCAs.AddCert(a.Cert)
	return &secureServer{tlsConfig, match[0], match[1], match[2]}
}

// export sends one span, authenticated with token.
func (s *secureServer) export(t *testing.T, transport, service, token string) error {
	header := map[string]string{"authorization": "Bearer " + token}
	var e sdktrace.SpanExporter
	var err error
	if transport == "grpc" {
		e, err = otlptracegrpc.New(t.Context(), otlptracegrpc.WithEndpoint(s.grpc), otlptracegrpc.WithTLSCredentials(credentials.NewTLS(s.tlsConfig)), otlptracegrpc.WithHeaders(header))
	} else {
		e, err = otlptracehttp.New(t.Context(), otlptracehttp.WithEndpoint(s.http), otlptracehttp.WithTLSClientConfig(s.tlsConfig), otlptracehttp.WithHeaders(header))
	}
	require.NoError(t, err)
	defer func() { require.NoError(t, e.Shutdown(context.Background())) }()
	var ended spanRecorder
	p := sdktrace.NewTracerProvider(sdktrace.WithSyncer(&ended), sdktrace.WithResource(resource.NewSchemaless(attribute.String("service.name", service))))
	_, span := p.Tracer("test").Start(t.Context(), "GET /cart")
	span.End()
	return e.ExportSpans(t.Context(), ended)
}

// spanRecorder is an in-memory exporter.
type spanRecorder []sdktrace.ReadOnlySpan

func (s *spanRecorder) ExportSpans(_ context.Context, more []sdktrace.ReadOnlySpan) error {
	*s = append(*s, more...)
	return nil
}

func (s *spanRecorder) Shutdown(context.Context) error { return nil }

// get sends a GET request to the gateway, authenticated with token unless it is empty.
func (s *secureServer) get(t *testing.T, path, token string) (code int, body []byte) {
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+s.gateway+path, nil)
	require.NoError(t, err)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}

	client := &http.Client{Transport: &http.Transport{TLSClientConfig: s.tlsConfig.Clone(), ForceAttemptHTTP2: true}}
	defer client.CloseIdleConnections()

	resp, err := client.Do(r)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, 2, resp.ProtoMajor)
	body, err = io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, body
}

func TestExportWithTLSAndToken(t *testing.T) {
	t.Parallel()
	s := startSecureServer(t)
	for _, transport := range []string{"grpc", "http"} {
		require.NoError(t, s.export(t, transport, "cart-"+transport, sendToken))

		for _, token := range []string{readToken, "wrong-0123456789abcdef"} {
			err := s.export(t, transport, "stranger", token)
			require.Error(t, err)
			require.NotContains(t, err.Error(), token)
		}
	}

	code, _ := s.get(t, "/api/v1/ingestion/senders", "")
	require.Equal(t, http.StatusUnauthorized, code)
	code, _ = s.get(t, "/api/v1/ingestion/senders", sendToken)
	require.Equal(t, http.StatusForbidden, code)
	code, body := s.get(t, "/api/v1/ingestion/senders", readToken)
	require.Equal(t, http.StatusOK, code)
	var list struct {
		Senders []struct{ Service, Tenant string }
	}
	require.NoError(t, json.Unmarshal(body, &list))
	var senders []string
	for _, row := range list.Senders {
		if row.Tenant != "" { // unauthenticated senders are listed without a tenant
			senders = append(senders, row.Tenant+" "+row.Service)
		}
	}
	require.ElementsMatch(t, []string{"acme cart-grpc", "acme cart-http"}, senders)
}
