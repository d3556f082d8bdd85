package auth_test

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/internal/testing/testca"
	"github.com/triflow/triflow/pkg/security/auth"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	shopToken    = "shop-0123456789abcdef"
	grafanaToken = "grafana-0123456789abcdef"
	adminToken   = "admin-0123456789abcdef"
)

// logCounter is a slog.Handler that counts records.
type logCounter struct {
	slog.Handler
	n atomic.Int32
}

func (l *logCounter) Enabled(context.Context, slog.Level) bool { return true }

func (l *logCounter) Handle(context.Context, slog.Record) error {
	l.n.Add(1)
	return nil
}

func deps(log slog.Handler) auth.Deps {
	return auth.Deps{Log: slog.New(log), Meter: noop.Meter{}, Now: time.Now, LookupEnv: func(name string) (string, bool) {
		return adminToken + "\n", name == "ADMIN"
	}}
}

func hashed(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// withStaticTokens configures one token per role, each from a different source.
func withStaticTokens(t *testing.T) *auth.Authenticator {
	dir := t.TempDir()
	testca.WriteFile(t, filepath.Join(dir, "grafana"), []byte(grafanaToken+"\n"))
	return withAuthFile(t, `
tokens:
  - {name: shop, role: send, tenant: acme, sha256: `+hashed(shopToken)+`}
  - {name: grafana, role: read, file: `+filepath.Join(dir, "grafana")+`}
  - {name: ann, role: operate, env: ADMIN}
`)
}

func withAuthFile(t *testing.T, file string) *auth.Authenticator {
	path := filepath.Join(t.TempDir(), "auth.yaml")
	testca.WriteFile(t, path, []byte(file))
	c, err := auth.New(auth.Config{File: path}, deps(slog.DiscardHandler))
	require.NoError(t, err)
	return c
}

func TestAuthenticateStaticToken(t *testing.T) {
	c := withStaticTokens(t)
	for token, want := range map[string]auth.Caller{
		shopToken:    {Name: "shop", Role: auth.Send, Tenant: "acme"},
		grafanaToken: {Name: "grafana", Role: auth.Read, Tenant: "default"},
		adminToken:   {Name: "ann", Role: auth.Operate, Tenant: "default"},
	} {
		for _, scheme := range []string{"Bearer ", "bearer ", "BEARER  "} {
			got, err := c.Authenticate(t.Context(), scheme+token)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	}
}

func TestInvalidTokenIsRejectedAndNotEchoed(t *testing.T) {
	c := withStaticTokens(t)
	for _, header := range []string{
		"", "Bearer", "Bearer ", "Bearer  ", shopToken, "Basic " + shopToken, "Bearer\t" + shopToken, "Bearer " + shopToken + "x", "Bearer " + shopToken[1:],
		"Bearer " + hashed(shopToken), "Bearer " + shopToken + "," + shopToken, "Bearer \x00\xff", "Bearer ..", "Bearer a.b.c", "Bearer a.e30.c", "Bearer a.eyJpc3MiOjF9.c",
		"Bearer a.bnVsbA.c", "Bearer " + strings.Repeat("a.", 1<<16),
	} {
		_, err := c.Authenticate(t.Context(), header)
		require.Equal(t, codes.Unauthenticated, status.Code(err), "%.100q", header)
		require.NotContains(t, err.Error(), "0123456789")
	}
}

func TestAuthorize(t *testing.T) {
	for role, allowed := range map[auth.Role][]auth.Role{
		0: nil, auth.Send: {auth.Send}, auth.Read: {auth.Read}, auth.Operate: {auth.Read, auth.Operate},
		auth.Send | auth.Read: {auth.Send, auth.Read},
	} {
		for _, required := range []auth.Role{0, auth.Send, auth.Read, auth.Operate} {
			err := withStaticTokens(t).Authorize(t.Context(), auth.Caller{Name: "x", Role: role}, required)
			if slices.Contains(allowed, required) {
				require.NoError(t, err)
			} else {
				require.Equal(t, codes.PermissionDenied, status.Code(err), "role %q, required %q", role, required)
			}
		}
	}
	require.Equal(t, "operate, send", (auth.Operate | auth.Send).String())
}

func TestTokenDeterminesTenant(t *testing.T) {
	c := withStaticTokens(t)
	for _, requested := range []string{"", "acme"} {
		tenant, err := c.AuthorizeSender(t.Context(), "Bearer "+shopToken, requested)
		require.NoError(t, err)
		require.Equal(t, "acme", tenant)
	}

	for _, requested := range []string{"other", "ACME", "acme ", "default"} {
		_, err := c.AuthorizeSender(t.Context(), "Bearer "+shopToken, requested)
		require.Equal(t, codes.PermissionDenied, status.Code(err), requested)
	}

	for _, token := range []string{grafanaToken, adminToken} {
		_, err := c.AuthorizeSender(t.Context(), "Bearer "+token, "")
		require.Equal(t, codes.PermissionDenied, status.Code(err))
	}
	var open *auth.Authenticator
	tenant, err := open.AuthorizeSender(t.Context(), "", "other")
	require.NoError(t, err)
	require.Equal(t, "other", tenant)
}

func TestInvalidAuthFile(t *testing.T) {
	sum := hashed(shopToken)
	for file, want := range map[string]string{
		"":                                 "at least one token or issuer",
		"tokens: []":                       "at least one token or issuer",
		"token: []":                        "field token not found",
		"tokens: [{role: read}]":           "tokens[0].name is required",
		"tokens: [{name: a}]":              `tokens[0].role: must be send, read or operate, got ""`,
		"tokens: [{name: a, role: admin}]": `tokens[0].role: must be send, read or operate, got "admin"`,
		"tokens: [{name: a, role: read, tenant: b/c, sha256: " + sum + "}]":                                     `tokens[0].tenant "b/c" must be`,
		"tokens: [{name: a, role: read}]":                                                                       "sha256, env, file: exactly one must be set",
		"tokens: [{name: a, role: read, env: ADMIN, sha256: " + sum + "}]":                                      "exactly one must be set",
		"tokens: [{name: a, role: read, sha256: abc}]":                                                          "tokens[0].sha256 must be 64 hex digits, got 3",
		"tokens: [{name: a, role: read, env: NONE}]":                                                            "NONE is not set",
		"tokens: [{name: a, role: read, file: /none}]":                                                          "tokens[0].file: stat /none",
		"tokens: [{name: a, role: read, sha256: " + sum + "}, {name: b, role: operate, sha256: " + sum + "}]":   "b uses the same token",
		"issuers: [{url: http://login.example, audience: a, role_claim: r, roles: {a: read}}]":                  "issuers[0].url",
		"issuers: [{url: https://login.example, role_claim: r, roles: {a: read}}]":                              "issuers[0].audience",
		"issuers: [{url: https://login.example, audience: a}]":                                                  "role_claim and roles",
		"issuers: [{url: https://login.example, audience: a, role_claim: r, roles: {a: root}}]":                 `roles["a"]: must be send, read or operate, got "root"`,
		"issuers: [{url: https://login.example, audience: a, role_claim: r, roles: {a: read}, ca_file: /none}]": "ca_file: stat /none",
	} {
		path := filepath.Join(t.TempDir(), "auth.yaml")
		testca.WriteFile(t, path, []byte(file))
		_, err := auth.New(auth.Config{File: path}, deps(slog.DiscardHandler))
		require.ErrorContains(t, err, want)
	}
}

func TestAuthFileReload(t *testing.T) {
	path := filepath.Join(t.TempDir(), "auth.yaml")
	with := func(token string) []byte {
		return []byte("tokens: [{name: a, role: read, sha256: " + hashed(token) + "}]")
	}
	testca.WriteFile(t, path, with(shopToken))
	synctest.Test(t, func(t *testing.T) {
		log := new(logCounter)
		c, err := auth.New(auth.Config{File: path}, deps(log))
		require.NoError(t, err)

		accepts := func(token string) bool {
			_, err := c.Authenticate(t.Context(), "Bearer "+token)
			return err == nil
		}
		require.True(t, accepts(shopToken))
		testca.WriteFile(t, path, with(adminToken))
		time.Sleep(time.Second) // fake time
		require.False(t, accepts(shopToken))
		require.True(t, accepts(adminToken))
		testca.WriteFile(t, path, []byte("tokens: [{"))
		time.Sleep(time.Second)
		require.True(t, accepts(adminToken))
		time.Sleep(time.Second)
		require.True(t, accepts(adminToken))
		require.EqualValues(t, 1, log.n.Load(), "the failure is logged once")
	})
}

func TestIncompleteTLSConfig(t *testing.T) {
	for _, c := range []auth.Config{{CertFile: "a"}, {KeyFile: "a"}, {ClientCAFile: "a"}} {
		_, err := auth.New(c, deps(slog.DiscardHandler))
		require.ErrorContains(t, err, "must be set together")
	}
}

// dial performs a TLS handshake with a new listener and returns the connection state.
func dial(t *testing.T, c *auth.Authenticator, cfg *tls.Config) (*tls.ConnectionState, error) {
	l, err := c.Listen("127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()

	done := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err == nil {
			_, err = io.Copy(io.Discard, conn) // triggers the handshake
			_ = conn.Close()
		}
		done <- err
	}()

	conn, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)

	tlsConn := tls.Client(conn, cfg)
	state := new(tls.ConnectionState)
	if err = tlsConn.HandshakeContext(t.Context()); err == nil {
		*state = tlsConn.ConnectionState()
	}

	_ = tlsConn.Close()
	if serverErr := <-done; serverErr != nil {
		return nil, serverErr
	}
	return state, err
}

func TestCertificateReload(t *testing.T) {
	dir := t.TempDir()
	a := testca.New(t, "acme")
	a.Issue(dir, "first")

	log := new(logCounter)
	c, err := auth.New(auth.Config{CertFile: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem")}, deps(log))
	require.NoError(t, err)

	trust := x509.NewCertPool()
	trust.AddCert(a.Cert)

	serverName := func() string {
		state, err := dial(t, c, &tls.Config{RootCAs: trust, ServerName: "127.0.0.1", NextProtos: []string{"http/1.1", "h2"}})
		require.NoError(t, err)
		require.Equal(t, "h2", state.NegotiatedProtocol)
		return state.PeerCertificates[0].Subject.CommonName
	}
	require.Equal(t, "first", serverName())
	a.Issue(dir, "second")
	require.Equal(t, "second", serverName())
	testca.WriteFile(t, filepath.Join(dir, "key.pem"), []byte("no key"))
	require.Equal(t, "second", serverName())
	require.Equal(t, "second", serverName())
	require.EqualValues(t, 1, log.n.Load(), "the failure is logged once")
	_, err = dial(t, c, &tls.Config{RootCAs: trust, ServerName: "127.0.0.1", MaxVersion: tls.VersionTLS11})
	require.Error(t, err)
}

func TestClientCertificateIsRequired(t *testing.T) {
	dir := t.TempDir()
	a, other := testca.New(t, "acme"), testca.New(t, "other")
	a.Issue(dir, "server")
	c, err := auth.New(auth.Config{
		CertFile: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem"), ClientCAFile: filepath.Join(dir, "ca.pem"),
	}, deps(slog.DiscardHandler))
	require.NoError(t, err)

	trust := x509.NewCertPool()
	trust.AddCert(a.Cert)

	for name, ca := range map[string]*testca.Authority{"none": nil, "untrusted": other, "trusted": a} {
		cfg := &tls.Config{RootCAs: trust, ServerName: "127.0.0.1"}
		if ca != nil {
			pair, err := tls.X509KeyPair(ca.Sign("client"))
			require.NoError(t, err)

			cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		}

		_, err := dial(t, c, cfg)
		require.Equal(t, ca == a, err == nil, "%s: %v", name, err)
	}
}

func TestRejectsInvalidSessionAndAgentSettings(t *testing.T) {
	const issuer = "issuers: [{url: 'https://a.example', audience: a, role_claim: r, roles: {a: read}, login: {redirect_url: "
	for file, want := range map[string]string{
		issuer + "'http://b.example/auth/callback'}}]":                               "issuers[0].login.redirect_url must be",
		issuer + "'https://b.example/auth/callback'}}]":                              "issuers[0].login.cookie_secret.env, file: exactly one",
		issuer + "'https://b.example/auth/callback', cookie_secret: {env: ADMIN}}}]": "at least 32 characters, got 22",
		"tokens: [{name: a, role: read, env: ADMIN}]\nsession_duration: 1s":          "session_duration must be between",
		"tokens: [{name: a, role: send, env: ADMIN, agent_documents: [otelcol]}]":    "tokens[0].agent_documents must be",
	} {
		path := filepath.Join(t.TempDir(), "auth.yaml")
		testca.WriteFile(t, path, []byte(file))
		_, err := auth.New(auth.Config{File: path}, deps(slog.DiscardHandler))
		require.ErrorContains(t, err, want)
	}
}
