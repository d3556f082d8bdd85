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

	"github.com/triflow/triflow/pkg/security/certificate/authority"
	"github.com/triflow/triflow/test/program"
)

const (
	sendToken = "send-0123456789abcdef"
	readToken = "read-0123456789abcdef"
)

// secured is a Triflow with TLS and tokens.
type secured struct {
	trust            *tls.Config
	page, grpc, http string // addresses
}

func startSecured(t *testing.T) *secured {
	dir := t.TempDir()
	a := authority.New(t, "acme")
	a.Issue(dir, "triflow")
	sum := sha256.Sum256([]byte(sendToken))
	authority.Write(t, filepath.Join(dir, "access.yaml"), []byte("tokens: [{name: shop, role: send, tenant: acme, sha256: "+hex.EncodeToString(sum[:])+"}, {name: ann, role: read, env: ANN}]"))
	p, err := program.Start(binary, []string{"ANN=" + readToken}, "all", "--data", filepath.Join(dir, "data"), "--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0",
		"--gateway-listen", "127.0.0.1:0", "--admin", "127.0.0.1:0",
		"--tls-cert-file", filepath.Join(dir, "cert.pem"), "--tls-key-file", filepath.Join(dir, "key.pem"), "--access", filepath.Join(dir, "access.yaml"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Stop()) })
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	said, err := p.Match(ctx, regexp.MustCompile(`(?s)page +https://(\S+).*OTLP +(\S+) over gRPC, https://(\S+) over HTTP`))
	require.NoError(t, err)
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AddCert(a.Cert)
	return &secured{trust, said[0], said[1], said[2]}
}

// export sends one span of a service with a token, over a transport.
func (s *secured) export(t *testing.T, transport, service, token string) error {
	header := map[string]string{"authorization": "Bearer " + token}
	var e sdktrace.SpanExporter
	var err error
	if transport == "grpc" {
		e, err = otlptracegrpc.New(t.Context(), otlptracegrpc.WithEndpoint(s.grpc), otlptracegrpc.WithTLSCredentials(credentials.NewTLS(s.trust)), otlptracegrpc.WithHeaders(header))
	} else {
		e, err = otlptracehttp.New(t.Context(), otlptracehttp.WithEndpoint(s.http), otlptracehttp.WithTLSClientConfig(s.trust), otlptracehttp.WithHeaders(header))
	}
	require.NoError(t, err)
	defer func() { require.NoError(t, e.Shutdown(context.Background())) }()
	var ended spans
	p := sdktrace.NewTracerProvider(sdktrace.WithSyncer(&ended), sdktrace.WithResource(resource.NewSchemaless(attribute.String("service.name", service))))
	_, span := p.Tracer("test").Start(t.Context(), "GET /cart")
	span.End()
	return e.ExportSpans(t.Context(), ended)
}

// spans keeps what ends.
type spans []sdktrace.ReadOnlySpan

func (s *spans) ExportSpans(_ context.Context, more []sdktrace.ReadOnlySpan) error {
	*s = append(*s, more...)
	return nil
}

func (s *spans) Shutdown(context.Context) error { return nil }

// ask reads an answer of the gateway as somebody.
func (s *secured) ask(t *testing.T, path, token string) (code int, body []byte) {
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+s.page+path, nil)
	require.NoError(t, err)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: s.trust.Clone(), ForceAttemptHTTP2: true}}
	defer client.CloseIdleConnections()
	answer, err := client.Do(r)
	require.NoError(t, err)
	defer answer.Body.Close()
	require.Equal(t, 2, answer.ProtoMajor)
	body, err = io.ReadAll(answer.Body)
	require.NoError(t, err)
	return answer.StatusCode, body
}

func TestExportersOfTheSDKSendOverTLSWithAToken(t *testing.T) {
	s := startSecured(t)
	for _, transport := range []string{"grpc", "http"} {
		require.NoError(t, s.export(t, transport, "cart-"+transport, sendToken))
		for _, token := range []string{readToken, "wrong-0123456789abcdef"} {
			err := s.export(t, transport, "stranger", token)
			require.Error(t, err)
			require.NotContains(t, err.Error(), token)
		}
	}
	code, _ := s.ask(t, "/api/v1/ingestion/senders", "")
	require.Equal(t, http.StatusUnauthorized, code)
	code, _ = s.ask(t, "/api/v1/ingestion/senders", sendToken)
	require.Equal(t, http.StatusForbidden, code)
	code, body := s.ask(t, "/api/v1/ingestion/senders", readToken)
	require.Equal(t, http.StatusOK, code)
	var list struct {
		Senders []struct{ Service, Tenant string }
	}
	require.NoError(t, json.Unmarshal(body, &list))
	var of []string
	for _, row := range list.Senders {
		if row.Tenant != "" { // those turned away are listed too, and of no tenant
			of = append(of, row.Tenant+" "+row.Service)
		}
	}
	require.ElementsMatch(t, []string{"acme cart-grpc", "acme cart-http"}, of)
}
