package receiver

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/internal/testing/testca"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

const (
	sendToken = "sending-0123456789abcdef"
	readToken = "reading-0123456789abcdef"
)

// startSecure starts a receiver with TLS and token authentication, and returns a client TLS config.
func startSecure(t *testing.T, sink *ingesttest.Sink) (*testReceiver, *tls.Config) {
	dir := t.TempDir()
	a := testca.New(t, "acme")
	a.Issue(dir, "triflow")

	hashed := func(token string) string {
		sum := sha256.Sum256([]byte(token))
		return hex.EncodeToString(sum[:])
	}
	testca.WriteFile(t, filepath.Join(dir, "access.yaml"), []byte("tokens: [{name: a, role: send, tenant: acme, sha256: "+hashed(sendToken)+"}, {name: b, role: read, sha256: "+hashed(readToken)+"}]"))
	control, err := auth.New(auth.Config{
		CertFile: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem"), File: filepath.Join(dir, "access.yaml"),
	}, auth.Deps{Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: time.Now})
	require.NoError(t, err)

	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AddCert(a.Cert)
	return start(t, smallConfig(), sink, func(d *Deps) { d.Auth = control }), trust
}

func TestTokenDeterminesTenantOverTLS(t *testing.T) {
	sink := ingesttest.NewSink()
	close(sink.Open)
	r, trust := startSecure(t, sink)
	g, h := r.grpcAddr, r.httpAddr
	conn, err := grpc.NewClient("passthrough:///"+g.String(), grpc.WithTransportCredentials(credentials.NewTLS(trust)))
	require.NoError(t, err)
	defer conn.Close()

	big := ingesttest.Span(1)
	big.Name = strings.Repeat("x", 60_000) // spans several TLS records
	export := map[string]func(header map[string]string) codes.Code{
		"gRPC": func(header map[string]string) codes.Code {
			var out []byte
			ctx := metadata.NewOutgoingContext(t.Context(), metadata.New(header))
			return status.Code(conn.Invoke(ctx, ingesttest.TraceExport, ingesttest.Request(t, big), &out, grpc.ForceCodecV2(ingesttest.RawCodec{})))
		},
	}
	for protocol, useHTTP2 := range map[string]bool{"HTTP/1.1": false, "HTTP/2.0": true} {
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: trust.Clone(), ForceAttemptHTTP2: useHTTP2}}
		defer client.CloseIdleConnections()

		export[protocol] = func(header map[string]string) codes.Code {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+h.String()+"/v1/traces", bytes.NewReader(ingesttest.Request(t, big)))
			require.NoError(t, err)
			req.Header.Set("Content-Type", typeProtobuf)

			for name, value := range header {
				req.Header.Set(name, value)
			}

			resp, err := client.Do(req)
			require.NoError(t, err)
			require.NoError(t, resp.Body.Close())
			require.Equal(t, protocol, resp.Proto)
			require.Equal(t, resp.StatusCode == http.StatusUnauthorized, resp.Header.Get("WWW-Authenticate") == auth.Challenge)
			return map[int]codes.Code{http.StatusOK: codes.OK, http.StatusUnauthorized: codes.Unauthenticated, http.StatusForbidden: codes.PermissionDenied}[resp.StatusCode]
		}
	}

	for protocol, send := range export {
		for want, headers := range map[codes.Code][]map[string]string{
			codes.OK:               {{"authorization": "Bearer " + sendToken}, {"authorization": "Bearer " + sendToken, "x-scope-orgid": "acme"}},
			codes.Unauthenticated:  {{}, {"x-scope-orgid": "acme"}, {"authorization": "Bearer wrong"}},
			codes.PermissionDenied: {{"authorization": "Bearer " + sendToken, "x-scope-orgid": "other"}, {"authorization": "Bearer " + readToken}},
		} {
			for _, header := range headers {
				require.Equal(t, want, send(header), "%s %v", protocol, header)
				if want == codes.OK {
					require.Equal(t, "acme", (<-sink.Got).Tenant)
				}
			}
		}
	}

	rejected := map[string]uint64{}
	for _, c := range r.rejected(otlp.SignalTraces) {
		rejected[c.GetReason()] = c.GetItems()
	}
	require.Equal(t, map[string]uint64{"unauthenticated": 9, "forbidden": 6}, rejected)
	require.Empty(t, sink.Got)
}

func TestTLSListenerRejectsPlaintext(t *testing.T) {
	r, _ := startSecure(t, ingesttest.NewSink())
	_, err := r.Export(t, ingesttest.Request(t, ingesttest.Span(1))) // plaintext client
	require.Equal(t, codes.Unavailable, status.Code(err))
	resp, _ := r.Do(t, http.MethodPost, "/v1/traces", typeProtobuf, "", ingesttest.Request(t, ingesttest.Span(1)))
	require.Equal(t, http.StatusBadRequest, resp.StatusCode)
}

func TestReflectionRequiresSendRole(t *testing.T) {
	r, trust := startSecure(t, ingesttest.NewSink())
	conn, err := grpc.NewClient("passthrough:///"+r.grpcAddr.String(), grpc.WithTransportCredentials(credentials.NewTLS(trust)))
	require.NoError(t, err)
	defer conn.Close()

	for header, want := range map[string]codes.Code{
		"": codes.Unauthenticated, "Bearer " + readToken: codes.PermissionDenied, "Bearer " + sendToken: codes.OK,
	} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", header)
		stream, err := reflectionv1.NewServerReflectionClient(conn).ServerReflectionInfo(ctx)
		require.NoError(t, err)

		_ = stream.Send(&reflectionv1.ServerReflectionRequest{MessageRequest: &reflectionv1.ServerReflectionRequest_ListServices{}}) // Recv returns the status
		_, err = stream.Recv()
		require.Equal(t, want, status.Code(err), header)
	}

	watch, err := healthv1.NewHealthClient(conn).Watch(t.Context(), new(healthv1.HealthCheckRequest))
	require.NoError(t, err)
	_, err = watch.Recv()
	require.NoError(t, err, "health checks need no token")
}
